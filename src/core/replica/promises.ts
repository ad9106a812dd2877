// What a replica has promised: to store nothing under a key that is older than a certain version.
//
// A node that decides a change has a majority promise the version that the change will get, before it looks
// at what they hold (`proposer.ts`). So whatever they did not tell it of can never come up behind its back. A
// promise is over when something at least as new is held under the key; mostly that is a round trip later.
//
// Invariants:
// 1. What a replica stores under a key is above all that it promised for it, or it is just the version that
//    was promised.
// 2. A promise is used within `PROMISE_MS` of the moment at which it was asked for, or not at all: what
//    arrives later is refused as late.
// 3. A replica forgets its promises with its memory. So after a start it copies nothing, and counts for
//    nothing, until all that it may have promised before is over. A change of the ring needs no such pause:
//    what was promised under one ring is not stored under another, and newcomers copy from those who have
//    the new one.
// 4. Past the bound the oldest promise becomes one for its whole slot. That costs a higher version, and
//    nothing else.

import type { Slot } from "../../base/ids.ts";
import { type EntryVersion, isSameVersion } from "../store/entry.ts";

/**
 * Milliseconds for which a promise may be used. An agreement and the storing of its outcome take two round
 * trips; a restarted node waits for as long before it copies.
 */
export const PROMISE_MS = 1_000;

/** Promises kept by key. Each is a change under way, or one whose node died before it was stored. */
const PROMISES_MAX = 10_000;

interface Promised extends EntryVersion {
  readonly slot: Slot;
  readonly untilMs: number;
}

/** Instants are of the monotonic clock. */
export class Promises {
  /** Insertion order is age order, in both. */
  readonly #byKey = new Map<string, Promised>();
  readonly #bySlot = new Map<Slot, { readonly version: number; readonly untilMs: number }>();

  /**
   * Nothing of this or an older version is stored under the key, but for what {@link mayStore} says; 0 for no
   * promise.
   */
  of(slot: Slot, key: string): number {
    return Math.max(this.#bySlot.get(slot)?.version ?? 0, this.#byKey.get(key)?.version ?? 0);
  }

  /** Whether the version may be stored under the key (invariant 1). */
  mayStore(slot: Slot, key: string, entry: EntryVersion): boolean {
    if (this.#bySlot.size > 0 && entry.version <= (this.#bySlot.get(slot)?.version ?? 0)) return false;
    if (this.#byKey.size === 0) return true;
    const promised = this.#byKey.get(key);
    return promised === undefined || entry.version > promised.version || isSameVersion(entry, promised);
  }

  /** Promises the version. It must be above all that was promised for the key. */
  make(slot: Slot, key: string, { version, origin }: EntryVersion, nowMs: number): void {
    this.#byKey.delete(key);
    this.#byKey.set(key, { slot, version, origin, untilMs: nowMs + PROMISE_MS });
    if (this.#byKey.size <= PROMISES_MAX) return;
    const [oldest, promised] = this.#byKey.entries().next().value!; // there is one: it was just added
    this.#byKey.delete(oldest);
    this.#makeForSlot(promised.slot, promised.version, nowMs);
  }

  /** Promises the version for every key of the slot. */
  #makeForSlot(slot: Slot, version: number, nowMs: number): void {
    const before = this.#bySlot.get(slot)?.version ?? 0;
    this.#bySlot.delete(slot);
    this.#bySlot.set(slot, { version: Math.max(version, before), untilMs: nowMs + PROMISE_MS });
  }

  /** The version is held under the key now: a promise up to it is over. */
  stored(key: string, version: number): void {
    if (this.#byKey.size === 0) return;
    const promised = this.#byKey.get(key);
    if (promised !== undefined && promised.version <= version) this.#byKey.delete(key);
  }

  /** Forgets what has lasted long enough (invariant 2). */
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
