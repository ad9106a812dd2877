// The simulated cluster in which races run one after another, each on new keys of the same slots. Its nodes
// are named by their role for the first key: the replicas r1, r2, ..., the node `out` without a copy, and
// `new`.

import { type Hashes, slotOfKey } from "../../../src/base/hashing/hash.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../../../src/base/ids.ts";
import type { Cache } from "../../../src/client/cache.ts";
import { stampOf } from "../../../src/core/cluster/hybrid-clock.ts";
import { NO_CLIENT } from "../../../src/core/messages/special-values.ts";
import type { WriteMode } from "../../../src/core/messages/values.ts";
import { Ring } from "../../../src/core/ring/ring.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { SimulatedApplication } from "../virtual/application.ts";
import { type Carry, SimulatedRedisPort } from "../virtual/redis-port.ts";
import { advance, complete, seedRandomness } from "../virtual/runtime.ts";
import { EPOCH_MS } from "../world/clock.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { prngFor } from "../world/randomness.ts";
import { WIRE_CODEC } from "../world/subjects.ts";
import { World, type WorldOptions } from "../world/world.ts";
import { Deliveries, type Interruption } from "./deliveries.ts";

const DELAY_MS = 0.05;
/** The time between two deliveries of a race. */
const STEP_MS = 0.1;
const SHORT_STEP_MS = 0.01;
/** Long enough for a fresh client to connect, and for the cluster's first handover to end. */
const START_MS = 6_000;
/** Between the clocks of two consecutive nodes. */
const SKEW_MS = 2;
const WAIT_MS_MAX = 60_000;
const NEWCOMER = "n9";

/** Beyond the skew that nodes allow. */
const WRONG_MS = 2_000;
const FUTURE_MS = 600_000;

/** A node's clock is wrong; or one was, and wrote the first key, or a key that has since been cleared. */
export const CLOCK_FAULTS = [
  "r1 fast",
  "r1 slow",
  "out fast",
  "out slow",
  "future entry",
  "future clear",
] as const;

export interface Setting {
  readonly write: WriteMode;
  readonly replicas: number;
  /**
   * The node with the fastest clock, which draws the highest versions: the first replica or the last node.
   * With `none`, the clocks are equal, and most of a race takes place within one millisecond.
   */
  readonly ahead: "r1" | "out" | "none";
  readonly clock?: (typeof CLOCK_FAULTS)[number] | undefined;
  /** Decides the keys' slots. */
  readonly seed: number;
}

/** Where a call enters. At `r1`, an SDK client reaches all nodes; elsewhere only that node. */
export const ENTRANCES = ["r1", "replica", "out"] as const;
export type Entrance = (typeof ENTRANCES)[number];

/** The node at an entrance of the caller with this index. */
export function roleOf(at: Entrance, caller: number, replicas: number): string {
  return at === "replica" ? `r${caller === 1 ? replicas : Math.min(2, replicas)}` : at;
}

export const EVENTS = ["crash r1", "crash r2", "join", "leave"] as const;
export type RaceEvent = (typeof EVENTS)[number];

/** An application with a client and a Redis connection for each entrance. */
export interface Caller {
  readonly process: SimulatedApplication;
  readonly caches: Readonly<Record<Entrance, Cache>>;
  readonly connections: Readonly<Record<Entrance, RawRedis>>;
}

export interface ClusterOptions extends Pick<WorldOptions, "createNode" | "trace" | "codecEvery"> {
  readonly hashes: Hashes;
}

export class RaceCluster {
  readonly world: World;
  readonly callers: readonly [Caller, Caller, Caller];
  readonly #ports = new Map<string, SimulatedRedisPort>();
  readonly #roles = new Map<string, string>([[NEWCOMER, "new"]]);
  readonly #slot: Slot;
  readonly #hasEqualClocks: boolean;
  #deliveries: Deliveries | undefined;
  #prefixCount = 0;

  static async start(setting: Setting, options: ClusterOptions): Promise<RaceCluster> {
    const cluster = new RaceCluster(setting, options);
    const [role, error] = setting.clock?.split(" ") ?? [];
    if (error === "fast" || error === "slow")
      cluster.node(role!).loop.clock.jump(error === "fast" ? WRONG_MS : -WRONG_MS);
    await cluster.wait(START_MS);
    if (setting.clock === "future clear") await cluster.#clearFutureEntry();
    return cluster;
  }

