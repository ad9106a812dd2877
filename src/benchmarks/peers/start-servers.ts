// Starts the servers to compare: Ringhold, and Redis alone or as a cluster. All use free loopback ports and
// temporary directories, keep data in memory only, and are removed when the benchmark ends. The Redis servers
// are Valkey where that is installed (`find-redis-server.ts`).

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { createConnection } from "node:net";
import { findFreePorts } from "../../local/free-port.ts";
import { LocalCluster } from "../../local/local-cluster.ts";
import { commandFile } from "../../local/node-process.ts";
import { waitFor } from "../../local/wait.ts";
import { endingWithThisProcess, type TemporaryFolder, temporaryFolder } from "../leftovers.ts";
import { requireRedis } from "./find-redis-server.ts";

export interface Servers {
  readonly addresses: readonly string[];
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

/** Returns the version that `program --version` prints, or `undefined` if the program is not installed. */
export function versionOf(program: string): string | undefined {
  try {
    const text = execFileSync(program, ["--version"], { encoding: "utf8" });
    return /\d+\.\d+\.\d+/.exec(text)?.[0];
  } catch {
    return undefined;
  }
}

/** Starts a local Ringhold cluster. With more than one node, waits until all replicas are in sync. */
export async function startRingholdNodes(
  nodes: number,
  nodeArguments: readonly string[],
  command = commandFile(),
): Promise<Servers> {
  const { path: stateDirectory, remove } = temporaryFolder("ringhold-bench-");
  const cluster = await LocalCluster.start({ stateDirectory, nodes, basePort: 0, nodeArguments, command });
  if (nodes > 1) await cluster.untilSafe();
  const running = cluster.nodes();
  return {
    addresses: running.map(({ address }) => address),
    pids: running.flatMap(({ pid }) => (pid === undefined ? [] : [pid])),
    stop: () => cluster.destroy().finally(remove),
  };
}

/** Starts standalone Redis servers without persistence. */
export async function startRedisServers(count: number, config: readonly string[] = []): Promise<Servers> {
  const { server } = requireRedis();
  const flags = ["--bind", "127.0.0.1", "--save", "", "--appendonly", "no", ...config];
  const ports = await findFreePorts(count);
  const children = ports.map((port) =>
    endingWithThisProcess(spawn(server, ["--port", `${port}`, ...flags], { stdio: "ignore" })),
  );
  await Promise.all(ports.map(untilListening));
  return {
    addresses: ports.map((port) => `127.0.0.1:${port}`),
    pids: pidsOf(children),
    stop: () => killAll(children),
  };
}

/** Starts a Redis Cluster of 3 masters, each with `replicasEach` replicas, without persistence. */
export async function startRedisCluster(
  replicasEach: number,
  config: readonly string[] = [],
): Promise<Servers> {
  const { cli } = requireRedis();
  const count = 3 + 3 * replicasEach;
  const folder = temporaryFolder("redis-bench-");
  const ports = await findFreePorts(2 * count);
  const clientPorts = ports.slice(0, count);
  const replication = ["--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0"];
  const startOne = (port: number, index: number) =>
    spawnRedisClusterNode({ port, busPort: ports[count + index]!, directory: folder.path }, [
      ...replication,
      ...config,
    ]);
  const children = clientPorts.map(startOne);
  const addresses = clientPorts.map((port) => `127.0.0.1:${port}`);
  const servers: Servers = { addresses, pids: pidsOf(children), stop: () => killAll(children, folder) };
  try {
    await Promise.all(clientPorts.map(untilListening));
    const flags = ["--cluster", "create", ...addresses, "--cluster-replicas", `${replicasEach}`];
    execFileSync(cli, [...flags, "--cluster-yes"], { stdio: "ignore", timeout: 60_000 });
    await waitFor(() => clientPorts.every((port) => isRedisReady(cli, port, replicasEach)), {
      what: "the Redis Cluster to be ready",
      timeoutMs: 30_000,
      intervalMs: 200,
    });
  } catch (error) {
    await servers.stop();
    throw error;
  }
  return servers;
}

/** Starts one Redis server in cluster mode, without persistence. */
export function spawnRedisClusterNode(
  { port, busPort, directory }: { port: number; busPort: number; directory: string },
  config: readonly string[] = [],
): ChildProcess {
  const flags = [
    ...["--port", `${port}`, "--bind", "127.0.0.1", "--dir", directory],
    ...["--cluster-enabled", "yes", "--cluster-port", `${busPort}`],
    ...["--cluster-config-file", `nodes-${port}.conf`, "--save", "", "--appendonly", "no"],
  ];
  return endingWithThisProcess(spawn(requireRedis().server, [...flags, ...config], { stdio: "ignore" }));
}

function isRedisReady(cli: string, port: number, replicasEach: number): boolean {
  const ask = (...command: string[]) =>
    execFileSync(cli, ["-p", `${port}`, ...command], { encoding: "utf8" });
  if (!ask("cluster", "info").includes("cluster_state:ok")) return false;
  const replication = ask("info", "replication");
  return replication.includes("role:slave")
    ? replication.includes("master_link_status:up")
    : replication.includes(`connected_slaves:${replicasEach}`);
}

async function untilListening(port: number): Promise<void> {
  const isListening = () =>
    new Promise<boolean>((resolve) => {
      const socket = createConnection({ port, host: "127.0.0.1" });
      socket.once("connect", () => {
        socket.destroy();
        resolve(true);
      });
      socket.once("error", () => resolve(false));
    });
  await waitFor(isListening, { what: `a server on port ${port}`, timeoutMs: 10_000, intervalMs: 20 });
}

function pidsOf(children: readonly ChildProcess[]): number[] {
  return children.flatMap(({ pid }) => (pid === undefined ? [] : [pid]));
}

/** Kills the processes with SIGKILL, waits until they have exited, and removes `folder` if given. */
export async function killAll(children: readonly ChildProcess[], folder?: TemporaryFolder): Promise<void> {
  const running = children.filter((child) => child.exitCode === null && child.signalCode === null);
  const exits = running.map((child) => new Promise((resolve) => child.once("exit", resolve)));
  for (const child of running) child.kill("SIGKILL");
  await Promise.all(exits);
  folder?.remove();
}
