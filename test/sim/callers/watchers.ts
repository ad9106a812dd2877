// Clients that watch keys (`core/feeds/cluster-subscription.ts`), and writers of those keys. Each key has one
// writer, which makes one call at a time. Invariants:
// 1. Each acknowledged change is reported, or a gap is reported after its call began.
// 2. Between two gaps, the events of a key come in the order of their versions.
// 3. At rest, a key's last event since the last gap says whether the key exists. This covers expiry and
//    eviction.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { ClientCore } from "../../../src/client/core/client-core.ts";
import type { ClientInput as CoreInput } from "../../../src/client/core/contract/state-machine-types.ts";
import {
  ClusterSubscription,
  FOLLOWER_TICK_MS,
  type FollowerPorts,
} from "../../../src/core/feeds/cluster-subscription.ts";
import type { FeedItem, PollReply, Topic } from "../../../src/core/messages/subscriptions.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { bareValue } from "../../../src/core/shared/entry-metadata.ts";
import type { Now } from "../../../src/core/state-machine.ts";
import { describeRecorded, type Recorded } from "../checkers/history.ts";
import { Violation } from "../checkers/violation.ts";
import type { ClientEffect, ClientInput, ClientMachine, Operation } from "../world/client-adapter.ts";
import { ClientProcess } from "../world/client-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

export const WATCHED_PREFIX = "ev-";
/** Registers that are written often, keys with a TTL, and one key that is idle long enough to be evicted. */
const KEYS = ["r0", "r1", "r2", "r3", "r4", "r5", "t0", "t1", "r10"].map((name) => WATCHED_PREFIX + name);
const IDLE_KEY = `${WATCHED_PREFIX}r10`;
const TOPICS: readonly Topic[] = [
  { type: "prefix", name: WATCHED_PREFIX },
  { type: "key", name: KEYS[1]! },
];

export const NOTHING_MISSED = "a watcher misses nothing without a gap";
export const IN_ORDER = "a watcher sees a key's changes in order";
export const MIRRORS = "a watcher's last event tells whether the key exists";
export const NO_NEEDLESS_GAP = "a healthy cluster reports no gap";

const decoder = new TextDecoder();

/** Records each version sent to any replica, so that a change event can be traced to the call behind it. */
export class VersionLog {
  readonly #byKey = new Map<string, Map<number, { readonly text?: string; readonly atMs: number }>>();

  add(entry: Entry, atMs: number): void {
    if (!entry.key.startsWith(WATCHED_PREFIX)) return;
    const versions = this.#byKey.get(entry.key) ?? new Map();
    const text = entry.value && decoder.decode(bareValue(entry).value);
    if (!versions.has(entry.version)) versions.set(entry.version, { text, atMs });
    this.#byKey.set(entry.key, versions);
  }

  /** Whether the event reports this call. */
  reports({ type, key, version }: FeedItem, { operation, callMs, returnMs }: Recorded): boolean {
    const written = this.#byKey.get(key)?.get(version);
    if (written === undefined || key !== operation.key || type !== operation.f) return false;
    if (operation.f === "set") return written.text === operation.value;
    return written.text === undefined && written.atMs >= callMs && written.atMs <= returnMs;
  }
}

/** The events and gaps that one watcher has received. */
class Observations {
  readonly topic: Topic;
  readonly events: FeedItem[] = [];
  /** Each key's last event since the watcher was last told that it may have missed events. */
  readonly last = new Map<string, FeedItem>();
  isOpen = false;
  /** The first event that came out of order. */
  disorder: string | undefined;
  lastGapMs = Number.NEGATIVE_INFINITY;
  readonly #world: World;

  constructor(world: World, topic: Topic) {
    this.#world = world;
    this.topic = topic;
  }

  add(item: FeedItem): void {
    const world = this.#world;
    world.count(`sim: watched ${item.type}`);
    world.trace("watcher", () => `${this.topic.name}: ${item.type} ${item.key} ${item.version}`);
    if (item.type === "gap") {
      this.lastGapMs = world.nowMs;
      this.last.clear();
      return;
    }
    const before = this.last.get(item.key);
    if (before !== undefined && item.version < before.version) {
      this.disorder ??= `${item.key}: ${item.type} ${item.version} after ${before.type} ${before.version}`;
    }
    this.last.set(item.key, item);
    this.events.push(item);
  }
}

/** A client that only watches. */
class WatchingClient implements ClientMachine {
  readonly #core: ClientCore;
  readonly #follower: ClusterSubscription;
  readonly #waiting = new Map<number, (reply: PollReply | undefined) => void>();
  readonly #inputs: CoreInput[] = [];
  #lastNumber = 0;
  #now: Now;
  #tickAtMs: number;

