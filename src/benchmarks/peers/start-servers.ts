// Starts the servers to compare: Ringhold, and Redis alone or as a cluster. All use free loopback ports and
// temporary directories, keep data in memory only, and are removed when the benchmark ends. The Redis servers
// are Valkey where that is installed (`find-redis-server.ts`).

import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createConnection } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { unlessMissing } from "../../io/os/system-files.ts";
import type { LocalClusterOptions } from "../../local/cluster-options.ts";
import { findFreePorts } from "../../local/free-port.ts";
import { LocalCluster } from "../../local/local-cluster.ts";
import { waitFor } from "../../local/wait.ts";
import { endingWithThisProcess, temporaryFolder } from "../leftovers.ts";
import { requireRedis } from "./find-redis-server.ts";

/** Limits of one run of `redis-cli`, which may move all keys of a cluster. */
const CLI_LIMITS = { timeout: 180_000, maxBuffer: 64 * 1024 ** 2 } as const;

export interface Servers extends AsyncDisposable {
  readonly addresses: readonly string[];
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

export function serversOf(parts: Omit<Servers, typeof Symbol.asyncDispose>): Servers {
  return { ...parts, [Symbol.asyncDispose]: parts.stop };
}

/** Resolves as the rest of the setup does, and stops the servers if it fails. */
export async function stopOnFailure<T>(servers: Pick<Servers, "stop">, setUp: () => Promise<T>): Promise<T> {
  try {
    return await setUp();
  } catch (error) {
    await servers.stop();
    throw error;
  }
}

/** Returns the version that `program --version` prints, or `undefined` if the program is not installed. */
export function versionOf(program: string): string | undefined {
  const text = unlessMissing(() => execFileSync(program, ["--version"], { encoding: "utf8" }));
  return /\d+\.\d+\.\d+/.exec(text ?? "")?.[0];
}

/**
 * Starts a local Ringhold cluster. With more than one node, waits until all replicas are in sync. If the
 * nodes have Redis ports, `addresses` lists those.
 */
export async function startRingholdNodes(
  nodes: number,
  nodeArguments: readonly string[],
  options: LocalClusterOptions & { readonly hasSnapshots?: boolean } = {},
): Promise<Servers & { readonly cluster: LocalCluster }> {
  const { path, remove } = temporaryFolder("ringhold-bench-");
  const folders = {
    stateDirectory: path,
    dataDirectory: options.hasSnapshots ? join(path, "data") : undefined,
  };
  const cluster = await LocalCluster.start({ ...folders, nodes, basePort: 0, nodeArguments, ...options });
  const servers = serversOf({
    addresses: cluster.nodes().map(({ address, redisAddress }) => redisAddress ?? address),
    pids: cluster.nodes().flatMap(({ pid }) => pid ?? []),
    stop: () => cluster.stop().finally(remove),
  });
  if (nodes > 1) await stopOnFailure(servers, () => cluster.untilSafe());
  return { ...servers, cluster };
}

/** Starts Redis servers without persistence. With `isClustered`, they wait for {@link formRedisCluster}. */
export async function startRedisServers(
  count: number,
  config: readonly string[] = [],
  { isClustered = false } = {},
): Promise<Servers> {
  const { server } = requireRedis();
  const folder = temporaryFolder("redis-bench-");
  const ports = await findFreePorts(2 * count);
  const busPorts = ports.splice(count);
  const children = ports.map((port, index) => {
    const flags = ["--port", `${port}`, "--bind", "127.0.0.1", "--dir", folder.path, "--save", ""];
    const bus = ["--cluster-port", `${busPorts[index]}`, "--cluster-config-file", `nodes-${port}.conf`];
    const mode = isClustered ? ["--cluster-enabled", "yes", ...bus] : [];
    return endingWithThisProcess(spawn(server, [...flags, ...mode, ...config], { stdio: "ignore" }));
  });
  const servers = serversOf({
    addresses: ports.map((port) => `127.0.0.1:${port}`),
    pids: children.flatMap(({ pid }) => pid ?? []),
    stop: () => killAll(children).then(folder.remove),
  });
  await stopOnFailure(servers, () => Promise.all(ports.map(untilListening)));
  return servers;
}

/** Starts a Redis Cluster of 3 masters and 3 replicas, and waits until the replicas are in sync. */
export async function startRedisCluster(nodeTimeoutMs: number): Promise<Servers> {
  const replication = ["--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0"];
  const config = [...replication, "--cluster-node-timeout", `${nodeTimeoutMs}`];
  const servers = await startRedisServers(6, config, { isClustered: true });
  await stopOnFailure(servers, async () => {
    await formRedisCluster(servers.addresses, 1);
    await untilEachReplies(
      servers.addresses,
      ["info", "replication"],
      /master_link_status:up|connected_slaves:1/,
    );
  });
  return servers;
}

export async function formRedisCluster(addresses: readonly string[], replicasEach: number): Promise<void> {
  await redisCli(
    "--cluster",
    "create",
    ...addresses,
    "--cluster-replicas",
    `${replicasEach}`,
    "--cluster-yes",
  );
  await untilRedisAgrees(addresses);
}

/** Waits until every server of a Redis Cluster knows all the others and sees all slots served. */
export function untilRedisAgrees(addresses: readonly string[]): Promise<void> {
  const agreed = new RegExp(`cluster_state:ok.*cluster_known_nodes:${addresses.length}\r`, "s");
  return untilEachReplies(addresses, ["cluster", "info"], agreed);
}

/** Sends a command to one Redis server, and returns the reply as text. */
export function askRedis(address: string, ...command: readonly string[]): Promise<string> {
  return redisCli("-u", `redis://${address}`, ...command);
}

let cli: string | undefined;

export async function redisCli(...args: readonly string[]): Promise<string> {
  // The search blocks the event loop, which may be making measured calls by the second run.
  cli ??= requireRedis().cli;
  return (await promisify(execFile)(cli, args, CLI_LIMITS)).stdout;
}

async function untilEachReplies(
  addresses: readonly string[],
  command: string[],
  reply: RegExp,
): Promise<void> {
  const ask = (): Promise<string[]> => Promise.all(addresses.map((address) => askRedis(address, ...command)));
  await waitFor(async () => (await ask()).every((text) => reply.test(text)), {
    what: "the Redis Cluster to be ready",
    timeoutMs: 30_000,
    intervalMs: 50,
  });
}

async function untilListening(port: number): Promise<void> {
  const isListening = (): Promise<boolean> => {
    const socket = createConnection({ port, host: "127.0.0.1" });
    return once(socket, "connect").then(
      () => Boolean(socket.destroy()),
      () => false,
    );
  };
  await waitFor(isListening, { what: `a server on port ${port}`, timeoutMs: 10_000, intervalMs: 20 });
}

/** Kills the processes with SIGKILL, and waits until they have exited. */
export async function killAll(children: readonly ChildProcess[]): Promise<void> {
  const running = children.filter((child) => child.exitCode === null && child.signalCode === null);
  const exits = running.map((child) => new Promise((resolve) => child.once("exit", resolve)));
  for (const child of running) child.kill("SIGKILL");
  await Promise.all(exits);
}
