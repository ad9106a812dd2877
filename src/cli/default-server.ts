// Chooses the cache for a command without `--server`: the project's local cluster, or its local cache, or
// else the default address. A command that changes something refuses a cluster that may be another project's.

import { resolve } from "node:path";
import type { Command } from "commander";
import type { LocalServer } from "../local/find-local-cluster.ts";
import { UsageError } from "./errors.ts";
import { printNote } from "./output/output.ts";

/** What a command does with the cache. `clears` never uses the default address, which may be a tunnel. */
export type CacheUse = "none" | "asks" | "changes" | "clears";

interface Given {
  readonly server: { readonly seeds: readonly string[] };
  readonly timeout: number;
  readonly cluster?: string;
  readonly secretFile?: string;
  readonly user?: string;
  readonly dryRun?: boolean;
}

/** Sets the command's connection options. @throws {UsageError} if it would change a cache by a guess */
export async function chooseDefaultServer(command: Command, use: CacheUse): Promise<void> {
  if (command.getOptionValueSource("server") !== "default" || use === "none") return;
  const { findStateDirectory, localServer } = await import("../local/find-local-cluster.ts");
  const directory = findStateDirectory();
  const cluster = directory && localServer(directory.path);
  // A local cache belongs to the package, so it is nearer than a cluster above that.
  const isCache = (cluster === undefined || directory?.isAbovePackage) && (await maybeUseLocalCache(command));
  const { server, dryRun } = command.opts<Given>();
  const mayGuess = use === "asks" || dryRun === true;
  if (cluster !== undefined) {
    if (isCache) return;
    if (directory?.isAbovePackage && !mayGuess)
      throw guessRefused(
        `the local cluster in ${directory.path} is outside this package`,
        `--server ${cluster.seeds}`,
      );
    return useCluster(command, cluster);
  }
  const [address = ""] = server.seeds;
  const down = directory && `the local cluster in ${resolve(directory.path)} is not running`;
  const doubt = isCache || mayGuess ? undefined : (down ?? (await doubtAbout(address, use)));
  if (doubt !== undefined)
    throw guessRefused(`${doubt}, so ${address} may be another project's`, `--server ${address}`);
  if (down !== undefined) printNote(`${down}: using ${isCache ? "this application's local cache" : address}`);
}

/** The error of a command that would have to guess its cluster. `flag` names the likely one. */
export function guessRefused(doubt: string, flag: string): UsageError {
  return new UsageError(`Nothing was changed: ${doubt}. To use it, add ${flag}`);
}

/** Why the default address must not be used in a project without a local cluster; `undefined` if it may. */
async function doubtAbout(address: string, use: CacheUse): Promise<string | undefined> {
  if (use === "clears") return "this project has no local cluster or local cache";
  const { scanNodes } = await import("../local/node-scan.ts");
  const node = scanNodes().find((each) => each.address === address);
  return node && `the local cluster in ${node.stateDirectory} has the default address`;
}

function useCluster(command: Command, found: LocalServer): void {
  command.setOptionValueWithSource("server", { seeds: found.seeds, isTls: false }, "config");
  const { cluster, secretFile, user } = command.opts<Given>();
  if (cluster === undefined) command.setOptionValueWithSource("cluster", found.clusterName, "config");
  const isSecretKnown = secretFile !== undefined || user !== undefined || process.env.RINGHOLD_SECRET;
  if (!isSecretKnown) command.setOptionValueWithSource("secretFile", found.secretFile, "config");
}

async function maybeUseLocalCache(command: Command): Promise<boolean> {
  const { findLocalCaches } = await import("../hosting/find-local-cache.ts");
  const { cluster, secretFile, user, timeout } = command.opts<Given>();
  if (secretFile !== undefined || user !== undefined) return false;
  const [found, ...others] = await findLocalCaches(cluster, timeout);
  if (found === undefined) return false;
  if (others.length > 0) {
    const names = [found, ...others].map(({ environment }) => environment || "development");
    throw new UsageError(`This application has several local caches: set NODE_ENV to ${names.join(" or ")}`);
  }
  command.setOptionValueWithSource("server", { seeds: [found.address], isTls: false }, "config");
  command.setOptionValueWithSource("secretFile", found.secretFile, "config");
  return true;
}
