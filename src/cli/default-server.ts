// Chooses the cache for a command without `--server`: the project's local cluster, or its local cache, or
// else the default address. Another project's cluster may listen there, so a command says so when it may be
// a surprise.

import { resolve } from "node:path";
import type { Command } from "commander";
import type { LocalServer } from "../local/find-local-cluster.ts";
import { UsageError } from "./errors.ts";
import { printNote } from "./output/output.ts";

/** What a command does with the cache. `clears` refuses to guess when the project's cluster is down. */
export type CacheUse = "none" | "asks" | "clears";

interface Given {
  readonly server: { readonly seeds: readonly string[] };
  readonly timeout: number;
  readonly cluster?: string;
  readonly secretFile?: string;
  readonly user?: string;
}

/** Sets the command's connection options. @throws {UsageError} if it would clear a cache by a guess */
export async function chooseDefaultServer(command: Command, use: CacheUse): Promise<void> {
  if (command.getOptionValueSource("server") !== "default" || use === "none") return;
  const { findStateDirectory, localServer } = await import("../local/find-local-cluster.ts");
  const directory = findStateDirectory();
  const cluster = directory && localServer(directory.path);
  // A local cache belongs to the package, so it is nearer than a cluster above that.
  const isCache = (cluster === undefined || directory?.isAbovePackage) && (await maybeUseLocalCache(command));
  if (cluster !== undefined) return isCache ? undefined : useCluster(command, cluster);
  const [address] = command.opts<Given>().server.seeds;
  if (directory === undefined) {
    if (use === "clears" && !isCache) printNote(`this project has no local cluster: using ${address}`);
    return;
  }
  const down = `the local cluster in ${resolve(directory.path)} is not running`;
  if (use === "clears" && !isCache)
    throw new UsageError(
      `Nothing was cleared: ${down}, and ${address} may be another project's. To clear that one, add --server ${address}`,
    );
  printNote(`${down}: using ${isCache ? "this application's local cache" : address}`);
}

function useCluster(command: Command, found: LocalServer): void {
  command.setOptionValueWithSource("server", { seeds: found.seeds, isTls: false }, "config");
  const { cluster, secretFile, user } = command.opts<Given>();
  if (cluster === undefined) command.setOptionValueWithSource("cluster", found.clusterName, "config");
  const isSecretKnown = secretFile !== undefined || user !== undefined || process.env.RINGHOLD_SECRET;
  if (!isSecretKnown) command.setOptionValueWithSource("secretFile", found.secretFile, "config");
}

async function maybeUseLocalCache(command: Command): Promise<boolean> {
  const { findLocalCache } = await import("../hosting/find-local-cache.ts");
  const { cluster, secretFile, user, timeout } = command.opts<Given>();
  if (secretFile !== undefined || user !== undefined) return false;
  const found = await findLocalCache(cluster, timeout);
  if (found === undefined) return false;
  command.setOptionValueWithSource("server", { seeds: [found.address], isTls: false }, "config");
  command.setOptionValueWithSource("secretFile", found.secretFile, "config");
  return true;
}
