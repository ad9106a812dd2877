// Forgetting a slot whose contents no replica can vouch for, after a majority of the ring was lost.
//
// A slot is forgotten by a clear whose version has a reserved counter value. Like any clear it spreads with
// slot copies and is stored in snapshots, so every later replica knows when the slot was forgotten. A lock
// in it may still have a holder, so it is not granted again until a whole lease has passed.

import type { Slot } from "../../base/ids.ts";
import { stampOf, wallMsOf } from "../cluster/hybrid-clock.ts";
import { isEvictionExempt, isPinned, LOCK_KEPT_MS } from "../entry-metadata.ts";
import type { Entry } from "../messages/values.ts";
import type { Store } from "../store/store.ts";

/**
 * The version of a clear that forgets a slot at `wallMs`: the last hybrid clock stamp of that millisecond.
 */
export function forgettingVersion(wallMs: number): number {
  return stampOf(wallMs + 1) - 1;
}

/** Removes the slot's entries up to a {@link forgettingVersion}. */
export function forgetSlot(store: Store, slot: Slot, version: number): void {
  if (version > store.clearedVersion(slot)) store.clear(slot, version);
}

/**
 * Whether the value is a lock that may still be held by a caller whose entry was forgotten. That caller gives
 * up within its lease, which is assumed to be as long as the new caller's.
 */
export function mayBeHeldUnseen(
  clearedVersion: number,
  lock: Pick<Entry, "format" | "value"> & { readonly ttlMs: number },
  wallMs: number,
): boolean {
  const clearedMs = wallMsOf(clearedVersion);
  const leaseMs = lock.ttlMs - LOCK_KEPT_MS;
  if (wallMs >= clearedMs + leaseMs || clearedVersion !== forgettingVersion(clearedMs)) return false;
  return leaseMs > 0 && isEvictionExempt(lock) && !isPinned(lock);
}
