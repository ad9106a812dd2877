// Starts a standalone Valkey or Redis server with asynchronous replicas.

import { tmpdir } from "node:os";
import { Redis } from "ioredis6";
import { type Servers, startRedisServers } from "../../src/benchmarks/peers/start-servers.ts";
import { waitFor } from "../../src/local/wait.ts";

/** Resolves when the replicas are in sync. `addresses` has only the primary, which is first in `pids`. */
export async function startReplicatedRedis(replicaCount: number): Promise<Servers> {
  const primary = await startRedisServers(1, ["--repl-diskless-sync-delay", "0"]);
  const address = primary.addresses[0]!;
  const redis = new Redis(`redis://${address}`);
  let replicas: Servers | undefined;
  const stop = async (): Promise<void> => {
    await replicas?.stop();
    await primary.stop();
  };
  try {
    const diskless = ["--dir", tmpdir(), "--repl-diskless-load", "swapdb"];
    replicas = await startRedisServers(replicaCount, [...diskless, "--replicaof", ...address.split(":")]);
    await waitFor(async () => (await redis.wait(replicaCount, 100)) === replicaCount, {
      what: "the replicas to connect",
      timeoutMs: 10_000,
    });
    return { addresses: [address], pids: [...primary.pids, ...replicas.pids], stop };
  } catch (error) {
    await stop();
    throw error;
  } finally {
    redis.disconnect();
  }
}
