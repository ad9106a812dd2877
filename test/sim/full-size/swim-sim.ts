// Simulates a cluster of Membership state machines on one virtual clock, with message delay and loss, one-way
// and two-way network cuts, event loop stalls, crashes and restarts. The seed determines the whole run.
// `digest` is a hash of all events, so two runs of one seed can be compared. Messages are cloned in transit,
// as if they had been serialized.

import { Prng } from "../../../src/base/hashing/prng.ts";
import type { MemberId, RingId } from "../../../src/base/ids.ts";
import { Heap } from "../../../src/base/structures/heap.ts";
import type { NodeEvent } from "../../../src/core/events.ts";
import { Membership, type SelfPatch } from "../../../src/core/membership/membership.ts";
import type { GossipMessage, MemberRecord, RingState } from "../../../src/core/messages/members.ts";
import { MEMBERSHIP_DEFAULTS, type MembershipOptions } from "../../../src/core/options.ts";
import type { DiscoveryResult, Effect, Now } from "../../../src/core/state-machine.ts";

const WALL_START_MS = 1_700_000_000_000;
/**
 * A member table with this many records is not cloned in transit, and only its length enters the digest. This
 * is safe because records are immutable.
 */
const LARGE_TABLE = 100;
/** More steps than this without time advancing are treated as an endless loop. */
const SPIN_MAX = 100_000;

export interface SwimSimConfig {
  readonly seed: number;
  readonly nodes: number;
  /** Share of messages that get lost, 0 to 1. */
  readonly loss?: number;
  /** One-way delay: the minimum, and the largest random addition to it. */
  readonly delayMs?: readonly [least: number, more: number];
  readonly options?: Partial<MembershipOptions>;
  /** Whether the other nodes notice at once that a crashed process has closed its connections. */
  readonly tellsLinks?: boolean;
  /**
   * Speeds up measurements: messages are not cloned, and no digest is computed.
   * @default false
   */
  readonly isQuick?: boolean;
  /** Every node that has joined becomes active; otherwise it stays `joining`. @default true */
  readonly activates?: boolean;
}

/** An event that a node emitted, and its virtual time in ms. */
export interface SimEvent {
  readonly atMs: number;
  readonly node: string;
  readonly event: NodeEvent;
}

export interface SimNode {
  readonly id: MemberId;
  address: string;
  membership: Membership;
  isUp: boolean;
  stalledUntilMs: number;
  /** The deliveries that are queued while the node is stalled. */
  readonly inbox: (() => void)[];
  readonly monoOffsetMs: number;
  tickSerial: number;
  boots: number;
  redials: number;
  sent: number;
}

interface Due {
  readonly atMs: number;
  readonly serial: number;
  run(): void;
}

/** A simulated cluster. Node 0 founds it, and the others join through nodes 0 and 1. */
export class SwimSim {
  nowMs = 0;
  loss: number;
  readonly events: SimEvent[] = [];
  readonly nodes: SimNode[] = [];
  /** The ID of each node's current ring. A node without an entry has no ring. */
  readonly rings = new Map<MemberId, RingId>();
  readonly #byAddress = new Map<string, SimNode>();
  readonly seed: number;
  readonly #config: SwimSimConfig;
  readonly #queue = new Heap<Due>((a, b) => a.atMs - b.atMs || a.serial - b.serial);
  readonly #network: Prng;
  readonly #nodePrng: Prng;
  /** `from>to` pairs whose messages get lost. */
  readonly #cuts = new Set<string>();
  #serial = 0;
  #digest = 0x811c9dc5;
  #spin = 0;

  constructor(config: SwimSimConfig) {
    this.#config = config;
    this.seed = config.seed;
    this.loss = config.loss ?? 0;
    const root = new Prng(config.seed);
    this.#network = root.fork("network");
    this.#nodePrng = root.fork("nodes");
    for (let index = 0; index < config.nodes; index++) this.addNode();
  }

  /** A hash of every step so far. */
  get digest(): number {
    return this.#digest >>> 0;
  }

