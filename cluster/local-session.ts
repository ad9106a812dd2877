// A temporary local cluster with a connected client, for runs that need more than `startCluster` offers:
// network namespaces, Redis ports or process IDs. Its directory is removed afterwards.

import { join } from "node:path";
import { temporaryFolder } from "../src/benchmarks/leftovers.ts";
import { type Cache, connect } from "../src/index.ts";
import type { LocalClusterOptions } from "../src/local/cluster-options.ts";
import { LocalCluster } from "../src/local/local-cluster.ts";

/** Options for the client that connects to the temporary cluster. */
export interface SessionClientOptions {
  /** The timeout of each call, in milliseconds. @default 2000 */
  readonly timeout?: number;
  readonly write?: "async" | "quorum" | "all";
  readonly read?: "one" | "quorum";
  readonly secret?: string;
}

/** A cluster, a client connected to it, and how long the cluster took to be ready. */
export interface LocalSession {
  readonly cluster: LocalCluster;
  readonly cache: Cache;
  readonly readyMs: number;
}

/**
 * Starts a cluster (on free ports by default), connects a client, and runs `use` with both. Always stops the
 * cluster and removes its files afterwards.
 */
export async function withLocalSession<T>(
  options: LocalClusterOptions & { readonly client?: SessionClientOptions },
  use: (session: LocalSession) => Promise<T>,
): Promise<T> {
  using folder = temporaryFolder("ringhold-");
  const startMs = performance.now();
  const stateDirectory = join(folder.path, "state");
  await using cluster = await LocalCluster.start({ basePort: 0, ...options, stateDirectory });
  const readyMs = performance.now() - startMs;
  await using cache = await connect(cluster.url(), { timeout: 2000, ...options.client });
  return await use({ cluster, cache, readyMs });
}
