// The two clusters that `bench/compare/full-cache.ts` compares, with equal total memory: three Ringhold
// nodes, and a Redis Cluster of three masters with one replica each.

import { execFileSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster } from "ioredis6";
import { requireRedis } from "../../../src/benchmarks/peers/find-redis-server.ts";
import { startRedisCluster } from "../../../src/benchmarks/peers/start-servers.ts";
import { connect } from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { waitFor } from "../../../src/local/wait.ts";

const LEASE_MS = 600_000;
/** Redis Cluster's failure detection timeout, shortened from its default of 15 s. */
const NODE_TIMEOUT_MS = 2_000;

/** A cluster under test. */
export interface Subject {
  readonly nodes: number;
  get(key: string): Promise<unknown>;
  set(key: string, value: string, ttlMs: number): Promise<unknown>;
  /** Stores a value with the best protection from eviction that the cluster offers. */
  pin(key: string, value: string): Promise<unknown>;
  /** Tries to acquire a lock, and returns whether it succeeded. The lock is held until the run ends. */
  tryLock(name: string): Promise<boolean>;
  /** Stops the node gracefully, restarts it, and resolves when all keys are fully replicated again. */
  restart(node: number): Promise<void>;
  /** Kills a node that serves reads with SIGKILL, restarts it, and waits until it is in sync. */
  killOne(): Promise<void>;
  stop(): Promise<void>;
}

export async function startRinghold(totalBytes: number): Promise<Subject> {
  const cluster = await LocalCluster.start({
    stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-bench-")),
    nodes: 3,
    basePort: 0,
    nodeArguments: ["--memory", String(totalBytes / 3)],
  });
  await cluster.untilSafe();
  const cache = await connect(cluster.url());
  const names = cluster.nodes().map(({ name }) => name);
  const locks: { release(): Promise<unknown> }[] = [];
  const startAgain = async (name: string) => {
    await cluster.restart(name);
    await cluster.untilSafe({ timeoutMs: 300_000 });
  };
  return {
    nodes: names.length,
    get: (key) => cache.get(key),
    set: (key, value, ttl) => cache.set(key, value, { ttl }),
    pin: (key, value) => cache.set(key, value, { pinned: true }),
    tryLock: (name) =>
      cache.lock(name, { lease: LEASE_MS }).then(
        (lock) => locks.push(lock) > 0,
        (error: { code?: string }) => (error.code === "ERR_LOCKED" ? false : Promise.reject(error)),
      ),
    restart: (node) => cluster.stopNode(names[node]!).then(() => startAgain(names[node]!)),
    killOne: () => cluster.kill(names[0]!).then(() => startAgain(names[0]!)),
    async stop() {
      await Promise.all(locks.map((lock) => lock.release()));
      await cache.close();
      await cluster.destroy();
    },
  };
}

export async function startRedis(totalBytes: number): Promise<Subject> {
  const servers = await startRedisCluster(1, [
    ...["--maxmemory", String(totalBytes / 6), "--maxmemory-policy", "allkeys-lru"],
    ...["--cluster-node-timeout", String(NODE_TIMEOUT_MS), "--cluster-require-full-coverage", "no"],
  ]);
  const ports = servers.addresses.map((address) => address.split(":")[1]!);
  const client = new Cluster(servers.addresses.slice(), { redisOptions: { commandTimeout: 1_000 } });
  client.on("error", () => {});
  const { cli } = requireRedis();
  const ask = (node: number, ...command: string[]) =>
    execFileSync(cli, ["-p", ports[node]!, ...command], { encoding: "utf8" });
  const isMaster = (node: number) => ask(node, "role").startsWith("master");
  const until = (what: string, isTrue: () => boolean) =>
    waitFor(isTrue, { what, timeoutMs: 60_000, intervalMs: 250 });
  const startAgain = async (node: number) => {
    await servers.startAgain(node);
    await until("the replica to be in sync", () =>
      ask(node, "info", "replication").includes("master_link_status:up"),
    );
  };
  return {
    nodes: ports.length,
    get: async (key) => (await client.get(key)) ?? undefined,
    set: (key, value, ttlMs) => client.set(key, value, "PX", ttlMs),
    pin: (key, value) => client.set(key, value),
    tryLock: async (name) => (await client.set(`lock:${name}`, "held", "PX", LEASE_MS, "NX")) === "OK",
    async restart(node) {
      // Fail a master over to its replica before stopping it, as an operator would.
      if (isMaster(node)) {
        ask(ports.indexOf(/port=(\d+)/.exec(ask(node, "info", "replication"))![1]!), "cluster", "failover");
        await until("the failover", () => !isMaster(node));
      }
      await servers.end(node, "SIGTERM");
      await startAgain(node);
    },
    async killOne() {
      const node = ports.findIndex((_, index) => isMaster(index));
      await servers.end(node, "SIGKILL");
      // Wait for the failover. Otherwise the node would return as an empty master and wipe its replica.
      await sleep(4 * NODE_TIMEOUT_MS);
      await startAgain(node);
    },
    async stop() {
      client.disconnect();
      await servers.stop();
    },
  };
}
