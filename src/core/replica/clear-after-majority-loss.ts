// Empties a slot whose surviving copies may be stale, after most of its replicas were lost.
//
// The slot is cleared with a specially marked version. That version spreads with slot copies and snapshots,
// so every later replica knows when the slot was emptied. A distributed lock in the slot may still have a
// holder, so the lock is not granted again until a whole lease has passed.

import type { Slot } from "../../base/ids.ts";
import { stampOf, wallMsOf } from "../cluster/hybrid-clock.ts";
import type { Entry } from "../messages/values.ts";
import { isLock, LOCK_KEPT_MS } from "../shared/entry-metadata.ts";
import type { Store } from "../store/store.ts";

/**
 * The version with which hash slots are cleared after most nodes lost their data. It is the last of the 4,096
 * versions of the millisecond `wallMs`. A client's clear is very unlikely to get that version, so the version
 * itself shows why the slot was cleared.
 */
export function forgettingVersion(wallMs: number): number {
  return stampOf(wallMs + 1) - 1;
}

/** Empties a slot that may be stale after a lost majority: removes its entries up to `version`. */
export function forgetSlot(store: Store, slot: Slot, version: number): void {
  if (version > store.clearedVersion(slot)) store.clear(slot, version);
}

/**
 * Whether a lock must not be granted yet. If its hash slot was emptied after most nodes lost their data, an
 * earlier holder may still be running. That holder's lease is unknown, so the lock is withheld for the length
 * of the requested lease, counted from when the slot was emptied.
 */
export function mayBeHeldUnseen(
  forgottenVersion: number,
  lock: Pick<Entry, "format" | "value"> & { readonly ttlMs: number },
  wallMs: number,
): boolean {
  const leaseMs = lock.ttlMs - LOCK_KEPT_MS;
  if (forgottenVersion === 0 || wallMs >= wallMsOf(forgottenVersion) + leaseMs) return false;
  return leaseMs > 0 && isLock(lock);
}
