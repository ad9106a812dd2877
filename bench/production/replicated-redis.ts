// Starts a standalone Valkey or Redis server with asynchronous replicas.

import {
  askRedis,
  type Servers,
  serversOf,
  startRedisServers,
  stopOnFailure,
} from "../../src/benchmarks/peers/start-servers.ts";
import { waitFor } from "../../src/local/wait.ts";

/** Resolves when the replicas are in sync. `addresses` has only the primary, which is first in `pids`. */
export async function startReplicatedRedis(replicaCount: number): Promise<Servers> {
  const primary = await startRedisServers(1, ["--repl-diskless-sync-delay", "0"]);
  const address = primary.addresses[0]!;
  const config = ["--repl-diskless-load", "swapdb", "--replicaof", ...address.split(":")];
  const replicas = await stopOnFailure(primary, () => startRedisServers(replicaCount, config));
  const stop = (): Promise<void> => replicas.stop().then(primary.stop);
  const isInSync = async (): Promise<boolean> =>
    Number(await askRedis(address, "wait", `${replicaCount}`, "100")) === replicaCount;
  await stopOnFailure({ stop }, () =>
    waitFor(isInSync, { what: "the replicas to connect", timeoutMs: 10_000 }),
  );
  return serversOf({ addresses: [address], pids: [...primary.pids, ...replicas.pids], stop });
}
