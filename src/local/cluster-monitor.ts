// Polls the nodes of a local cluster over HTTP, and waits until they are ready, in sync, or seen to be dead.

import type { NodeStatus } from "../core/status.ts";
import { monotonicMs } from "../io/time/clock.ts";
import type { LocalNetwork } from "./cluster-options.ts";
import type { ClusterRecord, LocalNode } from "./cluster-record.ts";
import { missesMembers, needsOtherNodes, type Refusal, whyNotReady, whyUnsafe } from "./node-health.ts";
import { fetchNodeStatus } from "./node-http.ts";
import { LocalClusterError } from "./state-directory.ts";
import { waitFor } from "./wait.ts";

interface ReadyOptions {
  /** Time limit for the node to become ready. @default 30000; longer for more than five nodes */
  readonly timeoutMs?: number | undefined;
  /** Called each time that the node names other missing nodes as its reason for waiting. */
  readonly onProgress?: ((line: string) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Whether to resolve to the reason for waiting, if the node is blocked by nodes that are down. */
  readonly mayBeBlocked?: boolean;
}

/** How to wait for a node that joins a running cluster. */
export interface JoinOptions {
  readonly onProgress?: (line: string) => void;
  /** Time limit for the node to join. @default 90000; longer for more than five nodes */
  readonly timeoutMs?: number;
}

/** Time limit for a node to become ready. A loaded machine needs a few seconds. */
const READY_TIMEOUT_MS = 30_000;
/** In clusters with more nodes than this, timeouts grow with the node count, because nodes share the CPUs. */
const TIMEOUT_SCALE_NODES = 5;
/** Time limit for a join. A dead member blocks joins until it is evicted, which takes 60 s by default. */
const JOIN_TIMEOUT_MS = 90_000;
/** How long a restart waits for a node that needs other nodes. A node that can go on does so sooner. */
const BLOCKED_MS_MAX = 2_000;

/** Reports the health of one cluster's nodes. */
export class ClusterMonitor {
  readonly #record: ClusterRecord;
  readonly #network: LocalNetwork | undefined;

  constructor(record: ClusterRecord, network: LocalNetwork | undefined) {
    this.#record = record;
    this.#network = network;
  }

  /** Fetches the node's `/status`. @throws {Error} if the node does not answer */
  async status(name: string): Promise<NodeStatus> {
    return fetchNodeStatus(this.#record.node(name).address, this.#record.http());
  }

  /** Returns the status of every running node that answers, by name. */
  async statuses(): Promise<Map<string, NodeStatus>> {
    const running = this.#record.runningNodes();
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
        intervalMs: Math.max(100, 20 * this.#record.nodes().length),
        explain: () => unsafe.join("; "),
      },
    );
  }

  /** Waits until the node is ready, and resolves to "". */
  async untilReady(name: string, options: ReadyOptions = {}): Promise<string> {
    const { address } = this.#record.node(name);
    let waitsFor = "";
    let unblockedMs = monotonicMs();
    const isOver = async (): Promise<boolean> => {
      const { reason = "", status } = (await this.#whyNotReady(name, address)) ?? {};
      if (reason !== waitsFor && status && missesMembers(status)) options.onProgress?.(`${name} ${reason}`);
      waitsFor = reason;
      const isBlocked = options.mayBeBlocked && status && needsOtherNodes(status) && this.#isAnyNodeDown();
      if (!isBlocked) unblockedMs = monotonicMs();
      return reason === "" || monotonicMs() - unblockedMs >= BLOCKED_MS_MAX;
    };
    await waitFor(isOver, {
      what: `${name} to be ready`,
      timeoutMs: options.timeoutMs ?? this.#scaledTimeoutMs(READY_TIMEOUT_MS),
      // Polling costs the nodes CPU time, so poll larger clusters less often.
      intervalMs: Math.max(40, 10 * this.#record.nodes().length),
      signal: options.signal,
      explain: () =>
        [waitsFor, `its log is ${this.#record.directory.logFile(name)}`].filter(Boolean).join("; "),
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

  untilJoined(name: string, options: ReadyOptions): Promise<string> {
    return this.untilReady(name, { timeoutMs: this.#scaledTimeoutMs(JOIN_TIMEOUT_MS), ...options });
  }

  reachableNodes(): LocalNode[] {
    return this.#record.runningNodes().filter((node) => this.#network?.isCutOff(node.name) !== true);
  }

  #scaledTimeoutMs(baseMs: number): number {
    return baseMs * Math.max(1, this.#record.nodes().length / TIMEOUT_SCALE_NODES);
  }

  /** Returns the node's reason for not being ready, if any. @throws {LocalClusterError} if it has exited */
  async #whyNotReady(name: string, address: string): Promise<Refusal | undefined> {
    const refusal = await whyNotReady(address, this.#record.http());
    if (this.#record.stateOf(name) !== "gone") return refusal;
    throw new LocalClusterError(
      `${name} exited during start-up: ${this.#record.directory.logTail(name, 1)} (its log is ${this.#record.directory.logFile(name)})`,
    );
  }

  /** Returns a message for each reachable node that does not answer, or reports replicas out of sync. */
  async #unsafeNodes(): Promise<string[]> {
    const nodes = this.reachableNodes();
    if (nodes.length === 0) return ["no node is running"];
    const refusals = await Promise.all(nodes.map((node) => whyUnsafe(node.address, this.#record.http())));
    return refusals.flatMap((each, index) => (each ? [`${nodes[index]!.name}: ${each.reason}`] : []));
  }

  /** Returns the nodes that should detect this one's failure: the main part, unless the node runs in it. */
  #observersOf(name: string): string[] {
    const reachable = this.reachableNodes().map((node) => node.name);
    const others = this.#record.nodes().flatMap((node) => (node.name === name ? [] : node.name));
    const beyondCut = others.filter((other) => this.#network?.isCut([name, other]));
    if (reachable.includes(name) && beyondCut.length > 0) return beyondCut;
    return others.filter((other) => reachable.includes(other));
  }

  #isAnyNodeDown(): boolean {
    return this.reachableNodes().length < this.#record.nodes().length;
  }
}

function isGoneFor(status: NodeStatus, name: string): boolean {
  const member = status.members.find((candidate) => candidate.id === name);
  return member === undefined || member.liveness === "dead" || ["left", "evicted"].includes(member.ringState);
}
