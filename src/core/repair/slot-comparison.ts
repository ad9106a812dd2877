// Compares a slot entry by entry, for warm-up, pre-copy and anti-entropy alike. If its digests differ, the
// copying node lists its fingerprints (`store/fingerprints.ts`). The source sends the entries that match
// none of them, and names the listed keys that match none of its own.
//
// Invariants:
// 1. A key hash *matches* only if each node has exactly one entry with it, in the same version. Keys whose
//    hashes collide are therefore always sent. A match is treated like a slot with equal digests.
// 2. Of a hash that it names, the source sends all its entries. So it lacks any other key of that hash.
// 3. A large slot is compared in ranges of its hash order. A hash belongs to the range in which it begins:
//    in the next, its remaining keys are sent, and it is not named.
//
// Replicas drop their tombstones in different orders. Those that an in-sync replica would refuse are not
// sent to it, or each comparison would send them again.

import type { Slot } from "../../base/ids.ts";
import { LISTED_ENTRIES_MAX } from "../messages/limits.ts";
import type { Listing } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import { FINGERPRINT_BYTES, type Fingerprints } from "../store/fingerprints.ts";
import { positionOf } from "../store/slot-walk.ts";
import type { HeldVersion, Store } from "../store/store.ts";

/** The fingerprints in one pull: about a millisecond of work. The protocol leaves room to finish a hash. */
const USUAL_LISTED_MAX = LISTED_ENTRIES_MAX / 2;

export interface ListingRequest {
  readonly slots: readonly Slot[];
  /** The slots to list. */
  readonly differing: ReadonlySet<Slot>;
  /** The first slot is listed from after this key. */
  readonly after: string;
  readonly wallMs: number;
  /** Whether this node is in sync, and so takes no tombstone below a slot's floor. */
  readonly isInSync: boolean;
}

/** Lists the differing slots. Returns as many of `slots`, from the first, as one pull has room for. */
export function listSlots(
  store: Store,
  { slots, differing, after, wallMs, isInSync }: ListingRequest,
): { readonly slots: readonly Slot[]; readonly listing: Listing } {
  if (differing.size === 0) return { slots, listing: { fingerprints: [], floors: [], until: "" } };
  const fingerprints: (Uint8Array | undefined)[] = [];
  let room = USUAL_LISTED_MAX;
  let until = "";
  for (const [index, slot] of slots.entries()) {
    const isListed = differing.has(slot);
    // Only a slot that needs several pulls anyway is divided.
    if (until !== "" || (isListed && room < USUAL_LISTED_MAX && store.digest(slot).count > room)) break;
    const range = isListed ? listRange(store, { slot, after: index === 0 ? after : "", wallMs }) : undefined;
    fingerprints.push(range?.bytes);
    room -= (range?.bytes.length ?? 0) / FINGERPRINT_BYTES;
    until = range?.until ?? "";
  }
  const floors = fingerprints.map((listed, index) => (isInSync && listed ? store.floor(slots[index]!) : 0));
  return { slots: slots.slice(0, fingerprints.length), listing: { fingerprints, floors, until } };
}

function listRange(
  store: Store,
  { slot, after, wallMs }: { readonly slot: Slot; readonly after: string; readonly wallMs: number },
): { readonly bytes: Uint8Array; readonly until: string } {
  const parts: Uint8Array[] = [];
  let room = USUAL_LISTED_MAX;
  for (const batch of store.fingerprints(slot, positionOf(store, after), wallMs)) {
    if (batch.count >= room) {
      parts.push(batch.bytes.slice(0, batch.endOfHash(room - 1) * FINGERPRINT_BYTES));
      const last = [...store.heads(slot, { onlyHash: batch.hashAt(room - 1) })].at(-1)!; // it was listed
      return { bytes: joined(parts), until: last.key };
    }
    parts.push(batch.bytes.slice());
    room -= batch.count;
  }
  return { bytes: joined(parts), until: "" };
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  if (parts.length === 1) return parts[0]!;
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** The copying node's entries in a slot, from after one key up to another. "" stands for no bound. */
export interface ListedRange {
  readonly slot: Slot;
  readonly listed: Fingerprints;
  /** See {@link Listing.floors}. */
  readonly floor: number;
  readonly after: string;
  readonly until: string;
}

/** Receives what the source finds. */
export interface DifferenceSink {
  /** Takes an entry to send. Returns whether there is room for another. */
  send(entry: Entry): boolean;
  /** Sends the hash's one entry as a delta from the held version, if possible. */
  maybeSendChanges(hash: number, held: HeldVersion): boolean;
  /** Counts an entry that is neither listed nor sent. Returns whether there is time for another. */
  skip(): boolean;
  unmatched(slot: Slot, hash: number): void;
  /** Called once for each use of a key that the copying node has not counted. */
  used(slot: Slot, hash: number): void;
}

/** Compares on the source. Returns the key after which to resume the slot; "" if it is complete. */
export function compareRange(store: Store, range: ListedRange, sink: DifferenceSink): string {
  const { slot, listed, floor, after, until } = range;
  const start = positionOf(store, after);
  const begunHash = after === "" ? -1 : start.hash;
  const lastHash = until === "" ? Number.POSITIVE_INFINITY : positionOf(store, until).hash;
  // Invariant 3.
  let next = listed.count > 0 && listed.hashAt(0) === begunHash ? listed.endOfHash(0) : 0;
  const nameBelow = (hash: number): void => {
    for (; next < listed.count && listed.hashAt(next) < hash; next = listed.endOfHash(next))
      sink.unmatched(slot, listed.hashAt(next));
  };
  // Time 0: a value that has expired here is no reason to send it.
  for (const own of store.fingerprints(slot, start, 0)) {
    let index = 0;
    for (; index < own.count && own.hashAt(index) <= lastHash; index = own.endOfHash(index)) {
      const hash = own.hashAt(index);
      if (next < listed.count && listed.hashAt(next) < hash) nameBelow(hash);
      const isListed = next < listed.count && listed.hashAt(next) === hash;
      for (let uses = isListed ? listed.usesAt(next) : 0; uses < own.usesAt(index); uses++)
        sink.used(slot, hash);
      // Invariant 1.
      const isSingle = hash !== begunHash && own.endOfHash(index) === index + 1;
      if (isSingle && !isListed && own.isTombstoneUpTo(index, floor) && sink.skip()) continue;
      const isPair = isSingle && isListed && listed.endOfHash(next) === next + 1;
      if (isPair && own.matches(index, listed, next)) {
        next++;
        continue;
      }
      const held = isPair &&
        listed.isValueAt(next) && { version: listed.versionAt(next), origin: listed.originAt(next) };
      // Invariant 2.
      nameBelow(hash + 1);
      if (held && sink.maybeSendChanges(hash, held)) continue;
      for (const entry of store.entries(slot, { onlyHash: hash }))
        if ((hash !== begunHash || entry.key > after) && !sink.send(entry)) return entry.key;
    }
    if (index < own.count) break;
  }
  nameBelow(Number.POSITIVE_INFINITY);
  return until;
}
