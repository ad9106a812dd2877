// A log of the versions that this node purged most recently, that is, evicted values and dropped tombstones.
// It also tracks which peers have confirmed each purge, meaning that they hold no older version of the key.
//
// Invariant: for every purged version and every other replica of its hash slot, one of these holds:
// 1. The replica has confirmed the purge.
// 2. The log still lists the purge.
// 3. The version is at most `unconfirmedFloor`, an upper bound that is kept per replica and slot.
//
// The invariant tells a missed write from a stale copy. Suppose a peer holds a version that this node lacks.
// If neither 2 nor 3 covers that version, this node missed the write, and the peer's copy is valid.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { compareVersions, type EntryVersion } from "../store/entry.ts";
import type { DroppedTombstone, HashedVersion } from "../store/store.ts";

/**
 * The capacity of the eviction log (3 MB): six seconds' worth at 10,000 evictions a second. A full log drops
 * its oldest entry, and peers that have not confirmed that entry must run anti-entropy on its slot.
 */
const PURGES_MAX = 65_536;

function keyIdOf(slot: number, hash: number): number {
  return (hash >>> 0) * SLOT_COUNT + slot;
}

/** By hash, not by slot: under one hash tag, a lookup would scan the whole log. */
function bucketOf(hash: number): number {
  return hash & (SLOT_COUNT - 1);
}

/** A circular buffer of purged versions, with sequence numbers from 1 in purge order. */
export class PurgeLog {
  // Allocating these arrays at full size is cheap: the OS provides memory only when a page is first written.
  readonly #slots = new Uint16Array(PURGES_MAX);
  readonly #hashes = new Int32Array(PURGES_MAX);
  readonly #versions = new Float64Array(PURGES_MAX);
  readonly #origins = new Uint32Array(PURGES_MAX);
  readonly #peers: (readonly MemberId[])[] = [];
  /** For each logged eviction: a bit mask of the peers that have not confirmed it. */
  readonly #unconfirmedMasks = new Uint16Array(PURGES_MAX);
  readonly #confirmedMs = new Float64Array(PURGES_MAX);
  /** For each logged eviction: the sequence number of the previous one in its bucket (a linked list). */
  readonly #previous = new Float64Array(PURGES_MAX);
  readonly #lastOfBucket = new Float64Array(SLOT_COUNT);
  readonly #unconfirmedFloors = new Map<MemberId, Map<Slot, number>>();
  /** For each peer: the hash slots with an eviction that left the full log before the peer confirmed it. */
  #overflowed = new Map<MemberId, Set<Slot>>();
  /** The keys whose last purge dropped a tombstone and is unconfirmed, with the purge's place in the log. */
  readonly #tombstones = new Map<number, { readonly at: number; readonly tombstone: DroppedTombstone }>();
  #end = 1;
  /** The sequence number of the oldest version in the log. */
  #start = 1;
  #droppedConfirmedMs = Number.NEGATIVE_INFINITY;

  /** The sequence number of the oldest eviction that is still logged. */
  get start(): number {
    return this.#start;
  }

  /** The sequence number that the next logged eviction will get. */
  get end(): number {
    return this.#end;
  }

