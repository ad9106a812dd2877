// Keeps stores full and keys expiring, the normal state of a cache, in half of the seeds of every scenario.
// Filler keys share hash slots with the checked keys, so entries are constantly evicted from those slots.
//
// Some hot keys are written once and then only read. Invariant: while the cluster is healthy, no replica
// evicts a key that is in use on another replica.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { ReadMode } from "../../../src/core/messages/values.ts";
import { Violation } from "../checkers/violation.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

const STORE_BYTES = 256 * 1024;
/** The size of a filler value. Fillers replace a store's contents about every five seconds. */
const FILLER_BYTES = 3_000;
/** Where only entries with a TTL are evicted, fillers get one that outlasts the run. */
const FILLER_TTL_MS = 86_400_000;
const FILLER_PAUSE_MS_MAX = 80;
/** After this time, fillers are written at a tenth of the rate, so that long scenarios stay cheap to run. */
const FAST_MS = 60_000;
/** The number of filler keys written at the start: enough to fill the stores of five nodes. */
const FIRST_FILLERS = 140;
/** Expiring keys are long, so that a few tombstones exceed the memory reserved for tombstones. */
const EXPIRING_KEY_BYTES = 400;
const HOT_READS: readonly ReadMode[] = ["one", "one", "quorum"];
const HOT_PAUSE_MS_MAX = 500;
/** The time after a fault until all replicas know again which keys are being read. */
const RECOVERY_MS = 3_000;

export function drawsFullStores(seed: number): boolean {
  return seed % 2 === 0;
}

/** Returns a node's memory limits. In a third of the seeds, some nodes have far more and evict much later. */
export function fullStoreOf(
  seed: number,
  host: string,
): { readonly bytesMax: number; readonly tombstoneShare: number } {
  const isLarge = seed % 3 === 0 && prngFor(seed, `memory of ${host}`).chance(0.4);
  const tombstoneShare = prngFor(seed, "full stores").pick([0.05, 0.01])!;
  return { bytesMax: STORE_BYTES * (isLarge ? 32 : 1), tombstoneShare };
}

/** Whether the key only serves to fill the stores. Such keys are not recorded in the history. */
export function isFiller(key: string): boolean {
  return key.includes("}fill:");
}

/**
 * Whether the key is pinned (exempt from eviction) when stores are full. This applies to counters, accounts,
 * keys that a scenario must find again, and the odd-numbered ones among the other checked keys.
 */
export function isPinnedWhenFull(key: string): boolean {
  if (isFiller(key) || key.startsWith("hot-")) return false;
  return key.startsWith("keep-") || !/-[rta]\d*[02468]$/.test(key);
}

/** Whether a joining node holds the key only for an earlier plan. No replica follows such an eviction. */
function isAbandonedPreCopy({ view }: NodeProcess, key: string): boolean {
  if (view?.ring === undefined) return false;
  const isOutside = !view.ring.has(view.self) && view.previousRing?.has(view.self) !== true;
  return isOutside && !view.newcomers(slotOfKey(key)).includes(view.self);
}

export class FullLoad extends Callers {
  /** The share of filler keys that are read once. A read moves a key to the main eviction queue. */
  readonly #readShare: number;
  /** For each hot key: since when every read has been a hit, and when the last read began. */
  readonly #inUse = new Map<string, { readonly sinceMs: number; readonly lastMs: number }>();
  readonly #client: ClientProcess;
  #written = 0;

