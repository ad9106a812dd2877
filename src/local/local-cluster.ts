// A cluster of real node processes on this machine. Nodes are started, killed, paused and restarted by name
// (node-1, node-2, ...). `ringhold cluster`, `ringhold/testing` and the benchmarks all use this class.
//
// 1. The state directory is the source of truth (see state-directory.ts). A `LocalCluster` object caches no
//    node state, so a command in another terminal can kill or add a node. The object checks the cluster's id,
//    so it never acts on a later cluster in the same directory.
// 2. A process is signalled only if its start time matches the recorded one, which guards against pid reuse.
// 3. A cluster that is not detached has an owner, the process that started it. Its nodes watch the owner and
//    stop when it exits for any reason.

import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import type { NodeStatus } from "../core/status.ts";
import { monotonicMs } from "../io/clock.ts";
import { identifyProcess, processState } from "../io/os-process.ts";
import type { ProcessState } from "../io/process-info.ts";
import { readText } from "../io/text-file.ts";
import { secretLines, secretsInVariable } from "../server/security/secret.ts";
import { sendCommand } from "./admin-command.ts";
import { choosePorts, nextPort, portsFrom, portsOf } from "./cluster-ports.ts";
import { isPortFree } from "./free-port.ts";
import { namesMissingNodes, needsOtherNodes, notReadyReason, unsafeReason } from "./node-health.ts";
import { fetchNodeStatus, type NodeHttpOptions } from "./node-http.ts";
import { spawnNode } from "./node-process.ts";
import { type ProcessTable, SYSTEM_PROCESSES } from "./process-table.ts";
import {
  addressOf,
  advertisedAddressOf,
  type ClusterState,
  LocalClusterError,
  livingNodes,
  type NodeEntry,
  type NodeHost,
  redisAddressOf,
  STATE_DIRECTORY,
  StateDirectory,
} from "./state-directory.ts";
import { stopMsMax, stopProcesses } from "./stop-processes.ts";
import { waitFor } from "./wait.ts";

export interface LocalClusterOptions {
  /** Directory for `cluster.json` and the node logs. @default ".ringhold" */
  readonly stateDirectory?: string;
  /** Number of nodes, 1 to 64. @default 5 */
  readonly nodes?: number;
  /** The first of the nodes' consecutive ports; 0 picks any free ports. @default 7400 */
  readonly basePort?: number;
  /** The first of the nodes' consecutive Redis ports; 0 picks any free ports. @default no Redis servers */
  readonly redisBasePort?: number | undefined;
  /**
   * Starts one node on each of these hosts (such as network namespaces), ignoring `nodes`. Every node listens
   * on `basePort`, unless that is 0. @default all nodes on 127.0.0.1
   */
  readonly places?: readonly NodeHost[];
  /** Further flags for every node, such as `["--memory", "64mb"]`. */
  readonly nodeArguments?: readonly string[];
  /** Chooses the nodes' ports instead of `basePort`, and may cut nodes off. */
  readonly network?: LocalNetwork;
  /** Tracks the nodes' processes. With one, no other process can open the cluster. @default the system's */
  readonly processes?: ProcessTable;
  readonly clusterName?: string | undefined;
  readonly secretFile?: string | undefined;
  /** Snapshot directory, with a subfolder named after each node. @default no snapshots */
  readonly dataDirectory?: string | undefined;
  /** Path of another release's built `ringhold` script, for mixed-version tests. @default this package's */
  readonly command?: string;
  /** Whether the nodes outlive this process. @default false */
  readonly isDetached?: boolean;
  /** Time limit for a node to become ready, in ms. @default 30000; longer for more than five nodes */
  readonly readyTimeoutMs?: number | undefined;
  readonly onProgress?: (line: string) => void;
  /** Aborting cancels the start, stops the nodes started so far, and rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The network between the nodes, if their owner controls it. */
export interface LocalNetwork {
  /** Returns the ports of a node, which are the same in every call. */
  assignPorts(name: string): Promise<AssignedPorts>;
  /** Whether the node cannot reach the main part of the cluster. */
  isCutOff(name: string): boolean;
  /** Whether nothing passes between these two nodes. */
  isCut(ends: readonly [string, string]): boolean;
}

export type AssignedPorts = Pick<NodeEntry, "port" | "advertisedPort" | "redisPort">;

interface ReadyOptions {
  /** Time limit for the node to become ready. @default 30000; longer for more than five nodes */
  readonly timeoutMs?: number | undefined;
  /** Called each time that the node names other missing nodes as its reason for waiting. */
  readonly onProgress?: ((line: string) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly mayBeBlocked?: boolean;
}

/** How to wait for a node that joins a running cluster. */
interface JoinOptions {
  readonly onProgress?: (line: string) => void;
  /** Time limit for the node to join. @default 90000; longer for more than five nodes */
  readonly timeoutMs?: number;
}

export interface LocalNode {
  readonly name: string;
  readonly port: number;
  readonly address: string;
  readonly redisAddress: string | undefined;
  readonly pid: number | undefined;
  readonly state: ProcessState;
}

/** Time limit for a node to become ready. A loaded machine needs a few seconds. */
const READY_TIMEOUT_MS = 30_000;
/** In clusters with more nodes than this, timeouts grow with the node count, because nodes share the CPUs. */
const TIMEOUT_SCALE_NODES = 5;
/** Time limit for a join. A dead member blocks joins until it is evicted, which takes 60 s by default. */
const JOIN_TIMEOUT_MS = 90_000;
/** How long a restart waits for a node that needs other nodes. A node that can go on does so sooner. */
const BLOCKED_MS_MAX = 2_000;
/** How long a restart waits for the OS to release the port of a killed process. */
const PORT_TIMEOUT_MS = 1_000;
/** Time limit for a leaving node to transfer its slots, which takes longer the more data it has. */
const REMOVE_TIMEOUT_MS = 120_000;
const NODES_MAX = 64;

/** Starts and controls the node processes of one local cluster. */
export class LocalCluster {
  readonly #directory: StateDirectory;
  /** Distinguishes this cluster from a later one that reuses the same state directory. */
  readonly #id: string;
  readonly #network: LocalNetwork | undefined;
  readonly #processes: ProcessTable;

