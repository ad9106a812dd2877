// Keeps stores full and keys expiring, the normal state of a cache, in half of the seeds of every scenario.
// Filler keys share slots with the checked keys, so the floors of those slots keep rising.
//
// Some hot keys are written once and then only read. Invariant: while the cluster is healthy, no replica
// evicts a key that is in use on another replica.

import type { ReadMode } from "../../src/core/messages/values.ts";
import { Callers } from "./callers.ts";
import type { ClientProcess } from "./client-process.ts";
import type { NodeProcess } from "./node-process.ts";
import { prngFor } from "./randomness.ts";
import { Violation } from "./violation.ts";
import type { World } from "./world.ts";

const STORE_BYTES = 256 * 1024;
/** A store's memory is written once in some five seconds. */
const FILLER_BYTES = 3_000;
const FILLER_PAUSE_MS_MAX = 80;
/** Scenarios that wait for minutes go on at a tenth of that pace, or a seed would take minutes too. */
const FAST_MS = 60_000;
/** Written at the start: enough to fill the stores of five nodes. */
const FIRST_FILLERS = 140;
/** Long keys, so that few tombstones overflow their share. */
const EXPIRING_KEY_BYTES = 400;
const HOT_READS: readonly ReadMode[] = ["one", "one", "quorum"];
const HOT_PAUSE_MS_MAX = 500;
/** After trouble, until all replicas have heard of the uses again. */
const RECOVERY_MS = 3_000;

export function drawsFullStores(seed: number): boolean {
  return seed % 2 === 0;
}

/** In a third of the seeds some nodes have far more memory: their queues do not turn when the others' do. */
export function fullStoreOf(
  seed: number,
  host: string,
): { readonly bytesMax: number; readonly tombstoneShare: number } {
  const isLarge = seed % 3 === 0 && prngFor(seed, `memory of ${host}`).chance(0.4);
  const tombstoneShare = prngFor(seed, "full stores").pick([0.05, 0.01])!;
  return { bytesMax: STORE_BYTES * (isLarge ? 32 : 1), tombstoneShare };
}

/** They are in no history. */
export function isFiller(key: string): boolean {
  return key.includes("}fill:");
}

/**
 * Counters, accounts and keys that a scenario must find again are pinned, as an application would pin them.
 * So are the odd-numbered ones of the other keys.
 */
export function isPinnedWhenFull(key: string): boolean {
  if (isFiller(key) || key.startsWith("hot-")) return false;
  return key.startsWith("keep-") || !/-[rta]\d*[02468]$/.test(key);
}

export class FullLoad extends Callers {
  /** Share of the fillers that are read once, which takes them to the main queue and makes that turn. */
  readonly #readShare: number;
  /** By hot key: since when every read has found it, and when the last one began. */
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
    // Replicas evict independently until the last node is upgraded (docs/eviction.md).
    if (world.isMixed) return;
    const use = this.#inUse.get(key);
    if (use === undefined || world.nowMs - use.lastMs > 2 * HOT_PAUSE_MS_MAX) return;
    const troubles = [...world.nodes.values()].flatMap(({ lastFaultMs, startedAtMs }) => [
      lastFaultMs,
      startedAtMs,
    ]);
    const sinceMs = Math.max(use.sinceMs, world.lastTroubleMs, ...troubles, ...world.lastCutMs.values());
    const isNetworkBad =
      world.network.profile.lossChance > 0 ||
      world.running.some(({ host }) => world.network.isDisturbed(host));
    if (!isNetworkBad && world.nowMs - sinceMs > RECOVERY_MS)
      throw new Violation("a key in use is not evicted", `${node.id} evicts ${key}`, world.queue.count);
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
    this.call(this.#client, { ...SET, key, value: "x".repeat(FILLER_BYTES) }, () => {
      if (isRead) this.later(20, () => this.call(this.#client, { f: "get", key, read: "one" }, () => {}));
    });
  }

  /** In the slot of a key that callers have used, of a lock, or in any. */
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
