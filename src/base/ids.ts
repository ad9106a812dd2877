// Branded types, so that the compiler tells member ids, slots and ring ids from plain strings and numbers.
// The brands are not unique symbols, which would differ between two copies of the package.

/** A node's name: 1 to 64 characters of `[A-Za-z0-9._-]`. Survives restarts and address changes. */
export type MemberId = string & { readonly __brand: "MemberId" };

/** A hash slot: one of the groups into which keys are hashed, numbered 0 to {@link SLOT_COUNT} - 1. */
export type Slot = number & { readonly __brand: "Slot" };

/** A hash (16 hex digits) of a ring's members and settings. Rings with equal IDs assign slots alike. */
export type RingId = string & { readonly __brand: "RingId" };

/** The number of hash slots, as in Redis Cluster, so that Redis clients compute the same slot for a key. */
export const SLOT_COUNT = 16_384;

/** Returns all slots in ascending order. */
export function allSlots(): Slot[] {
  return Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot);
}

const MEMBER_ID = /^[A-Za-z0-9._-]{1,64}$/;

export function isMemberId(text: string): text is MemberId {
  return MEMBER_ID.test(text);
}

const ZONE = /^[A-Za-z0-9._-]{0,64}$/;

/** Whether `text` is a valid zone name; "" means no zone. */
export function isZone(text: string): boolean {
  return ZONE.test(text);
}

/** Compares two ASCII IDs bytewise. Used wherever an order must be deterministic. */
export function compareIds(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