  private constructor(directory: StateDirectory, id: string, options: LocalClusterOptions = {}) {
    this.#directory = directory;
    this.#id = id;
    this.#network = options.network;
    this.#processes = options.processes ?? SYSTEM_PROCESSES;
  }

  /**
   * Starts the nodes and waits until all of them are ready.
   *
   * @throws {LocalClusterError} if the directory has a running cluster, a port is taken, or a node exits
   */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    const { places, network } = options;
    const count = places?.length ?? options.nodes ?? 5;
    if (!Number.isInteger(count) || count < 1 || count > NODES_MAX) {
      throw new LocalClusterError(`A local cluster has from 1 to ${NODES_MAX} nodes, received ${count}`);
    }
    const directory = new StateDirectory(resolve(options.stateDirectory ?? STATE_DIRECTORY));
    replaceStale(directory, options.onProgress);
    const basePort = options.basePort ?? 7400;
    const { redisBasePort } = options;
    const names = Array.from({ length: count }, (_, index) => `node-${index + 1}`);
    const assigned = network && (await Promise.all(names.map((name) => network.assignPorts(name))));
    const ports =
      assigned?.map(({ port }) => port) ??
      (places === undefined || basePort === 0
        ? await choosePorts("--port", { basePort, count, besides: portsFrom(redisBasePort, count) })
        : places.map(() => basePort));
    const redisPorts =
      redisBasePort === undefined
        ? []
        : await choosePorts("--redis-port", { basePort: redisBasePort, count, besides: ports });
    const cluster = new LocalCluster(directory, randomBytes(8).toString("hex"), options);
    directory.write({
      format: 1,
      id: cluster.#id,
      owner: options.isDetached === true ? undefined : identifyProcess(process.pid),
      basePort,
      nodeArguments: options.nodeArguments ?? [],
      clusterName: options.clusterName,
      secretFile: options.secretFile === undefined ? undefined : resolve(options.secretFile),
      dataDirectory: options.dataDirectory === undefined ? undefined : resolve(options.dataDirectory),
      redisBasePort,
      nodes: ports.map((port, index) => ({
        name: names[index]!,
        port,
        place: places?.[index],
        redisPort: redisPorts[index],
        command: options.command,
        ...assigned?.[index],
      })),
    });
    try {
      await cluster.#startAll({ timeoutMs: options.readyTimeoutMs, signal: options.signal });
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
      return new LocalCluster(directory, state.id);
    const flag = stateDirectory === STATE_DIRECTORY ? "" : ` --state ${stateDirectory}`;
    const restart = canRestart ? `, or one node with \`ringhold cluster restart NAME${flag}\`` : "";
    throw new LocalClusterError(
      `The cluster in ${stateDirectory} is not running any more: start it again with \`ringhold cluster start${flag}\`${restart}`,
    );
  }

