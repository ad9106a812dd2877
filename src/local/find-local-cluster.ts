// Finds the local cluster of the project in the working directory: the nearest `.ringhold` in that folder or
// above it. The search ends at the root of a Git repository, because what lies above is another project.

import { existsSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { processState } from "../io/os/os-process.ts";
import { unlessMissing } from "../io/os/system-files.ts";
import { flagOf, type ScannedNode, scanNodes } from "./node-scan.ts";
import { orphansOf } from "./orphans.ts";
import { addressOf, livingNodes, STATE_DIRECTORY, StateDirectory } from "./state-directory.ts";

export interface LocalServer {
  /** `host:port` of each running node, or of the paused ones if none runs. */
  readonly seeds: readonly string[];
  readonly clusterName: string | undefined;
  /** Path of the cluster's secret file, if it has one. */
  readonly secretFile: string | undefined;
}

export interface FoundDirectory {
  /** `.ringhold` in the working directory, and otherwise an absolute path. It may have been deleted. */
  readonly path: string;
  /** Whether it lies above the working directory's package, as in a monorepo. */
  readonly isAbovePackage: boolean;
}

/** Returns the project's state directory, whether or not its cluster runs. */
export function findStateDirectory(): FoundDirectory | undefined {
  // `process.cwd` throws if the working directory has been deleted.
  const start = unlessMissing(() => process.cwd());
  if (start === undefined) return undefined;
  let scanned: readonly ScannedNode[] | undefined;
  let isAbovePackage = false;
  for (let folder = start; ; folder = dirname(folder)) {
    const path = join(folder, STATE_DIRECTORY);
    if (!isOwnDirectory(path)) scanned ??= scanNodes();
    if (isOwnDirectory(path) || scanned?.some(({ stateDirectory }) => stateDirectory === path))
      return { path: folder === start ? STATE_DIRECTORY : path, isAbovePackage };
    if (folder === dirname(folder) || existsSync(join(folder, ".git"))) return undefined;
    isAbovePackage ||= existsSync(join(folder, "package.json"));
  }
}

/** Returns how to connect to a state directory's cluster; `undefined` if it is down or unreadable. */
export function localServer(path: string): LocalServer | undefined {
  try {
    const state = isOwnDirectory(path) ? new StateDirectory(path).read() : undefined;
    if (state === undefined) return serverOf(orphansOf(path));
    const living = livingNodes(state);
    const running = living.filter(({ process }) => process && processState(process) === "running");
    const seeds = (running.length > 0 ? running : living).map(addressOf);
    return seeds.length === 0
      ? undefined
      : { seeds, clusterName: state.clusterName, secretFile: state.secretFile };
  } catch {
    return undefined;
  }
}

function serverOf(orphans: readonly ScannedNode[]): LocalServer | undefined {
  const [first] = orphans;
  if (first === undefined) return undefined;
  const seeds = orphans.map(({ address }) => address);
  return { seeds, clusterName: flagOf(first, "--cluster"), secretFile: flagOf(first, "--secret-file") };
}

/** Commands send secrets to the addresses in `cluster.json`, so another user's directory is not trusted. */
function isOwnDirectory(path: string): boolean {
  const stats = unlessMissing(() => statSync(path));
  return stats?.isDirectory() === true && stats.uid === (process.getuid?.() ?? 0);
}
