// A cluster of real node processes on this machine. Nodes are started, killed, paused and restarted by name
// (node-1, node-2, ...). `ringhold cluster`, `ringhold/testing` and the benchmarks all use this class.
//
// A cluster that is not detached has an owner, the process that started it. Its nodes watch the owner and
// stop when it exits for any reason.

import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import type { NodeStatus } from "../core/status.ts";
import { identifyProcess, processState } from "../io/os/os-process.ts";
import { sendCommand } from "./admin-command.ts";
import { planNodes, reserveNode } from "./cluster-layout.ts";
import { ClusterMonitor, type JoinOptions } from "./cluster-monitor.ts";
import type { LocalClusterOptions, LocalNetwork } from "./cluster-options.ts";
import { ClusterRecord, type LocalNode } from "./cluster-record.ts";
import { isPortFree } from "./free-port.ts";
import { NodeControl } from "./node-control.ts";
import type { NodeHttpOptions } from "./node-http.ts";
import { describePortOwner } from "./port-owner.ts";
import {
  advertisedAddressOf,
  LocalClusterError,
  livingNodes,
  type NodeHost,
  numberOf,
  STATE_DIRECTORY,
  StateDirectory,
  stateFlag,
} from "./state-directory.ts";
import { waitFor } from "./wait.ts";

/** How long a restart waits for the OS to release the port of a killed process. */
const PORT_TIMEOUT_MS = 1_000;
/** Time limit for a leaving node to transfer its slots, which takes longer the more data it has. */
const REMOVE_TIMEOUT_MS = 120_000;

/** Starts and controls the node processes of one local cluster. */
export class LocalCluster {
  readonly #record: ClusterRecord;
  readonly #control: NodeControl;
  readonly #monitor: ClusterMonitor;
  readonly #network: LocalNetwork | undefined;

  private constructor(record: ClusterRecord, network?: LocalNetwork) {
    this.#record = record;
    this.#control = new NodeControl(record);
    this.#monitor = new ClusterMonitor(record, network);
    this.#network = network;
  }