  /** Returns all nodes in creation order, with their current process states. */
  nodes(): LocalNode[] {
    return (this.#read()?.nodes ?? []).map((node) => describeNode(node, this.#processes));
  }

  runningNodes(): LocalNode[] {
    return this.nodes().filter((node) => node.state === "running");
  }

  /** Returns the URL that clients connect to, with the address of every node. */
  url(): string {
    const addresses = (this.#read()?.nodes ?? []).map(advertisedAddressOf);
    return `ringhold://${addresses.join(",")}`;
  }

  /** Returns the credentials for HTTP requests to the cluster's nodes. */
  http(): NodeHttpOptions {
    const secret = this.secrets()?.[0];
    return secret === undefined ? {} : { secret };
  }

  /** Returns the cluster's shared secrets, the active one first, or `undefined` if it has none. */
  secrets(): readonly string[] | undefined {
    const file = this.#read()?.secretFile;
    if (file === undefined) return secretsInVariable(process.env.RINGHOLD_SECRET);
    const secrets = secretLines(readText(file));
    return secrets.length === 0 ? undefined : secrets;
  }

  logFile(name: string): string {
    return this.#directory.logFile(name);
  }

  /** Fetches the node's `/status`. @throws {Error} if the node does not answer */
  async status(name: string): Promise<NodeStatus> {
    return fetchNodeStatus(findNode(this.nodes(), name).address, this.http());
  }

  /** Returns the status of every running node that answers, by name. */
  async statuses(): Promise<Map<string, NodeStatus>> {
    const running = this.runningNodes();
    const answers = await Promise.allSettled(running.map((node) => this.status(node.name)));
    const statuses = new Map<string, NodeStatus>();
    for (const [index, answer] of answers.entries()) {
      if (answer.status === "fulfilled") statuses.set(running[index]!.name, answer.value);
    }
    return statuses;
  }

  /** Waits until every reachable node reports that all replicas are in sync. */
  async untilSafe(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    let unsafe: string[] = [];
    await waitFor(
      async () => {
        unsafe = await this.#unsafeNodes();
        return unsafe.length === 0;
      },
      {
        what: "every node to be safe",
        timeoutMs: options.timeoutMs ?? 60_000,
        // Polling costs the nodes CPU time, so poll larger clusters less often.
        intervalMs: Math.max(100, 20 * this.nodes().length),
        explain: () => unsafe.join("; "),
      },
    );
  }

  /** Waits until the node is ready, and resolves to "". With `mayBeBlocked`, see {@link restart}. */
  async untilReady(name: string, options: ReadyOptions = {}): Promise<string> {
    const { address } = findNode(this.nodes(), name);
    let waitsFor = "";
    let unblockedMs = monotonicMs();
    const isOver = async (): Promise<boolean> => {
      const unready = await this.#notReadyReason(name, address);
      if (unready !== waitsFor && namesMissingNodes(unready)) options.onProgress?.(`${name} ${unready}`);
      waitsFor = unready;
      const isBlocked = options.mayBeBlocked === true && needsOtherNodes(unready) && this.#isAnyNodeDown();
      if (!isBlocked) unblockedMs = monotonicMs();
      return unready === "" || monotonicMs() - unblockedMs >= BLOCKED_MS_MAX;
    };
    await waitFor(isOver, {
      what: `${name} to be ready`,
      timeoutMs: options.timeoutMs ?? this.#scaledTimeoutMs(READY_TIMEOUT_MS),
      // Polling costs the nodes CPU time, so poll larger clusters less often.
      intervalMs: Math.max(40, 10 * this.nodes().length),
      signal: options.signal,
      explain: () => [waitsFor, `its log is ${this.logFile(name)}`].filter(Boolean).join("; "),
    });
    return waitsFor;
  }

  /** Waits until the nodes that have lost this one report it as dead or removed. Returns the elapsed ms. */
  async untilDead(name: string): Promise<number> {
    const startMs = monotonicMs();
    await waitFor(
      async () => {
        const observers = this.#observersOf(name);
        const statuses = [...(await this.statuses())].filter(([other]) => observers.includes(other));
        return statuses.length > 0 && statuses.every(([, status]) => isGoneFor(status, name));
      },
      { what: `all nodes to see that ${name} is dead`, timeoutMs: 30_000 },
    );
    return monotonicMs() - startMs;
  }

  /** Returns the name that {@link add} will give to the next node. */
  nextName(): string {
    return `node-${1 + Math.max(0, ...this.#readOrThrow().nodes.map((node) => numberOf(node.name)))}`;
  }

  /** Starts a new node, on 127.0.0.1 unless `place` is given, and waits until it is ready. */
  async add(options: JoinOptions & { readonly place?: NodeHost } = {}): Promise<LocalNode> {
    const entry = await this.#reserve(options.place);
    try {
      this.#spawn(entry);
      await this.#untilJoined(entry.name, options);
    } catch (error) {
      await this.stopNode(entry.name);
      this.#forget(entry.name);
      throw error;
    }
    return findNode(this.nodes(), entry.name);
  }

  /**
   * Removes the node permanently: it transfers its slots and exits. If its process is gone, another node is
   * told to evict it.
   */
  async remove(name: string): Promise<void> {
    const node = findNode(this.nodes(), name);
    if (node.state === "paused") this.resume(name);
    if (node.state === "gone") {
      const [other] = this.#reachableNodes();
      if (other === undefined)
        throw new LocalClusterError(`No other node is running that could evict ${name}`);
      await sendCommand(other.address, { command: "evict", member: name, secret: this.secrets() });
    } else {
      if (livingNodes(this.#readOrThrow(), this.#processes).length === 1) {
        throw new LocalClusterError(
          `${name} is the last node, so no other can take its slots: use \`ringhold cluster stop\``,
        );
      }
      await sendCommand(node.address, { command: "leave", member: name, secret: this.secrets() });
      await waitFor(() => this.#stateOf(name) === "gone", {
        what: `${name} to transfer its slots and exit`,
        timeoutMs: REMOVE_TIMEOUT_MS,
        explain: () => `its log is ${this.logFile(name)}`,
      });
    }
    this.#forget(name);
  }

  /** Kills the node with SIGKILL, to simulate a crash. */
  async kill(name: string): Promise<void> {
    this.#signal(name, "SIGKILL");
    await waitFor(() => this.#stateOf(name) === "gone", { what: `${name} to be gone`, intervalMs: 5 });
  }

  /** Freezes the node (SIGSTOP): it stops answering, but its connections stay open. */
  pause(name: string): void {
    this.#signal(name, "SIGSTOP");
  }

  /** Resumes a paused node (SIGCONT). */
  resume(name: string): void {
    this.#signal(name, "SIGCONT");
  }

  /** Stops the node with SIGTERM, then SIGKILL after a timeout. The node can be restarted later. */
  stopNode(name: string): Promise<void> {
    return this.#stopNodes((node) => node.name === name);
  }

  /**
   * Restarts the node with the same name and port, and waits until it is ready. Pass `command` to run another
   * release's script. Uses the longer timeout of a join, because a node that was evicted must join again.
   *
   * @returns "" if the node is ready. If it is blocked by nodes that are down, what it is waiting for
   */
  async restart(name: string, options: JoinOptions & { readonly command?: string } = {}): Promise<string> {
    await this.stopNode(name);
    const known = findNode(this.#readOrThrow().nodes, name);
    const entry = { ...known, command: options.command ?? known.command };
    await waitFor(() => entry.place !== undefined || isPortFree(entry.port), {
      what: `port ${entry.port} to be free`,
      timeoutMs: PORT_TIMEOUT_MS,
      intervalMs: 10,
    }).catch(() => {
      throw new LocalClusterError(`Port ${entry.port} of ${name} is in use by another program`);
    });
    this.#spawn(entry);
    return this.#untilJoined(name, { ...options, mayBeBlocked: true });
  }

  /** Stops all nodes and deletes `cluster.json`, but keeps the logs. Idempotent. */
  async stop(): Promise<void> {
    await this.#stopNodes(() => true);
    if (this.#read() !== undefined) this.#directory.clear();
  }

  /** Stops all nodes, and deletes both `cluster.json` and the logs. */
  async destroy(): Promise<void> {
    await this.stop();
    // If a state file exists now, another cluster has taken over the directory: leave its files alone.
    if (this.#directory.read() === undefined) this.#directory.removeAll();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.destroy();
  }

  async #stopNodes(matches: (node: NodeEntry) => boolean): Promise<void> {
    const state = this.#read();
    if (state === undefined) return;
    const processes = state.nodes.filter(matches).flatMap((node) => node.process ?? []);
    await stopProcesses(
      processes,
      stopMsMax(state.nodeArguments, state.dataDirectory !== undefined),
      this.#processes,
    );
  }

  /** Returns this cluster's state, or `undefined` if it was stopped or another cluster took its directory. */
  #read(): ClusterState | undefined {
    const state = this.#directory.read();
    return state?.id === this.#id ? state : undefined;
  }

  /** Returns this cluster's state. @throws {LocalClusterError} if the cluster was stopped or replaced */
  #readOrThrow(): ClusterState {
    return this.#checked(this.#directory.readOrThrow());
  }

  /** Updates `cluster.json`. @throws {LocalClusterError} if the cluster was stopped or replaced */
  #update(change: (state: ClusterState) => ClusterState): ClusterState {
    return this.#directory.update((state) => change(this.#checked(state)));
  }

  #checked(state: ClusterState): ClusterState {
    if (state.id === this.#id) return state;
    throw new LocalClusterError(
      `The cluster in ${this.#directory.path} was stopped, and another one was started there`,
    );
  }

  /** Reserves a name and ports for a new node. Retries if another command took them in the meantime. */
  async #reserve(place: NodeHost | undefined): Promise<NodeEntry> {
    for (;;) {
      const state = this.#readOrThrow();
      const taken = state.nodes.flatMap(portsOf);
      const isBasePort = place !== undefined && state.basePort !== 0;
      const name = this.nextName();
      const assigned = await this.#network?.assignPorts(name);
      const port = assigned?.port ?? (isBasePort ? state.basePort : await nextPort(state, "port", taken));
      const redisPort =
        state.redisBasePort === undefined ? undefined : await nextPort(state, "redisPort", [...taken, port]);
      const entry: NodeEntry = { name, port, place, redisPort, ...assigned };
      const { nodes } = this.#update((now) => {
        const isTaken = now.nodes.some(
          (node) =>
            node.name === entry.name ||
            (node.place?.host === place?.host && portsOf(node).some((each) => portsOf(entry).includes(each))),
        );
        return isTaken ? now : { ...now, nodes: [...now.nodes, entry] };
      });
      if (nodes.includes(entry)) return entry;
    }
  }

