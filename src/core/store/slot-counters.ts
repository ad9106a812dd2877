// Per-slot bookkeeping of the off-heap store: record counts, digest, highest evicted version (floor), highest
// cleared version and generation. A slot with many records is dropped lazily by incrementing its generation.
// That orphans its records, which the sweeper or the reclaimer marks dead later.
//
// Invariant: a generation is not reused before all of its orphans are reclaimed. Generations have 6 bits, so
// a slot can be dropped lazily 63 times between two full scans; after that its records are removed one by
// one.

import { SLOT_COUNT } from "../../base/ids.ts";
import type { SlotDigest } from "../messages/replicas.ts";
import { isForgettingVersion } from "../shared/cleared-entries.ts";
import { addToDigest, entryHash, subtractFromDigest } from "./digest.ts";
import type { EntryVersion } from "./entry.ts";
import { GENERATIONS } from "./record-layout.ts";

/** A slot's fields share one CPU cache line, because a write needs most of them. */
const STRIDE = 8;
const SUM = 0;
const ALL = 1;
const VALUES = 2;
const FLOOR = 3;
const CLEARED = 4;
/** Field offset of an upper bound on the versions of the slot's records. */
const NEWEST = 5;
/** Field offset: how often the hash slot was dropped since the last scan that freed dropped records. */
const RAISED = 6;
/** Field offset: the part of the digest that comes from values. */
const VALUES_SUM = 7;

/** Keeps the counters and version bounds of every slot. Constant cost per update. */
export class SlotCounters {
  readonly #slots = new Float64Array(SLOT_COUNT * STRIDE);
  /** Each hash slot's generation, which rises when the slot is dropped. A small array, for the CPU cache. */
  readonly #generations = new Uint8Array(SLOT_COUNT);
  /** The number of locks in each slot. A slot without any can be cleared lazily. */
  readonly locks = new Uint32Array(SLOT_COUNT);
  /** See `Store.forgottenVersion`. Most nodes never lose a slot, and have no entry. */
  readonly forgotten = new Map<number, number>();
  #valueTotal = 0;
  #total = 0;

  /** The number of values in all slots. */
  get values(): number {
    return this.#valueTotal;
  }

  /** The number of values and tombstones in all slots. */
  get total(): number {
    return this.#total;
  }

  add(slot: number, hash: number, version: EntryVersion, isValue: boolean): void {
    const slots = this.#slots;
    const at = slot * STRIDE;
    const term = entryHash(hash, version);
    slots[at + SUM] = addToDigest(slots[at + SUM]!, term);
    slots[at + ALL]!++;
    this.#total++;
    if (isValue) {
      slots[at + VALUES_SUM] = addToDigest(slots[at + VALUES_SUM]!, term);
      slots[at + VALUES]!++;
      this.#valueTotal++;
    }
    if (version.version > slots[at + NEWEST]!) slots[at + NEWEST] = version.version;
  }

  subtract(slot: number, hash: number, version: EntryVersion, isValue: boolean): void {
    const slots = this.#slots;
    const at = slot * STRIDE;
    const term = entryHash(hash, version);
    slots[at + SUM] = subtractFromDigest(slots[at + SUM]!, term);
    slots[at + ALL]!--;
    this.#total--;
    if (isValue) {
      slots[at + VALUES_SUM] = subtractFromDigest(slots[at + VALUES_SUM]!, term);
      slots[at + VALUES]!--;
      this.#valueTotal--;
    }
  }

  valuesIn(slot: number): number {
    return this.#slots[slot * STRIDE + VALUES]!;
  }

  allIn(slot: number): number {
    return this.#slots[slot * STRIDE + ALL]!;
  }

  digest(slot: number): SlotDigest {
    return { sum: this.#slots[slot * STRIDE + SUM]!, count: this.allIn(slot) };
  }

  /** The digest with each value counted twice. */
  strictDigest(slot: number): SlotDigest {
    const { sum, count } = this.digest(slot);
    return { sum: addToDigest(sum, this.#slots[slot * STRIDE + VALUES_SUM]!), count };
  }

  floor(slot: number): number {
    return this.#slots[slot * STRIDE + FLOOR]!;
  }

  raiseFloor(slot: number, version: number): void {
    if (version > this.floor(slot)) this.#slots[slot * STRIDE + FLOOR] = version;
  }

  cleared(slot: number): number {
    return this.#slots[slot * STRIDE + CLEARED]!;
  }

  /** Records that the slot was cleared up to `version`, so that writes up to that version are rejected. */
  raiseCleared(slot: number, version: number): void {
    this.raiseFloor(slot, version);
    if (version <= this.cleared(slot)) return;
    this.#slots[slot * STRIDE + CLEARED] = version;
    if (isForgettingVersion(version)) this.forgotten.set(slot, version);
  }

  resetFloors(slot: number): void {
    this.#slots[slot * STRIDE + FLOOR] = 0;
    this.#slots[slot * STRIDE + CLEARED] = 0;
    this.forgotten.delete(slot);
  }

  /** An upper bound on the versions of the slot's records. */
  newest(slot: number): number {
    return this.#slots[slot * STRIDE + NEWEST]!;
  }

  /** The hash slot's generation, 0 to 63. A record that carries another generation counts as deleted. */
  generation(slot: number): number {
    return this.#generations[slot]!;
  }

  /** Whether {@link orphan} may be called: false if unfreed records may still carry the next generation. */
  canOrphan(slot: number): boolean {
    return this.#slots[slot * STRIDE + RAISED]! < GENERATIONS - 1;
  }

  /**
   * Drops a hash slot in O(1) by raising its generation. Each record carries the generation in which it was
   * written, and records of earlier generations count as deleted.
   */
  orphan(slot: number): void {
    const slots = this.#slots;
    const at = slot * STRIDE;
    this.#total -= slots[at + ALL]!;
    this.#valueTotal -= slots[at + VALUES]!;
    slots[at + SUM] = 0;
    slots[at + VALUES_SUM] = 0;
    slots[at + ALL] = 0;
    slots[at + VALUES] = 0;
    slots[at + NEWEST] = 0;
    this.locks[slot] = 0;
    this.#generations[slot] = (this.generation(slot) + 1) % GENERATIONS;
    slots[at + RAISED]!++;
  }

  /** Records that all records of dropped slots are freed, so their generation numbers can be reused. */
  orphansReclaimed(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#slots[slot * STRIDE + RAISED] = 0;
  }
}