  constructor(core: ClientCore, now: Now, seen: Observations) {
    const { view } = core;
    const ports: FollowerPorts = {
      ring: () => view.ring,
      isHealthy: (member) => view.isHealthy(member),
      nextFeed: () => ++this.#lastNumber,
      ask: ({ member, timeoutMs }, poll, then) => {
        const callId = ++this.#lastNumber;
        const request = { ...poll, target: view.member(member)?.address ?? "" };
        this.#waiting.set(callId, then);
        this.#inputs.push({ kind: "call", callId, request, deadlineMs: this.#now.monoMs + timeoutMs });
        return () => {
          if (this.#waiting.delete(callId)) this.#inputs.push({ kind: "cancel", callIds: [callId] });
        };
      },
    };
    this.#core = core;
    this.#now = now;
    this.#tickAtMs = now.monoMs;
    this.#follower = new ClusterSubscription(seen.topic, ports, {
      opened: () => {
        seen.isOpen = true;
      },
      items: (items) => {
        for (const item of items) seen.add(item);
      },
      refused: (status) => {
        throw new Error(`A node refused a feed: ${status}`);
      },
    });
  }

  deadline(): number {
    return Math.min(this.#core.deadline(), this.#tickAtMs);
  }

  step(input: ClientInput, now: Now): readonly ClientEffect[] {
    if (input.kind === "call" || input.kind === "gets") throw new Error("a watcher makes no calls");
    this.#now = now;
    this.#inputs.push(input);
    if (now.monoMs >= this.#tickAtMs) {
      this.#tickAtMs = now.monoMs + FOLLOWER_TICK_MS;
      this.#follower.tick();
    }
    const effects: ClientEffect[] = [];
    for (let next = this.#inputs.shift(); next !== undefined; next = this.#inputs.shift()) {
      for (const effect of this.#core.step(next, now)) {
        if (effect.kind === "topology") continue;
        if (effect.kind !== "settle") {
          effects.push(effect);
          continue;
        }
        const { callId, result } = effect;
        const then = this.#waiting.get(callId);
        this.#waiting.delete(callId);
        then?.(result instanceof Error ? undefined : (result as PollReply));
      }
    }
    return effects;
  }
}

export class Watchers extends Callers {
  readonly processes: readonly ClientProcess[];
  readonly #seen: readonly Observations[];
  readonly #versions: VersionLog;
  /** Changes that were acknowledged since the last check. */
  #changes: Recorded[] = [];
  #isWriting = false;
  #written = 0;

  /** Starts the watchers, and runs the simulation until their subscriptions are open. */
  constructor(world: World, versions: VersionLog) {
    super(world, "changer", "watched writes");
    this.#versions = versions;
    this.#seen = TOPICS.map((topic) => new Observations(world, topic));
    this.processes = this.#seen.map((seen, index) => startWatcher(world, `watcher${index + 1}`, seen));
    world.await("the feeds to open", () => this.#seen.every(({ isOpen }) => isOpen), 10_000);
    for (const key of KEYS) this.#write(key);
  }

  get writers(): readonly ClientProcess[] {
    return this.clients;
  }

  get lastGapMs(): number {
    return Math.max(...this.#seen.map(({ lastGapMs }) => lastGapMs));
  }

  /** Writes the watched keys while `action` runs, then waits for the last calls. */
  whileWriting(action: () => void): void {
    this.#isWriting = true;
    action();
    this.#isWriting = false;
    this.world.await("the watched writes to settle", () => this.active === 0, 10_000);
  }

  /** @throws {Violation} if events came out of order, or if a change is still unreported after `boundMs` */
  check(boundMs: number): void {
    const { world } = this;
    world.runUntil(() => this.#missed() === undefined && this.#unmirrored() === undefined, boundMs);
    for (const { disorder } of this.#seen)
      if (disorder !== undefined) throw new Violation(IN_ORDER, disorder, world.queue.count);
    const [missed, unmirrored] = [this.#missed(), this.#unmirrored()];
    if (missed !== undefined) throw new Violation(NOTHING_MISSED, missed, world.queue.count);
    if (unmirrored !== undefined) throw new Violation(MIRRORS, unmirrored, world.queue.count);
    this.#changes = [];
    for (const { events } of this.#seen) events.length = 0;
  }

  #missed(): string | undefined {
    for (const { topic, events, lastGapMs } of this.#seen) {
      const missed = this.#changes.find((change) => {
        const { key } = change.operation;
        const isWatched = topic.type === "prefix" || topic.name === key;
        if (!isWatched || lastGapMs >= change.callMs) return false;
        return !events.some((event) => this.#versions.reports(event, change));
      });
      if (missed !== undefined) return `the watcher of ${topic.name} missed ${describeRecorded(missed)}`;
    }
    return undefined;
  }

  #unmirrored(): string | undefined {
    for (const { topic, last } of this.#seen) {
      for (const [key, { type }] of last) {
        const slot = slotOfKey(key);
        const holders = this.world.running.filter(({ store }) => store?.head(slot, key)?.size !== undefined);
        if (holders.length > 0 !== (type === "set"))
          return `the watcher of ${topic.name} last saw ${type} ${key}, which ${holders.length} nodes hold`;
      }
    }
    return undefined;
  }

  #write(key: string): void {
    this.later(key === IDLE_KEY ? 12_000 : 150, () => {
      if (!this.#isWriting) {
        this.#write(key);
        return;
      }
      const { operations } = this.world.history;
      const index = operations.length;
      this.record(this.chance.pick(this.clients)!, this.#operationOn(key), (result) => {
        if (result.ok && result.outcome === true) this.#changes.push(operations[index]!);
        this.#write(key);
      });
    });
  }

  #operationOn(key: string): Operation {
    const isExpiring = key.includes("-t");
    if (!isExpiring && key !== IDLE_KEY && this.chance.chance(0.3))
      return { f: "delete", key, write: "quorum" };
    const ttlMs = isExpiring ? 20 + this.chance.below(200) : 0;
    return { f: "set", key, value: `e${++this.#written}`, write: "quorum", ttlMs, condition: "none" };
  }
}

function startWatcher(world: World, name: string, seen: Observations): ClientProcess {
  const { queue, connections, hashes } = world;
  const seeds = [...world.nodes.values()].map(({ address }) => address);
  return new ClientProcess(name, { queue, connections, trace: world.trace.bind(world) }, ({ now }) => {
    const prng = prngFor(world.seed, `client ${name}`);
    const core = new ClientCore({ seeds, clientId: 1 + prng.uint32() }, { hashes, prng }, now);
    return new WatchingClient(core, now, seen);
  });
}
