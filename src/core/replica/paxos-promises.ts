// Paxos promises: a replica's commitments to store nothing under a key that is older than a given version.
//
// A proposer (`write/paxos-proposer.ts`) asks a majority of replicas to promise the write's version (the
// ballot) and to report their entries. An older write that none of them reported can then never take effect.
// A promise ends when the key holds a version at least as new, usually one round trip later.
//
// Invariants:
// 1. A version that a replica stores is above all its promises for the key, or is the promised version
//    itself.
// 2. A promise is used within `PROMISE_MS` of being requested, or not at all: later messages are refused.
// 3. Promises are not durable. So after a start a replica copies nothing and joins no quorum until all its
//    earlier promises have expired. A ring change needs no such pause: a version promised under one ring is
//    not stored under another, and new replicas copy from members that have the new ring.
// 4. When the table is full, the oldest promise is widened to its whole slot, which only forces other writes
//    of that slot to use higher versions.

import type { Slot } from "../../base/ids.ts";
import { PROMISE_MS } from "../shared/failover-timing.ts";
import { type EntryVersion, isSameVersion } from "../store/entry.ts";

/** The limit on per-key Paxos promises. Above it, the oldest promise is widened to its whole hash slot. */
const PROMISES_MAX = 10_000;

interface Promised extends EntryVersion {
  readonly slot: Slot;
  readonly untilMs: number;
}

/** One replica's Paxos promises. All times are from the monotonic clock. */
export class PaxosPromises {
  /** How many promises were widened to their slot because the table was full. */
  widenedTotal = 0;
  /** Paxos promises by key and, in the next map, by hash slot. Both maps are ordered oldest first. */
  readonly #byKey = new Map<string, Promised>();
  readonly #bySlot = new Map<Slot, { readonly version: number; readonly untilMs: number }>();

  /** The highest version (Paxos ballot) that this replica promised for the key or its slot; 0 for none. */
  of(slot: Slot, key: string): number {
    return Math.max(this.#bySlot.get(slot)?.version ?? 0, this.#byKey.get(key)?.version ?? 0);
  }

  /** The highest version that this replica has promised for any key; 0 for none. Visits every promise. */
  newest(): number {
    const all = [...this.#byKey.values(), ...this.#bySlot.values()];
    return all.reduce((most, { version }) => Math.max(most, version), 0);
  }

  /** The slots in which this replica has promised anything. Visits every promise. */
  slots(): ReadonlySet<Slot> {
    const slots = new Set(this.#bySlot.keys());
    for (const { slot } of this.#byKey.values()) slots.add(slot);
    return slots;
  }

  /** Whether the version may be stored under the key: no promise for a higher version forbids it. */
  mayStore(slot: Slot, key: string, entry: EntryVersion): boolean {
    if (this.#bySlot.size > 0 && entry.version <= (this.#bySlot.get(slot)?.version ?? 0)) return false;
    if (this.#byKey.size === 0) return true;
    const promised = this.#byKey.get(key);
    return promised === undefined || entry.version > promised.version || isSameVersion(entry, promised);
  }

  /** Records a Paxos promise to refuse older versions of the key. `version` must exceed earlier promises. */
  make(slot: Slot, key: string, { version, origin }: EntryVersion, nowMs: number): void {
    this.#byKey.delete(key);
    this.#byKey.set(key, { slot, version, origin, untilMs: nowMs + PROMISE_MS });
    if (this.#byKey.size <= PROMISES_MAX) return;
    const [oldest, promised] = this.#byKey.entries().next().value!; // there is one: it was just added
    this.#byKey.delete(oldest);
    this.widenedTotal++;
    const before = this.#bySlot.get(promised.slot)?.version ?? 0;
    const widened = { version: Math.max(promised.version, before), untilMs: nowMs + PROMISE_MS };
    this.#bySlot.delete(promised.slot);
    this.#bySlot.set(promised.slot, widened);
  }

  /** Drops the key's Paxos promise once the promised version, or a newer one, is stored. */
  stored(key: string, version: number): void {
    if (this.#byKey.size === 0) return;
    const promised = this.#byKey.get(key);
    if (promised !== undefined && promised.version <= version) this.#byKey.delete(key);
  }

  /** Drops the promises that are older than {@link PROMISE_MS}, which no proposer may use any more. */
  review(nowMs: number): void {
    dropUntil(this.#byKey, nowMs);
    dropUntil(this.#bySlot, nowMs);
  }
}

function dropUntil<K>(promises: Map<K, { readonly untilMs: number }>, nowMs: number): void {
  for (const [key, { untilMs }] of promises) {
    if (untilMs > nowMs) return;
    promises.delete(key);
  }
}