  /**
   * Starts the nodes and waits until all of them are ready.
   *
   * @throws {LocalClusterError} if the directory has a running cluster, a port is taken, or a node exits
   */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    const directory = new StateDirectory(resolve(options.stateDirectory ?? STATE_DIRECTORY));
    replaceStale(directory, options.onProgress);
    const basePort = options.basePort ?? 7400;
    const nodes = await planNodes({ ...options, basePort });
    const id = randomBytes(8).toString("hex");
    const cluster = new LocalCluster(new ClusterRecord(directory, id, options.processes), options.network);
    directory.write({
      format: 1,
      id,
      owner: options.isDetached === true ? undefined : identifyProcess(process.pid),
      basePort,
      nodeArguments: options.nodeArguments ?? [],
      zones: options.zones,
      v8Flags: options.v8Flags,
      clusterName: options.clusterName,
      secretFile: options.secretFile === undefined ? undefined : resolve(options.secretFile),
      dataDirectory: options.dataDirectory === undefined ? undefined : resolve(options.dataDirectory),
      redisBasePort: options.redisBasePort,
      nodes,
    });
    try {
      cluster.#control.startAll();
      // Poll one node at a time. This takes no longer, and polling all nodes at once would slow their start.
      for (const { name } of nodes)
        await cluster.#monitor.untilReady(name, {
          timeoutMs: options.readyTimeoutMs,
          signal: options.signal,
        });
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /**
   * Opens the cluster in a state directory. With `mayBeDown`, all its nodes may have been killed.
   *
   * @throws {LocalClusterError} if no cluster is running there
   */
  static open(stateDirectory = STATE_DIRECTORY, { mayBeDown = false } = {}): LocalCluster {
    const directory = new StateDirectory(resolve(stateDirectory));
    const state = directory.readOrThrow();
    // Without its owner, a restarted node would stop at once.
    const canRestart = state.owner === undefined || processState(state.owner) !== "gone";
    if (livingNodes(state).length > 0 || (mayBeDown && canRestart))
      return new LocalCluster(new ClusterRecord(directory, state.id));
    const flag = stateFlag(stateDirectory);
    const restart = canRestart ? `, or one node with \`ringhold cluster restart NAME${flag}\`` : "";
    throw new LocalClusterError(
      `The cluster in ${stateDirectory} is not running any more: start it again with \`ringhold cluster start${flag}\`${restart}`,
    );
  }

  nodes(): LocalNode[] {
    return this.#record.nodes();
  }

  runningNodes(): LocalNode[] {
    return this.#record.runningNodes();
  }

  /** Returns the URL that clients connect to, with the address of every node. */
  url(): string {
    const addresses = (this.#record.read()?.nodes ?? []).map(advertisedAddressOf);
    return `ringhold://${addresses.join(",")}`;
  }

  http(): NodeHttpOptions {
    return this.#record.http();
  }

  logFile(name: string): string {
    return this.#record.directory.logFile(name);
  }

  status(name: string): Promise<NodeStatus> {
    return this.#monitor.status(name);
  }

  statuses(): Promise<Map<string, NodeStatus>> {
    return this.#monitor.statuses();
  }

  untilSafe(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    return this.#monitor.untilSafe(options);
  }

  untilDead(name: string): Promise<number> {
    return this.#monitor.untilDead(name);
  }

  /** Returns the name that {@link add} will give to the next node. */
  nextName(): string {
    return this.#record.nextName();
  }

  /** Starts a new node, on 127.0.0.1 unless `place` is given, and waits until it is ready. */
  async add(options: JoinOptions & { readonly place?: NodeHost } = {}): Promise<LocalNode> {
    const entry = await reserveNode(this.#record, options.place, this.#network);
    try {
      this.#control.start(entry);
      await this.#monitor.untilJoined(entry.name, options);
    } catch (error) {
      await this.stopNode(entry.name);
      this.#record.forget(entry.name);
      throw error;
    }
    return this.#record.node(entry.name);
  }

  /** Starts several nodes at once, and returns their names in order when all are ready. */
  async addMany(count: number, options: JoinOptions = {}): Promise<string[]> {
    const added = await allEnded(Array.from({ length: count }, () => this.add(options)));
    return added.map(({ name }) => name).sort((a, b) => numberOf(a) - numberOf(b));
  }

  /** Removes several nodes at once, each as {@link remove} does. */
  async removeMany(names: readonly string[]): Promise<void> {
    if (this.nodes().every(({ name, state }) => state === "gone" || names.includes(name)))
      throw new LocalClusterError(`Cannot remove ${names.join(", ")}: no running node would be left`);
    await allEnded(names.map((name) => this.remove(name)));
  }

  /**
   * Removes the node permanently: it transfers its slots and exits. If its process is gone, another node is
   * told to evict it.
   */
  async remove(name: string): Promise<void> {
    const node = this.#record.node(name);
    if (node.state === "paused") this.resume(name);
    if (node.state === "gone") {
      const [other] = this.#monitor.reachableNodes();
      if (other === undefined)
        throw new LocalClusterError(`No other node is running that could evict ${name}`);
      await sendCommand(other.address, { command: "evict", member: name, secret: this.#record.secrets() });
    } else {
      if (livingNodes(this.#record.readOrThrow(), this.#record.processes).length === 1) {
        throw new LocalClusterError(
          `${name} is the last node, so no other can take its slots: use \`ringhold cluster stop\``,
        );
      }
      await sendCommand(node.address, { command: "leave", member: name, secret: this.#record.secrets() });
      await waitFor(() => this.#record.stateOf(name) === "gone", {
        what: `${name} to transfer its slots and exit`,
        timeoutMs: REMOVE_TIMEOUT_MS,
        explain: () => `its log is ${this.#record.directory.logFile(name)}`,
      });
    }
    this.#record.forget(name);
  }

  /** Kills the node with SIGKILL, to simulate a crash. */
  async kill(name: string): Promise<void> {
    this.#control.signal(name, "SIGKILL");
    await waitFor(() => this.#record.stateOf(name) === "gone", { what: `${name} to be gone`, intervalMs: 5 });
  }

  /** Freezes the node (SIGSTOP): it stops answering, but its connections stay open. */
  pause(name: string): void {
    this.#control.signal(name, "SIGSTOP");
  }

  /** Resumes a paused node (SIGCONT). */
  resume(name: string): void {
    this.#control.signal(name, "SIGCONT");
  }

  /** Stops the node gracefully, or kills it after a timeout. The node can be restarted later. */
  stopNode(name: string): Promise<void> {
    return this.#control.stop((node) => node.name === name);
  }

  /**
   * Restarts the node with the same name and port, and waits until it is ready. Pass `command` to run another
   * release's script. Uses the longer timeout of a join, because a node that was evicted must join again.
   *
   * @returns "" if the node is ready. If it is blocked by nodes that are down, what it is waiting for
   */
  async restart(name: string, options: JoinOptions & { readonly command?: string } = {}): Promise<string> {
    // On a full disk, fail while the node still runs.
    this.#record.update((state) => state);
    await this.stopNode(name);
    const known = this.#record.entry(name);
    const entry = { ...known, command: options.command ?? known.command };
    await waitFor(() => entry.place !== undefined || isPortFree(entry.port), {
      what: `port ${entry.port} to be free`,
      timeoutMs: PORT_TIMEOUT_MS,
      intervalMs: 10,
    }).catch(async () => {
      const owner = await describePortOwner(entry.port, { mayAsk: true });
      throw new LocalClusterError(`Port ${entry.port} of ${name} is in use by ${owner}`);
    });
    this.#control.start(entry);
    return this.#monitor.untilJoined(name, { ...options, mayBeBlocked: true });
  }

  /** Stops all nodes and deletes `cluster.json`, but keeps the logs. Idempotent. */
  async stop(): Promise<void> {
    await this.#control.stop(() => true);
    if (this.#record.read() !== undefined) this.#record.directory.clear();
  }

  /** Stops all nodes, and deletes both `cluster.json` and the logs. */
  async destroy(): Promise<void> {
    await this.stop();
    // If a state file exists now, another cluster has taken over the directory: leave its files alone.
    if (this.#record.directory.read() === undefined) this.#record.directory.removeAll();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.destroy();
  }
}

/** Like `Promise.all`, but rejects only when no node is still starting or leaving. */
async function allEnded<T>(changes: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(changes);
  return Promise.all(changes);
}

/** Deletes the state file of a previous cluster. @throws {LocalClusterError} if that cluster still runs */
function replaceStale(directory: StateDirectory, onProgress: LocalClusterOptions["onProgress"]): void {
  const state = directory.read();
  if (state === undefined) return;
  const living = livingNodes(state);
  if (living.length > 0) {
    const names = living.map((node) => node.name).join(", ");
    throw new LocalClusterError(
      `A cluster is already running in ${directory.path} (${names}): stop it with \`ringhold cluster stop\`, or name another directory with --state`,
    );
  }
  onProgress?.(`Replacing ${directory.path}: the cluster it describes is gone`);
  directory.clear();
}
