// A minimal in-memory cluster of NodeCores on virtual time. Messages arrive in order after a fixed delay. Use
// it to test a node's behaviour without the random faults of the full simulator.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { Prng } from "../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { Heap } from "../../../src/base/structures/heap.ts";
import type { NodeEvent } from "../../../src/core/events.ts";
import type { ClientReply, Topology, TopologyUpdate } from "../../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import { NodeCore } from "../../../src/core/node-core.ts";
import { type NodeCoreInput, resolveNodeCoreOptions } from "../../../src/core/options.ts";
import type { DiscoveryResult, Effect, Input, NodeIdentity, Now } from "../../../src/core/state-machine.ts";
import { SegmentStore } from "../../../src/core/store/segment-store.ts";
import { FIRST_TRY } from "../../support/first-try.ts";

const DELAY_MS = 1;
const WALL_MS = 1_800_000_000_000;

interface Running {
  readonly core: NodeCore;
  readonly store: SegmentStore;
  readonly address: string;
  readonly generation: number;
  isUp: boolean;
}

interface Happening {
  readonly atMs: number;
  readonly order: number;
  run(): void;
}

/** A cluster in one process. */
export class MiniCluster {
  readonly nodes = new Map<string, Running>();
  readonly events: { readonly node: string; readonly event: NodeEvent }[] = [];
  readonly replies: ClientReply[] = [];
  /** The topology updates that each node has sent to its clients. */
  readonly published: { readonly node: string; readonly update: Topology | TopologyUpdate }[] = [];
  readonly #hashes: Hashes;
  readonly #happenings = new Heap<Happening>((a, b) => a.atMs - b.atMs || a.order - b.order);
  #nowMs = 1_000;
  #order = 0;
  #generation = WALL_MS;
  #lastId = 0;
  #lastSeq = 0;
  /** Messages for which this is true are lost. */
  isLost: (from: string, to: string, kind: string) => boolean = () => false;
  /** By how much the wall clocks of these nodes are ahead, in ms. */
  readonly clocksAheadMs = new Map<string, number>();

  constructor(hashes: Hashes) {
    this.#hashes = hashes;
  }

