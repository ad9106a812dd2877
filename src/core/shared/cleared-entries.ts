// Which entries the clear of a slot removes.

import { STAMPS_PER_MS } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";
import { isLock } from "./entry-metadata.ts";

/**
 * Whether a clear up to the version `cleared` removes the entry. A client's clear spares locks, whose holders
 * would keep running. For a lock it acts only as a floor, because it drops the tombstones of releases.
 */
export function isClearedBy(entry: Pick<Entry, "format" | "value" | "version">, cleared: number): boolean {
  return entry.version <= cleared && (!isLock(entry) || isForgettingVersion(cleared));
}

/**
 * Whether a slot with this cleared version was emptied after a lost majority: the last of its millisecond.
 */
export function isForgettingVersion(version: number): boolean {
  return version % STAMPS_PER_MS === STAMPS_PER_MS - 1;
}