  /** Appends a purged version. @param peers The members that must confirm it; at most 16. */
  add(
    { slot, hash, version, origin }: HashedVersion,
    peers: readonly MemberId[],
    dropped?: DroppedTombstone,
  ): void {
    const at = (this.#end - 1) % PURGES_MAX;
    if (this.#end > PURGES_MAX) this.#drop(at);
    this.#slots[at] = slot;
    this.#hashes[at] = hash;
    this.#versions[at] = version;
    this.#origins[at] = origin;
    this.#peers[at] = peers;
    this.#unconfirmedMasks[at] = (1 << peers.length) - 1;
    this.#confirmedMs[at] = Number.NEGATIVE_INFINITY;
    this.#previous[at] = this.#lastOfBucket[bucketOf(hash)]!;
    this.#lastOfBucket[bucketOf(hash)] = this.#end++;
    if (dropped !== undefined) {
      const { expiresAt, format, opClient, opSeq, opAttempt } = dropped;
      const tombstone = { version, origin, expiresAt, format, opClient, opSeq, opAttempt };
      this.#tombstones.set(keyIdOf(slot, hash), { at, tombstone });
    } else if (this.#tombstones.size > 0) this.#tombstones.delete(keyIdOf(slot, hash));
  }

  unconfirmedTombstone(slot: Slot, hash: number): DroppedTombstone | undefined {
    return this.#tombstones.get(keyIdOf(slot, hash))?.tombstone;
  }

  #forgetTombstone(at: number): void {
    if (this.#tombstones.size === 0) return;
    const id = keyIdOf(this.#slots[at]!, this.#hashes[at]!);
    if (this.#tombstones.get(id)?.at === at) this.#tombstones.delete(id);
  }

  #drop(at: number): void {
    this.#start++;
    this.#forgetTombstone(at);
    this.#droppedConfirmedMs = Math.max(this.#droppedConfirmedMs, this.#confirmedMs[at]!);
    if (this.#unconfirmedMasks[at] === 0) return;
    const slot = this.#slots[at] as Slot;
    for (const [index, peer] of this.#peers[at]!.entries()) {
      if ((this.#unconfirmedMasks[at]! & (1 << index)) === 0) continue;
      const floors = this.#unconfirmedFloors.get(peer) ?? new Map<Slot, number>();
      floors.set(slot, Math.max(floors.get(slot) ?? 0, this.#versions[at]!));
      this.#unconfirmedFloors.set(peer, floors);
      this.#overflowed.set(peer, (this.#overflowed.get(peer) ?? new Set<Slot>()).add(slot));
    }
  }

  /** The sequence numbers, from `from` on, of up to `countMax` evictions that the peer has not confirmed. */
  unconfirmed(
    peer: MemberId,
    { from, countMax }: { readonly from: number; readonly countMax: number },
  ): number[] {
    const numbers: number[] = [];
    const start = Math.max(from, this.#start);
    for (let number = start; number < this.#end && numbers.length < countMax; number++) {
      const at = (number - 1) % PURGES_MAX;
      if (this.#unconfirmedMasks[at] !== 0 && (this.#unconfirmedMasks[at]! & this.#bitOf(peer, at)) !== 0)
        numbers.push(number);
    }
    return numbers;
  }

  /** The logged eviction with this sequence number, which must still be in the log. */
  at(number: number): HashedVersion {
    const at = (number - 1) % PURGES_MAX;
    const slot = this.#slots[at] as Slot;
    return { slot, hash: this.#hashes[at]!, version: this.#versions[at]!, origin: this.#origins[at]! };
  }

  /** Records that the peer has confirmed an eviction, unless the log has already dropped that eviction. */
  confirm(peer: MemberId, number: number, nowMs: number): void {
    if (number < this.#start) return;
    const at = (number - 1) % PURGES_MAX;
    this.#unconfirmedMasks[at]! &= ~this.#bitOf(peer, at);
    this.#confirmedMs[at] = nowMs;
    if (this.#unconfirmedMasks[at] === 0) this.#forgetTombstone(at);
  }

  /** The newest evicted version logged for this key hash. */
  newestOf(slot: Slot, hash: number): EntryVersion | undefined {
    const start = this.#start;
    let newest: EntryVersion | undefined;
    for (let number = this.#lastOfBucket[bucketOf(hash)]!; number >= start; ) {
      const at = (number - 1) % PURGES_MAX;
      const purged = this.#hashes[at] === hash && this.#slots[at] === slot ? this.at(number) : undefined;
      if (purged !== undefined && (newest === undefined || compareVersions(purged, newest) > 0))
        newest = purged;
      number = this.#previous[at]!;
    }
    return newest;
  }

  /** Returns and resets each peer's set of hash slots for which it has missed eviction notices. */
  takeOverflowed(): ReadonlyMap<MemberId, ReadonlySet<Slot>> {
    const overflowed = this.#overflowed;
    this.#overflowed = new Map();
    return overflowed;
  }

  /** The slot's highest evicted version that the log dropped before this peer confirmed it; 0 for none. */
  unconfirmedFloor(peer: MemberId, slot: Slot): number {
    return this.#unconfirmedFloors.get(peer)?.get(slot) ?? 0;
  }

  /**
   * Whether the log still lists every eviction that a peer confirmed after `sinceMs`. If not, the log cannot
   * show whether a value that a peer held at that time has since been evicted.
   */
  covers(sinceMs: number): boolean {
    return sinceMs > this.#droppedConfirmedMs;
  }

  /** Drops the state of members that are no longer peers. If one returns, it starts without data. */
  retainPeers(isPeer: (member: MemberId) => boolean): void {
    for (const member of this.#unconfirmedFloors.keys())
      if (!isPeer(member)) this.#unconfirmedFloors.delete(member);
  }

  #bitOf(peer: MemberId, at: number): number {
    const index = this.#peers[at]!.indexOf(peer);
    return index < 0 ? 0 : 1 << index;
  }
}