  get now(): Now {
    return { monoMs: this.#nowMs, wallMs: WALL_MS + this.#nowMs };
  }

  /** Starts nodes with these names, and waits until they agree on one ring. */
  static settled(hashes: Hashes, names: readonly string[], over: Partial<NodeCoreInput> = {}): MiniCluster {
    const cluster = new MiniCluster(hashes);
    for (const name of names) cluster.start(name, over);
    cluster.runUntil(() => cluster.isSettled, 10_000);
    return cluster;
  }

  /** Whether all nodes that are up are active, and every slot has all its copies. */
  get isSettled(): boolean {
    const up = [...this.nodes.values()].filter(({ isUp }) => isUp);
    return up.every(({ core }) => {
      const status = core.status(this.now);
      return (
        status.isReady &&
        (status.isSafe || up.length === 1) &&
        status.members.filter((m) => m.ringState === "active").length >= up.length
      );
    });
  }

  /** Starts a node; the first one founds the cluster. */
  start(id: string, over: Partial<NodeCoreInput> = {}): NodeCore {
    const address = `${id}:1`;
    const others = [...this.nodes.values()].filter(({ isUp }) => isUp).map((node) => node.address);
    const isFounder = others.length === 0;
    this.#generation += 1;
    const options = resolveNodeCoreOptions({
      id,
      address,
      generation: this.#generation,
      seeds: others,
      clusterId: isFounder ? "genesis" : "",
      ...over,
    });
    const store = new SegmentStore({ bytesMax: 64 * 1024 * 1024 }, this.#hashes);
    const core = new NodeCore(
      options,
      { store, hashes: this.#hashes, prng: new Prng(this.#generation % 1_000) },
      this.now,
    );
    this.nodes.set(id, { core, store, address, generation: this.#generation, isUp: true });
    this.#tick(id, core);
    for (const other of this.nodes.keys()) {
      if (other === id || !this.nodes.get(other)!.isUp) continue;
      this.input(other, { kind: "link", member: options.id, path: "peer", isUp: true });
      this.input(id, {
        kind: "link",
        member: resolveNodeCoreOptions({ ...options, id: other }).id,
        path: "peer",
        isUp: true,
      });
    }
    return core;
  }

  /** Kills a node without a graceful shutdown. The other nodes see its connections close. */
  kill(id: string): void {
    const node = this.nodes.get(id)!;
    node.isUp = false;
    for (const [other, { isUp }] of this.nodes) {
      if (isUp)
        this.input(other, {
          kind: "link",
          member: resolveNodeCoreOptions({ id, address: "", generation: 1 }).id,
          path: "peer",
          isUp: false,
        });
    }
  }

  input(id: string, input: Input): void {
    const node = this.nodes.get(id);
    if (node?.isUp !== true) return;
    const { monoMs, wallMs } = this.now;
    const now = { monoMs, wallMs: wallMs + (this.clocksAheadMs.get(id) ?? 0) };
    this.#carryOut(id, node.core.step(input, now));
  }

  /** Sends a client request to one node and returns the request ID. The reply appears in `replies`. */
  request(
    id: string,
    request: ClientRequest extends infer R ? (R extends { id: number } ? Omit<R, "id"> : never) : never,
  ): number {
    const requestId = ++this.#lastId;
    this.input(id, { kind: "client", client: 1, request: { ...request, id: requestId } as ClientRequest });
    return requestId;
  }

  /** A quorum write of a text; returns the request's id. */
  set(node: string, key: string, text: string, over: object = {}): number {
    const value = new TextEncoder().encode(text);
    const change = { type: "set", value, format: 1, ttlMs: 0, condition: "none", ifVersion: 0 } as const;
    const operation = { opClient: 7, opSeq: ++this.#lastSeq, ...FIRST_TRY } as const;
    return this.request(node, { kind: "write", key, change, write: "quorum", ...operation, ...over });
  }

  /** Reads a key, advancing time until the reply arrives. Returns its text, or `undefined` for a miss. */
  get(node: string, key: string, read: "one" | "quorum" = "one", limitMs = 5_000): string | undefined {
    const id = this.request(node, { kind: "get", key, read, want: "value", notAfter: 0 });
    const reply = this.answer(id, limitMs);
    if (reply.kind !== "got") throw new Error(`Unexpected ${JSON.stringify(reply)}`);
    return reply.found ? new TextDecoder().decode(reply.value) : undefined;
  }

  /** Advances time until the request is answered, and returns the reply. */
  answer(requestId: number, limitMs = 5_000): ClientReply {
    const find = () => this.replies.find((reply) => "id" in reply && reply.id === requestId);
    this.runUntil(() => find() !== undefined, limitMs);
    return find()!;
  }

  /** Lets virtual time pass. */
  run(ms: number): void {
    const untilMs = this.#nowMs + ms;
    for (
      let next = this.#happenings.peek();
      next !== undefined && next.atMs <= untilMs;
      next = this.#happenings.peek()
    ) {
      this.#happenings.pop();
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      next.run();
    }
    this.#nowMs = untilMs;
  }

  /** Lets virtual time pass until the condition holds; throws past the limit. */
  runUntil(condition: () => boolean, limitMs = 30_000): number {
    const startMs = this.#nowMs;
    while (!condition()) {
      if (this.#nowMs - startMs > limitMs) throw new Error(`The condition did not hold within ${limitMs} ms`);
      this.run(5);
    }
    return this.#nowMs - startMs;
  }

  #carryOut(from: string, effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === "event") this.events.push({ node: from, event: effect.event });
      if (effect.kind === "reply") this.replies.push(effect.message);
      if (effect.kind === "publish") this.published.push({ node: from, update: effect.update });
      if (effect.kind === "send") this.#deliver(from, effect);
      if (effect.kind === "look") this.#look(from, effect.at);
    }
    const node = this.nodes.get(from);
    if (node?.isUp === true) this.#tick(from, node.core);
  }

  /** Simulates a discovery round. Each running node answers after the usual delay. */
  #look(from: string, at: readonly string[]): void {
    this.#at(this.#nowMs + DELAY_MS, () => {
      const sights = at.map((address): DiscoveryResult => {
        const id = address.split(":")[0]!;
        const isUp = this.nodes.get(id)?.isUp === true;
        if (id === from) return { at: address, met: [], isWhole: true };
        if (!isUp || this.nodes.get(from)?.isUp !== true) return { at: address, met: [], isWhole: false };
        this.input(id, { kind: "called", by: this.#introduction(from) });
        const who = this.#introduction(id);
        if (who.clusterId !== "") this.input(from, { kind: "clusterId", clusterId: who.clusterId });
        return { at: address, met: [who], isWhole: true };
      });
      this.input(from, { kind: "looked", sights });
    });
  }

  #introduction(name: string): NodeIdentity {
    const { address, core, generation } = this.nodes.get(name)!;
    const { id } = resolveNodeCoreOptions({ id: name, address, generation });
    return { id, address, generation, clusterId: core.clusterId };
  }

  #deliver(from: string, effect: Extract<Effect, { kind: "send" }>): void {
    const to = effect.address.split(":")[0]!;
    const sender = from as MemberId;
    if (this.isLost(from, to, effect.message.kind)) return;
    this.#at(this.#nowMs + DELAY_MS, () => {
      const target = this.nodes.get(to);
      if (target === undefined || this.nodes.get(from)?.isUp !== true) return;
      if (effect.path === "peer") this.input(to, { kind: "peer", from: sender, message: effect.message });
      else
        this.input(to, { kind: "gossip", from: sender, fromAddress: `${from}:1`, message: effect.message });
    });
  }

  readonly #ticks = new Map<string, number>();

  #tick(id: string, core: NodeCore): void {
    const atMs = Math.max(this.#nowMs, core.deadline());
    if (!Number.isFinite(atMs) || (this.#ticks.get(id) ?? Number.POSITIVE_INFINITY) <= atMs) return;
    this.#ticks.set(id, atMs);
    this.#at(atMs, () => {
      if (this.nodes.get(id)?.core !== core) return;
      this.#ticks.delete(id);
      this.input(id, { kind: "tick" });
    });
  }

  #at(atMs: number, run: () => void): void {
    this.#happenings.push({ atMs, order: this.#order++, run });
  }
}