  addNode(): SimNode {
    const index = this.nodes.length;
    const id = `n${String(index).padStart(2, "0")}` as MemberId;
    const address = `10.0.0.${index}:7400`;
    const monoOffsetMs = this.#nodePrng.below(1_000_000);
    const node: SimNode = {
      id,
      address,
      membership: this.#boot({ id, address, index, boots: 0, monoOffsetMs }),
      isUp: true,
      stalledUntilMs: 0,
      inbox: [],
      monoOffsetMs,
      tickSerial: 0,
      boots: 1,
      redials: 0,
      sent: 0,
    };
    this.nodes.push(node);
    this.#byAddress.set(address, node);
    this.#schedule(node);
    return node;
  }

  node(index: number): SimNode {
    const node = this.nodes[index];
    if (node === undefined) throw new Error(`no node ${index}`);
    return node;
  }

  /** Schedules `fn` for the given virtual time. */
  at(atMs: number, fn: () => void): void {
    this.#queue.push({ atMs, serial: this.#serial++, run: fn });
  }

  /** Runs until the given instant. */
  runUntil(atMs: number): void {
    for (let due = this.#queue.peek(); due !== undefined && due.atMs <= atMs; due = this.#queue.peek()) {
      this.#queue.pop();
      this.#spin = due.atMs > this.nowMs ? 0 : this.#spin + 1;
      if (this.#spin > SPIN_MAX) throw new Error(`seed ${this.seed}: spinning at ${this.nowMs}`);
      this.nowMs = Math.max(this.nowMs, due.atMs);
      due.run();
    }
    this.nowMs = atMs;
  }

  runFor(ms: number): void {
    this.runUntil(this.nowMs + ms);
  }

  /**
   * Runs until the condition holds, looking every 10 ms. Returns the ms it took, or `undefined` when `maxMs`
   * was not enough.
   */
  runUntilTrue(condition: () => boolean, maxMs: number): number | undefined {
    const startMs = this.nowMs;
    while (!condition()) {
      if (this.nowMs - startMs >= maxMs) return undefined;
      this.runFor(10);
    }
    return this.nowMs - startMs;
  }

  /** Runs `run` on the node's state machine and carries out the effects. Does nothing if the node is down. */
  call(node: SimNode, run: (membership: Membership, now: Now, out: Effect[]) => void): void {
    if (!node.isUp) return;
    const out: Effect[] = [];
    run(node.membership, this.#clock(node.monoOffsetMs), out);
    this.#carryOut(node, out);
    this.#schedule(node);
  }

  setSelf(node: SimNode, patch: SelfPatch): void {
    this.call(node, (membership, now, out) => membership.setSelf(patch, now, out));
  }

  /**
   * Crashes the node. `linkMs` returns the delay after which another node notices the broken connection. By
   * default that is one network delay if `tellsLinks` is set, and otherwise the others never notice.
   */
  crash(node: SimNode, linkMs = this.#config.tellsLinks ? () => this.#delayMs() : undefined): void {
    node.isUp = false;
    node.inbox.length = 0;
    if (linkMs === undefined) return;
    for (const other of this.nodes) {
      if (other === node || !other.isUp) continue;
      const delayMs = linkMs();
      this.at(this.nowMs + delayMs, () => this.#deliver(other, () => this.#linkDown(other, node.id)));
    }
  }

  /** Restarts a crashed node under the same ID, optionally at a new address. */
  restart(node: SimNode, address = node.address): void {
    const index = this.nodes.indexOf(node);
    this.#byAddress.delete(node.address);
    this.#byAddress.set(address, node);
    node.address = address;
    node.membership = this.#boot({ ...node, index });
    node.boots++;
    node.isUp = true;
    node.stalledUntilMs = 0;
    this.#schedule(node);
  }

  /** Blocks the node's event loop for `ms`. */
  stall(node: SimNode, ms: number): void {
    if (!node.isUp) return;
    node.stalledUntilMs = this.nowMs + ms;
    this.at(node.stalledUntilMs, () => this.#resume(node, ms));
  }

  /** Drops all messages from `from` to `to`, from now on. */
  cutOneWay(from: SimNode, to: SimNode): void {
    this.#cuts.add(`${from.id}>${to.id}`);
  }

  /** Drops all messages between the two groups. */
  cut(left: readonly SimNode[], right: readonly SimNode[]): void {
    for (const a of left) {
      for (const b of right) {
        this.cutOneWay(a, b);
        this.cutOneWay(b, a);
      }
    }
  }

  /** Restores every network link that was cut. */
  heal(): void {
    this.#cuts.clear();
  }

  /** The running nodes. */
  get up(): readonly SimNode[] {
    return this.nodes.filter(({ isUp }) => isUp);
  }

  /** Returns the record of `about` in the member table of `viewer`. */
  record(viewer: SimNode, about: SimNode): MemberRecord | undefined {
    return viewer.membership.get(about.id);
  }

  /** Whether all running nodes consider the member dead. */
  isDeadEverywhere(about: SimNode): boolean {
    return this.up.every((viewer) => this.record(viewer, about)?.liveness === "dead");
  }

  /** Whether all running nodes have the same member table, and consider each other alive. */
  isConverged(): boolean {
    const { up } = this;
    const views = new Set(up.map(({ membership }) => JSON.stringify(membership.records())));
    return (
      views.size === 1 &&
      up.every((viewer) => up.every((about) => this.record(viewer, about)?.liveness === "alive"))
    );
  }

  /** Whether all running nodes see the member in this ring state. */
  isEverywhere(about: SimNode, ringState: RingState): boolean {
    return this.up.every((viewer) => this.record(viewer, about)?.ringState === ringState);
  }

  /** Returns the events of one type that occurred at or after `sinceMs`. */
  eventsOf<T extends NodeEvent["type"]>(
    type: T,
    sinceMs = 0,
  ): (SimEvent & { readonly event: Extract<NodeEvent, { type: T }> })[] {
    return this.events.filter(
      (item): item is SimEvent & { readonly event: Extract<NodeEvent, { type: T }> } =>
        item.event.type === type && item.atMs >= sinceMs,
    );
  }

  #boot(init: {
    readonly id: MemberId;
    readonly address: string;
    readonly index: number;
    readonly boots: number;
    readonly monoOffsetMs: number;
  }): Membership {
    const isFounder = init.index === 0 && init.boots === 0;
    const now = this.#clock(init.monoOffsetMs);
    return new Membership(
      {
        self: {
          id: init.id,
          address: init.address,
          zone: "",
          weight: 1,
          generation: Math.floor(now.wallMs) + init.boots,
        },
        seeds: isFounder ? [] : ["10.0.0.0:7400", "10.0.0.1:7400"],
        startsInRing: isFounder,
        options: { ...MEMBERSHIP_DEFAULTS, ...this.#config.options },
        replicas: 3,
        ringId: () => this.rings.get(init.id) ?? "",
      },
      this.#nodePrng.fork(`${init.id}/${init.boots}`),
      now,
    );
  }

  #clock(monoOffsetMs: number): Now {
    return { monoMs: this.nowMs + monoOffsetMs, wallMs: WALL_START_MS + this.nowMs };
  }

  #schedule(node: SimNode): void {
    const serial = ++node.tickSerial;
    const atMs = Math.max(this.nowMs, node.membership.deadline() - node.monoOffsetMs);
    if (atMs === Number.POSITIVE_INFINITY) return;
    this.at(atMs, () => {
      if (node.tickSerial !== serial || !node.isUp || this.nowMs < node.stalledUntilMs) return;
      this.#mark(`t ${node.id}`);
      this.call(node, (membership, now, out) => membership.tick(now, out));
    });
  }

  /** Ends a stall: delivers the queued messages, reports the stall, and then runs overdue timers. */
  #resume(node: SimNode, ms: number): void {
    if (!node.isUp || this.nowMs < node.stalledUntilMs) return;
    for (const run of node.inbox.splice(0)) run();
    this.call(node, (membership, now, out) => membership.stalled(ms, now, out));
  }

