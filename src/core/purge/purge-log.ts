// The versions that this node purged most recently (evicted values and dropped tombstones), and which peers
// have confirmed each. A peer confirms that it holds nothing older under the key.
//
// Invariant: for every version that was purged here and every peer of its slot, one of these holds:
// 1. The peer has confirmed it.
// 2. The log still has it, by slot and hash.
// 3. The peer's *unconfirmed floor* of the slot is at or above it.
//
// So when a peer holds a version of a key that this node lacks, and neither 2 nor 3 covers that version, this
// node has missed the write: the peer's copy is not stale. The store's floor cannot tell that, because it
// rises with every purge of any key of the slot.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { compareVersions, type EntryVersion } from "../store/entry.ts";
import type { HashedVersion } from "../store/store.ts";

/**
 * Versions in the log, 3 MB. Past it the oldest is dropped, and raises the unconfirmed floors of the peers
 * that have not confirmed it. At 10,000 evictions a second that is a peer that was away for six seconds.
 */
const PURGES_MAX = 65_536;

/** A ring buffer. Versions are numbered in the order of their purge, from 1. */
export class PurgeLog {
  // The system provides the memory of these as it is written to.
  readonly #slots = new Uint16Array(PURGES_MAX);
  readonly #hashes = new Int32Array(PURGES_MAX);
  readonly #versions = new Float64Array(PURGES_MAX);
  readonly #origins = new Uint32Array(PURGES_MAX);
  readonly #peers: (readonly MemberId[])[] = [];
  /** A bit for each of the peers that has not confirmed. */
  readonly #waiting = new Uint16Array(PURGES_MAX);
  readonly #confirmedMs = new Float64Array(PURGES_MAX);
  /** The versions of a slot are chained from the newest to the oldest, by their numbers. */
  readonly #previous = new Float64Array(PURGES_MAX);
  readonly #lastOfSlot = new Float64Array(SLOT_COUNT);
  readonly #unconfirmedFloors = new Map<MemberId, Map<Slot, number>>();
  /** The slots whose unconfirmed floor has risen since {@link takeOverflowed}. */
  #overflowed = new Map<MemberId, Set<Slot>>();
  #end = 1;
  /** The number of the oldest version in the log. */
  #start = 1;
  #droppedConfirmedMs = Number.NEGATIVE_INFINITY;

  /** The number that the next version gets. */
  get end(): number {
    return this.#end;
  }

  /** @param peers At most 16 */
  add({ slot, hash, version, origin }: HashedVersion, peers: readonly MemberId[]): void {
    const at = (this.#end - 1) % PURGES_MAX;
    if (this.#end > PURGES_MAX) this.#drop(at);
    this.#slots[at] = slot;
    this.#hashes[at] = hash;
    this.#versions[at] = version;
    this.#origins[at] = origin;
    this.#peers[at] = peers;
    this.#waiting[at] = (1 << peers.length) - 1;
    this.#confirmedMs[at] = Number.NEGATIVE_INFINITY;
    this.#previous[at] = this.#lastOfSlot[slot]!;
    this.#lastOfSlot[slot] = this.#end++;
  }

  #drop(at: number): void {
    this.#start++;
    this.#droppedConfirmedMs = Math.max(this.#droppedConfirmedMs, this.#confirmedMs[at]!);
    if (this.#waiting[at] === 0) return;
    const slot = this.#slots[at] as Slot;
    for (const [index, peer] of this.#peers[at]!.entries()) {
      if ((this.#waiting[at]! & (1 << index)) === 0) continue;
      const floors = this.#unconfirmedFloors.get(peer) ?? new Map<Slot, number>();
      floors.set(slot, Math.max(floors.get(slot) ?? 0, this.#versions[at]!));
      this.#unconfirmedFloors.set(peer, floors);
      this.#overflowed.set(peer, (this.#overflowed.get(peer) ?? new Set<Slot>()).add(slot));
    }
  }

  /** The numbers, from `from` on, of at most `countMax` versions that the peer has not confirmed. */
  unconfirmed(
    peer: MemberId,
    { from, countMax }: { readonly from: number; readonly countMax: number },
  ): number[] {
    const numbers: number[] = [];
    for (
      let number = Math.max(from, this.#start);
      number < this.#end && numbers.length < countMax;
      number++
    ) {
      const at = (number - 1) % PURGES_MAX;
      if (this.#waiting[at] !== 0 && (this.#waiting[at]! & this.#bitOf(peer, at)) !== 0) numbers.push(number);
    }
    return numbers;
  }

  /** The version with that number, which must still be in the log. */
  at(number: number): HashedVersion {
    const at = (number - 1) % PURGES_MAX;
    const slot = this.#slots[at] as Slot;
    return { slot, hash: this.#hashes[at]!, version: this.#versions[at]!, origin: this.#origins[at]! };
  }

  /** Does nothing for a version that the log has dropped. */
  confirm(peer: MemberId, number: number, nowMs: number): void {
    if (number < this.#start) return;
    const at = (number - 1) % PURGES_MAX;
    this.#waiting[at]! &= ~this.#bitOf(peer, at);
    this.#confirmedMs[at] = nowMs;
  }

  /** The newest version in the log under the hash. Cost: the slot's versions in the log. */
  newestOf(slot: Slot, hash: number): EntryVersion | undefined {
    const start = this.#start;
    let newest: EntryVersion | undefined;
    for (let number = this.#lastOfSlot[slot]!; number >= start; ) {
      const at = (number - 1) % PURGES_MAX;
      const purged = this.#hashes[at] === hash ? this.at(number) : undefined;
      if (purged !== undefined && (newest === undefined || compareVersions(purged, newest) > 0))
        newest = purged;
      number = this.#previous[at]!;
    }
    return newest;
  }

  /** By peer: the slots of which it has lost notices since the last call. */
  takeOverflowed(): ReadonlyMap<MemberId, ReadonlySet<Slot>> {
    const overflowed = this.#overflowed;
    this.#overflowed = new Map();
    return overflowed;
  }

  /** The peer may hold stale values of the slot up to this version; 0 for none. */
  unconfirmedFloor(peer: MemberId, slot: Slot): number {
    return this.#unconfirmedFloors.get(peer)?.get(slot) ?? 0;
  }

  /**
   * Whether the log still has every version that was confirmed since then. If not, what a peer held at that
   * moment may be stale although the peer has confirmed everything by now.
   */
  covers(sinceMs: number): boolean {
    return sinceMs > this.#droppedConfirmedMs;
  }

  /** Forgets the floors of the peers that are gone for good: they come back empty, if at all. */
  retainPeers(isPeer: (member: MemberId) => boolean): void {
    for (const member of this.#unconfirmedFloors.keys())
      if (!isPeer(member)) this.#unconfirmedFloors.delete(member);
  }

  #bitOf(peer: MemberId, at: number): number {
    const index = this.#peers[at]!.indexOf(peer);
    return index < 0 ? 0 : 1 << index;
  }
}
