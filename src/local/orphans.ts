// Nodes that run although a state directory describes no cluster. Its *orphans* were started there before it
// was deleted, for example by `git clean -x`. Others belong to another directory.

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { flagOf, type ScannedNode, scanNodes } from "./node-scan.ts";
import { SYSTEM_PROCESSES } from "./process-table.ts";
import { LocalClusterError, stateFlag } from "./state-directory.ts";

/** Returns the nodes that were started in this state directory, if it describes no cluster now. */
export function orphansOf(path: string): ScannedNode[] {
  if (hasState(path)) return [];
  return scanNodes().filter(({ stateDirectory }) => stateDirectory === resolve(path));
}

/** @throws {LocalClusterError} if the directory describes no cluster, and names the nodes that do run */
export function checkNotElsewhere(path: string): void {
  if (hasState(path)) return;
  const orphans = orphansOf(path).map(({ name }) => name);
  if (orphans.length > 0)
    throw new LocalClusterError(
      `The state in ${path} was deleted, and its nodes still run (${orphans.join(", ")}): stop them with \`ringhold cluster stop${stateFlag(path)}\``,
    );
  const others = [...new Set(scanNodes().map(({ stateDirectory }) => stateFlag(stateDirectory)))];
  if (others.length > 0)
    throw new LocalClusterError(
      `No local cluster in ${path}: start one with \`ringhold cluster start\`, or name a running one:${others.slice(0, 3).join(" or")}`,
    );
}

/** Stops the state directory's orphans, and returns their names. */
export async function stopOrphans(path: string): Promise<string[]> {
  const orphans = orphansOf(path);
  const [first] = orphans;
  if (first === undefined) return [];
  // Imported here, because it loads the node's options, which would slow every command.
  const { stopMsMax, stopProcesses } = await import("./stop-processes.ts");
  const timeoutMs = stopMsMax(first.words, flagOf(first, "--data") !== undefined);
  await stopProcesses(
    orphans.map((node) => node.process),
    timeoutMs,
    SYSTEM_PROCESSES,
  );
  return orphans.map(({ name }) => name);
}

function hasState(path: string): boolean {
  return existsSync(join(path, "cluster.json"));
}