  async #clearFutureEntry(): Promise<void> {
    const [caller] = this.callers;
    const key = `${this.nextPrefix()}b`;
    await this.perform(caller, () => caller.caches.r1.set(key, 1, { write: "all" }));
    postdate(this.world, key);
    await this.perform(caller, () => caller.caches.r1.clear());
    await this.wait(START_MS);
  }

  private constructor({ write, replicas, ahead, seed }: Setting, options: ClusterOptions) {
    seedRandomness(prngFor(seed, "races"));
    const network = { delayMs: DELAY_MS, tailChance: 0 };
    const node = { replicas, defaultWrite: write };
    const codec = { ...WIRE_CODEC, dropsFields: true };
    const world = new World({
      ...options,
      seed,
      network,
      node,
      codec,
      isFull: false,
      hasDefaultReaders: false,
    });
    this.world = world;
    this.#hasEqualClocks = ahead === "none";
    world.bootCluster(Math.max(3, replicas + 1));
    world.connections.maybeHold = (frame) => this.#deliveries?.maybeHold(frame) ?? false;
    for (const each of world.running) this.#ports.set(each.id, new SimulatedRedisPort(each, world));
    const ring = world.running[0]!.view!.ring!;
    this.#slot = slotGainedInJoin(ring, world);
    const list: readonly string[] = ring.preferenceList(this.#slot);
    const others = world.running.filter(({ id }) => !list.includes(id));
    for (const [index, id] of list.entries()) this.#roles.set(id, `r${index + 1}`);
    for (const [index, { id }] of others.entries()) this.#roles.set(id, `out${index || ""}`);
    const ids = [...list, ...others.map(({ id }) => id)];
    for (const [rank, id] of (ahead === "r1" ? ids.reverse() : ids).entries()) {
      const { clock, now } = world.node(id).loop;
      clock.jump(EPOCH_MS + Math.floor(world.nowMs) + (ahead === "none" ? 0 : rank * SKEW_MS) - now.wallMs);
    }
    const callerAt = (index: number) => this.#caller("ABC"[index]!, roleOf("replica", index, replicas));
    this.callers = [callerAt(0), callerAt(1), callerAt(2)];
  }

  #caller(name: string, replica: string): Caller {
    const process = new SimulatedApplication(name, this.world);
    const byEntrance = <T>(open: (node: NodeProcess, entrance: Entrance) => T) => ({
      r1: open(this.node("r1"), "r1"),
      replica: open(this.node(replica), "replica"),
      out: open(this.node("out"), "out"),
    });
    const caches = byEntrance(({ address }, at) => process.connect(at === "r1" ? undefined : address));
    return { process, caches, connections: byEntrance((node) => this.connect(process, node)) };
  }

  /** Opens a further Redis connection. */
  connect(process: SimulatedApplication, { id }: NodeProcess): RawRedis {
    const ways = { requests: this.#carry(process.id, id), replies: this.#carry(id, process.id) };
    return new RawRedis(this.#ports.get(id)!.connect(process, ways));
  }

  #carry(source: string, target: string): Carry {
    return (chunk, deliver) => {
      const label = /[-+:]?[A-Za-z]+|:\d+/.exec(chunk.toString("latin1"))?.[0] ?? "reply";
      if (this.#deliveries?.hold({ source, target, deliver }, label) !== true)
        this.world.queue.after(DELAY_MS, deliver);
    };
  }

  node(role: string): NodeProcess {
    return this.world.node([...this.#roles].find(([, each]) => each === role)![0]);
  }

  /** Returns a prefix that is unused, and puts the key `<prefix>a` in the cluster's slot. */
  nextPrefix(): string {
    for (;;) {
      const prefix = `${String(this.#prefixCount++).padStart(9, "0")}:`;
      if (slotOfKey(`${prefix}a`) === this.#slot) return prefix;
    }
  }

  wait(ms: number): Promise<void> {
    return advance(this.world.queue, ms);
  }

  /** Runs a caller's work to its end, on the calm network. */
  perform<T>({ process }: Caller, work: () => Promise<T>): Promise<T> {
    return complete(process, work);
  }

  /**
   * Holds all frames from now on. A ring change is first run until one node adopts the new ring; the others
   * hear of it at the step.
   */
  async hold(event?: { readonly kind: RaceEvent; readonly step: number }): Promise<Deliveries> {
    if (this.#hasEqualClocks) await this.wait(1.5 - (this.world.nowMs % 1));
    const stepMs = this.#hasEqualClocks ? SHORT_STEP_MS : STEP_MS;
    const begin = (interruption?: Interruption) =>
      new Deliveries(this.world.queue, (host) => this.#roles.get(host) ?? host, { interruption, stepMs });
    if (event === undefined) this.#deliveries = begin();
    else if (event.kind.startsWith("crash"))
      this.#deliveries = begin({ step: event.step, happen: () => this.#crash(event.kind.slice(-2)) });
    else {
      this.world.onEvent = ({ id }, { type }) => {
        if (type === "ringChanged" && id !== NEWCOMER)
          this.#deliveries ??= begin({ step: event.step, muted: this.#roles.get(id), happen: () => {} });
      };
      if (event.kind === "join") this.world.startNode(NEWCOMER);
      else this.#leave("r1");
      await advance(this.world.queue, WAIT_MS_MAX, () => this.#deliveries !== undefined);
      this.world.onEvent = () => {};
    }
    return this.#deliveries!;
  }

  release(): void {
    this.#deliveries = undefined;
  }

  pause(role: string, ms: number): void {
    this.world.pause(this.node(role).id, ms);
  }

  #leave(role: string): void {
    const node = this.node(role);
    const closePortAtExit = () => {
      if (node.isRunning) this.world.queue.after(100, closePortAtExit);
      else this.#ports.get(node.id)!.resetConnections();
    };
    node.leave();
    closePortAtExit();
  }

  #crash(role: string): void {
    const { id } = this.node(role);
    this.world.crash(id);
    this.#ports.get(id)!.resetConnections();
  }
}

/** Gives the key's entry the version of a clock that is far ahead. */
export function postdate(world: World, key: string): void {
  const [slot, version] = [slotOfKey(key), stampOf(EPOCH_MS + world.nowMs + FUTURE_MS)];
  for (const { store, loop } of world.running) {
    const entry = store!.peek(slot, key);
    if (entry !== undefined)
      store!.merge(
        slot,
        { ...entry, value: entry.value?.slice(), version, opClient: NO_CLIENT },
        loop.now.wallMs,
      );
  }
}

/** A slot of which a joining node becomes a replica: the first one for an odd seed. */
function slotGainedInJoin(ring: Ring, { seed, hashes }: World): Slot {
  const id = NEWCOMER as MemberId;
  const next = Ring.build([...ring.members, { ...ring.members[0]!, id }], ring.parameters, hashes);
  const isWanted = (slot: Slot) =>
    next.isReplica(slot, id) && (ring.copies === 1 || (next.ownerOf(slot) === id) === (seed % 2 === 1));
  const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot).filter(isWanted);
  return prngFor(seed, "slot").pick(slots)!;
}
