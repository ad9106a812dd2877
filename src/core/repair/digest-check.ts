// The digest check, with which a copy job begins if it expects few differences: after a pre-copy, or in the
// anti-entropy of many slots. One request to each source covers all of the job's slots, with one checksum for
// each group of eight. Only the slots of groups that differ are then pulled and compared one by one.
//
// Invariant: a source confirms a group only if a pull of each of its slots would bring nothing. The source
// has the asker's ring, may be copied from, and holds the same versions, floors and cleared versions.

import { type RingId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { DigestQuery, DigestReply } from "../messages/replicas.ts";
import { REFUSED } from "../messages/special-values.ts";
import { addToDigest, entryHash } from "../store/digest.ts";
import type { Store } from "../store/store.ts";
import type { CopyParts } from "./copy-job.ts";

/** A set of slots has one bit for each slot, and so one byte for each group. */
const SLOT_GROUPS = SLOT_COUNT / 8;

/** A copy job's check with one source. */
export class DigestCheck {
  readonly #asked = new Uint8Array(SLOT_GROUPS);
  #confirmed: Uint8Array | undefined;
  /** When the check began, and when its request is to be sent; `Infinity` once it has ended. */
  sinceMs = Number.POSITIVE_INFINITY;
  dueMs = Number.POSITIVE_INFINITY;
  /** The ID of all its requests, so that a late reply still counts. */
  id: number | undefined;

  add(slot: Slot, nowMs: number): void {
    this.#asked[slot >> 3]! |= 1 << (slot & 7);
    this.sinceMs = nowMs;
    this.dueMs = nowMs;
  }

  get isOpen(): boolean {
    return this.sinceMs < Number.POSITIVE_INFINITY;
  }

  confirms(slot: Slot): boolean {
    return this.#confirmed !== undefined && hasSlot(this.#confirmed, slot);
  }

  /** Sets when to ask again, unless the check has ended. */
  repeatAt(atMs: number): void {
    if (this.isOpen) this.dueMs = atMs;
  }

  query({ store, nextId }: CopyParts, ringId: RingId): DigestQuery {
    const checksums: number[] = [];
    for (const [group, bits] of this.#asked.entries())
      if (bits !== 0) checksums.push(checksumOf(store, group, bits));
    this.id ??= nextId();
    return { kind: "digestQuery", id: this.id, ringId, slots: this.#asked, checksums };
  }

  /** Without a reply, no slot is confirmed. */
  end(reply?: DigestReply): void {
    this.#confirmed ??= reply?.same;
    this.sinceMs = Number.POSITIVE_INFINITY;
    this.dueMs = Number.POSITIVE_INFINITY;
    this.id = undefined;
  }
}

export function hasSlot(set: Uint8Array, slot: Slot): boolean {
  return (set[slot >> 3]! & (1 << (slot & 7))) !== 0;
}

/** Builds the reply of a source. */
export function answerDigestQuery(
  { id, ringId, slots: asked, checksums }: DigestQuery,
  { store, slots, view }: Pick<CopyParts, "store" | "slots" | "view">,
): DigestReply {
  const same = new Uint8Array(SLOT_GROUPS);
  if (view.ring?.id !== ringId) return { kind: "digestReply", id, status: REFUSED.otherRing, same };
  for (let group = 0, next = 0; group < SLOT_GROUPS; group++) {
    const bits = asked[group]!;
    if (bits === 0 || checksumOf(store, group, bits) !== checksums[next++]) continue;
    for (let bit = 0; bit < 8; bit++)
      if (slots.isCopySource((8 * group + bit) as Slot)) same[group]! |= bits & (1 << bit);
  }
  return { kind: "digestReply", id, status: "ok", same };
}

function checksumOf(store: Store, group: number, bits: number): number {
  let sum = 0;
  for (let slot = (8 * group) as Slot, rest = bits; rest !== 0; slot++, rest >>= 1) {
    if ((rest & 1) === 0) continue;
    sum = addToDigest(sum, store.strictDigest(slot).sum);
    // A clear raises the floor too.
    if (store.floor(slot) === 0) continue;
    sum = addToDigest(sum, entryHash(slot, { version: store.floor(slot), origin: 0 }));
    sum = addToDigest(sum, entryHash(slot, { version: store.clearedVersion(slot), origin: 1 }));
  }
  return sum;
}