  constructor(world: World) {
    super(world, `filler${world.clients.size}-`, `full load ${world.clients.size}`, 1);
    this.#client = this.clients[0]!;
    this.#readShare = this.chance.pick([0, 0.9])!;
    for (let count = 0; count < FIRST_FILLERS; count++) this.later(300, () => this.#writeFiller());
    this.#fill();
    for (const [index, read] of HOT_READS.entries())
      this.later(1_000, () => this.#writeHot(`hot-r${index}`, read));
  }

  /** @throws {Violation} when the node has evicted a hot key of a healthy cluster */
  evicted(node: NodeProcess, key: string): void {
    const { world } = this;
    const use = this.#inUse.get(key);
    if (use === undefined || world.nowMs - use.lastMs > 2 * HOT_PAUSE_MS_MAX) return;
    if (isAbandonedPreCopy(node, key)) return;
    const troubles = [...world.nodes.values()].flatMap(({ lastFaultMs, startedAtMs }) => [
      lastFaultMs,
      startedAtMs,
    ]);
    const sinceMs = Math.max(use.sinceMs, world.lastTroubleMs, ...troubles, ...world.lastCutMs.values());
    const isNetworkBad =
      world.network.profile.lossChance > 0 ||
      world.running.some(({ host }) => world.network.isDisturbed(host));
    if (!isNetworkBad && world.nowMs - sinceMs > RECOVERY_MS && !this.#copiesFromLargerNodes(node))
      throw new Violation("a key in use is not evicted", `${node.id} evicts ${key}`, world.queue.count);
  }

  /** Such a copy can replace the node's whole contents between two reads of a hot key (docs/loading.md). */
  #copiesFromLargerNodes({ status }: NodeProcess): boolean {
    if (status === undefined || status.change.slotsDone === status.change.slotsTotal) return false;
    return this.world.statuses.some(({ store }) => store.bytes > 2 * status.store.bytesMax);
  }

  #fill(): void {
    this.later(FILLER_PAUSE_MS_MAX * (this.world.nowMs < FAST_MS ? 1 : 10), () => {
      this.#writeFiller();
      const key = this.#fillerKey().padEnd(EXPIRING_KEY_BYTES, "k");
      this.call(this.#client, { ...SET, key, value: "1", ttlMs: 50 + this.chance.below(300) }, () => {});
      this.#fill();
    });
  }

  #writeFiller(): void {
    const key = this.#fillerKey();
    const isRead = this.chance.chance(this.#readShare);
    const ttlMs = this.world.eviction === "volatile" ? FILLER_TTL_MS : 0;
    this.call(this.#client, { ...SET, key, value: "x".repeat(FILLER_BYTES), ttlMs }, () => {
      if (isRead) this.later(20, () => this.call(this.#client, { f: "get", key, read: "one" }, () => {}));
    });
  }

  /** Returns a new filler key. Most share a hash slot with a checked key or with a lock. */
  #fillerKey(): string {
    const number = ++this.world.fillersWritten;
    const used = this.chance.pick(this.world.history.operations)?.operation.key || "w";
    const neighbour = this.chance.pick([used, used, used, `lock:x${number % 2}`, String(number)])!;
    const tag = /\{([^}]+)\}/.exec(neighbour)?.[1] ?? neighbour;
    return `{${tag}}fill:${number}:`;
  }

  #writeHot(key: string, read: ReadMode): void {
    const operation = { ...SET, key, value: `${this.#client.host}${++this.#written}` };
    this.#inUse.delete(key);
    this.record(this.#client, operation, () => this.#readHot(key, read));
  }

  #readHot(key: string, read: ReadMode): void {
    this.later(HOT_PAUSE_MS_MAX, () => {
      const lastMs = this.world.nowMs;
      this.record(this.#client, { f: "get", key, read }, (result) => {
        if (!result.ok || result.value === undefined) {
          this.later(HOT_PAUSE_MS_MAX, () => this.#writeHot(key, read));
          return;
        }
        const before = this.#inUse.get(key);
        const isSteady = before !== undefined && lastMs - before.lastMs <= 2 * HOT_PAUSE_MS_MAX;
        this.#inUse.set(key, { sinceMs: isSteady ? before.sinceMs : lastMs, lastMs });
        this.#readHot(key, read);
      });
    });
  }
}

const SET = { f: "set", write: "quorum", ttlMs: 0, condition: "none" } as const;
