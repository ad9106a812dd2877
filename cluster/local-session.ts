// A temporary local cluster with a connected client, for runs that need more than `startCluster` offers:
// network namespaces, Redis ports or process IDs. Its directory is removed afterwards.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "../src/benchmarks/leftovers.ts";
import type { CacheOptions } from "../src/index.ts";
import { type Cache, connect } from "../src/index.ts";
import type { LocalClusterOptions } from "../src/local/cluster-options.ts";
import { LocalCluster } from "../src/local/local-cluster.ts";

/** A cluster, a client connected to it, and how long the cluster took to be ready. */
export interface LocalSession {
  readonly cluster: LocalCluster;
  readonly cache: Cache;
  readonly readyMs: number;
}

/**
 * Starts a cluster (on free ports by default), connects a client, and runs `use` with both. Always stops the
 * cluster and removes its files afterwards. With a `secret`, the nodes and the client get that secret.
 */
export async function withLocalSession<T>(
  {
    secret,
    client,
    ...options
  }: LocalClusterOptions & { readonly secret?: string; readonly client?: CacheOptions },
  use: (session: LocalSession) => Promise<T>,
): Promise<T> {
  using folder = temporaryFolder("ringhold-");
  const startMs = performance.now();
  const stateDirectory = join(folder.path, "state");
  const secretFile = secret && join(folder.path, "secret");
  if (secretFile) writeFileSync(secretFile, secret, { mode: 0o600 });
  await using cluster = await LocalCluster.start({ basePort: 0, secretFile, ...options, stateDirectory });
  const readyMs = performance.now() - startMs;
  await using cache = await connect(cluster.url(), { timeout: 2000, secret, ...client });
  return await use({ cluster, cache, readyMs });
}