  /**
   * Starts all nodes. Without snapshots, the first node creates the cluster, and the others join it. With
   * snapshots, every node gets all nodes as seeds. That way, a first node that has lost its snapshot does not
   * create a new, empty cluster.
   */
  async #startAll(waitOptions: {
    readonly timeoutMs: number | undefined;
    readonly signal: AbortSignal | undefined;
  }): Promise<void> {
    const { nodes, dataDirectory } = this.#readOrThrow();
    const [founder, ...others] = nodes;
    const all = nodes.map(advertisedAddressOf);
    const isTogether = dataDirectory !== undefined && others.length > 0;
    this.#spawn(founder!, isTogether ? all : []);
    for (const node of others) this.#spawn(node, isTogether ? all : [advertisedAddressOf(founder!)]);
    // Poll one node at a time. This takes no longer, and polling all nodes at once would slow their start.
    for (const node of nodes) await this.untilReady(node.name, waitOptions);
  }

  #untilJoined(name: string, options: ReadyOptions): Promise<string> {
    return this.untilReady(name, { timeoutMs: this.#scaledTimeoutMs(JOIN_TIMEOUT_MS), ...options });
  }

  #scaledTimeoutMs(baseMs: number): number {
    return baseMs * Math.max(1, this.nodes().length / TIMEOUT_SCALE_NODES);
  }

  /** Starts the node's process. By default it joins the running nodes, or creates a cluster if none runs. */
  #spawn(entry: NodeEntry, givenSeeds?: readonly string[]): void {
    const state = this.#readOrThrow();
    const running = livingNodes(state, this.#processes).filter((node) => node.name !== entry.name);
    const child = spawnNode(entry, {
      state,
      seeds: givenSeeds ?? running.map(advertisedAddressOf),
      logFile: this.logFile(entry.name),
    });
    const process = this.#processes.add(child);
    this.#update((now) => ({
      ...now,
      nodes: now.nodes.map((node) => (node.name === entry.name ? { ...entry, process } : node)),
    }));
  }

  /** Returns the node's reason for not being ready, or "". @throws {LocalClusterError} if it has exited */
  async #notReadyReason(name: string, address: string): Promise<string> {
    const reason = await notReadyReason(address);
    if (this.#stateOf(name) !== "gone") return reason;
    throw new LocalClusterError(
      `${name} exited during start-up: ${this.#directory.logTail(name, 1)} (its log is ${this.logFile(name)})`,
    );
  }

  /** Returns a message for each reachable node that does not answer, or reports replicas out of sync. */
  async #unsafeNodes(): Promise<string[]> {
    const nodes = this.#reachableNodes();
    if (nodes.length === 0) return ["no node is running"];
    const reasons = await Promise.all(nodes.map((node) => unsafeReason(node.address)));
    return reasons.flatMap((reason, index) => (reason === "" ? [] : [`${nodes[index]!.name}: ${reason}`]));
  }

  #reachableNodes(): LocalNode[] {
    return this.runningNodes().filter((node) => this.#network?.isCutOff(node.name) !== true);
  }

  /** Returns the nodes that should detect this one's failure: the main part, unless the node runs in it. */
  #observersOf(name: string): string[] {
    const reachable = this.#reachableNodes().map((node) => node.name);
    const others = this.nodes().flatMap((node) => (node.name === name ? [] : node.name));
    const beyondCut = others.filter((other) => this.#network?.isCut([name, other]));
    if (reachable.includes(name) && beyondCut.length > 0) return beyondCut;
    return others.filter((other) => reachable.includes(other));
  }

  #isAnyNodeDown(): boolean {
    return this.#reachableNodes().length < this.nodes().length;
  }

  #signal(name: string, signal: NodeJS.Signals): void {
    if (process.platform === "win32" && (signal === "SIGSTOP" || signal === "SIGCONT"))
      throw new LocalClusterError("Windows cannot pause or resume a node: use `ringhold cluster kill`");
    const { pid } = describeNode(findNode(this.#readOrThrow().nodes, name), this.#processes);
    if (pid === undefined || !this.#processes.signal(pid, signal)) {
      throw new LocalClusterError(
        `${name} is not running: start it with \`ringhold cluster restart ${name}\`. Its log ends with: ${this.#directory.logTail(name, 1)}`,
      );
    }
  }

  #stateOf(name: string): ProcessState {
    return this.nodes().find((node) => node.name === name)?.state ?? "gone";
  }

  #forget(name: string): void {
    this.#update((now) => ({ ...now, nodes: now.nodes.filter((node) => node.name !== name) }));
  }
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

function findNode<Node extends { readonly name: string }>(nodes: readonly Node[], name: string): Node {
  const found = nodes.find((node) => node.name === name);
  if (found !== undefined) return found;
  const names = nodes.map((node) => node.name).join(", ");
  throw new LocalClusterError(`There is no node ${name} in this cluster: it has ${names}`);
}

function describeNode(entry: NodeEntry, processes: ProcessTable): LocalNode {
  const state = entry.process === undefined ? "gone" : processes.state(entry.process);
  return {
    name: entry.name,
    port: entry.port,
    address: addressOf(entry),
    redisAddress: redisAddressOf(entry),
    pid: state === "gone" ? undefined : entry.process?.pid,
    state,
  };
}

function numberOf(name: string): number {
  return Number(/-(\d+)$/.exec(name)?.[1] ?? 0);
}

function isGoneFor(status: NodeStatus, name: string): boolean {
  const member = status.members.find((candidate) => candidate.id === name);
  return member === undefined || member.liveness === "dead" || ["left", "evicted"].includes(member.ringState);
}