  #deliver(node: SimNode, run: () => void): void {
    if (!node.isUp) return;
    if (this.nowMs < node.stalledUntilMs) node.inbox.push(run);
    else run();
  }

  #linkDown(node: SimNode, member: MemberId): void {
    this.#mark(`l ${node.id} ${member}`);
    this.call(node, (membership, now, out) => membership.link(member, false, now, out));
  }

  #carryOut(node: SimNode, effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === "send" && effect.path === "gossip") {
        this.#send(node, effect.to, effect.address, effect.message as GossipMessage);
      } else if (effect.kind === "event") this.#note(node, effect.event);
      else if (effect.kind === "redial") node.redials++;
      else if (effect.kind === "look") this.#look(node, effect.at);
    }
  }

  /** Simulates a discovery round, which takes one network delay. Crashed or cut-off nodes do not answer. */
  #look(from: SimNode, at: readonly string[]): void {
    const boots = from.boots;
    this.at(this.nowMs + this.#delayMs(), () => {
      const sights = at.map((address): DiscoveryResult => {
        const who = this.#byAddress.get(address);
        if (who === from) return { at: address, met: [], isWhole: true };
        const isCut = this.#cuts.has(`${from.id}>${who?.id}`) || this.#cuts.has(`${who?.id}>${from.id}`);
        if (who?.isUp !== true || isCut) return { at: address, met: [], isWhole: false };
        const { id, generation } = who.membership.self;
        return {
          at: address,
          met: [{ id, address, generation, clusterId: "g" }],
          isWhole: true,
        };
      });
      if (from.boots !== boots) return;
      this.#deliver(from, () =>
        this.call(from, (membership, now, out) => membership.looked(sights, now, out)),
      );
    });
  }

  #note(node: SimNode, event: NodeEvent): void {
    this.#mark(`e ${node.id} ${JSON.stringify(event)}`);
    this.events.push({ atMs: this.nowMs, node: node.id, event });
    if (event.type !== "memberRingState" || this.#config.activates === false) return;
    // In place of the real join procedure, a node that knows other members becomes active 50 ms later.
    this.at(this.nowMs + 50, () => this.#activate(node));
  }

  #activate(node: SimNode): void {
    const { ringState } = node.membership.self;
    const knowsOthers = node.membership.records().length > 1;
    if (knowsOthers && (ringState === "joining" || ringState === "warming")) {
      this.setSelf(node, { ringState: "active" });
    }
  }

  #send(from: SimNode, to: MemberId, address: string, message: GossipMessage): void {
    from.sent++;
    const isLarge =
      this.#config.isQuick === true || (message.kind === "sync" && message.records.length >= LARGE_TABLE);
    const bytes = isLarge
      ? `${message.kind} ${"records" in message ? message.records.length : ""}`
      : JSON.stringify(message);
    const delayMs = this.#delayMs();
    const isLost = this.#network.chance(this.loss);
    if (isLost) return;
    const fromAddress = from.address;
    this.at(this.nowMs + delayMs, () => {
      const target = this.#byAddress.get(address);
      if (target === undefined || !target.isUp || target.id !== to) return;
      if (this.#cuts.has(`${from.id}>${target.id}`)) return;
      this.#deliver(target, () => {
        this.#mark(`m ${from.id} ${target.id} ${bytes}`);
        this.call(target, (membership, now, out) =>
          membership.handle(from.id, fromAddress, isLarge ? message : JSON.parse(bytes), now, out),
        );
      });
    });
  }

  #delayMs(): number {
    const [least, more] = this.#config.delayMs ?? [0.2, 1];
    return least + this.#network.float() * more;
  }

  #mark(text: string): void {
    if (this.#config.isQuick === true) return;
    let digest = this.#digest;
    const line = `${this.nowMs} ${text}`;
    for (let index = 0; index < line.length; index++) {
      digest = Math.imul(digest ^ line.charCodeAt(index), 0x01000193);
    }
    this.#digest = digest;
  }
}

/** Returns a simulated cluster whose nodes are all active and have the same member table. */
export function settledSim(config: SwimSimConfig): SwimSim {
  const sim = new SwimSim({ ...config, loss: 0 });
  const isSettled = () => sim.isConverged() && sim.nodes.every((node) => sim.isEverywhere(node, "active"));
  if (sim.runUntilTrue(isSettled, 30_000) === undefined) {
    throw new Error(`seed ${config.seed}: ${config.nodes} nodes did not settle`);
  }
  sim.loss = config.loss ?? 0;
  return sim;
}
