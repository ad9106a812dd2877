// How locks are stored, for code that handles all keys and must leave locks alone.

/** A lock's key is its view's prefix, this prefix, and its name. Other entries can have such a key too. */
export const LOCK_PREFIX = "lock:";

/** Whether a decoded value has the fields of a lock's state (`client/features/locks/lock-state.ts`). */
export function hasLockFields(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const { holder, leaseMs, beat, beatAt, token, as, waiting } = value as Record<string, unknown>;
  return (
    Array.isArray(waiting) &&
    [holder, as, ...waiting].every((text) => typeof text === "string") &&
    [leaseMs, beat, beatAt, token].every(Number.isFinite)
  );
}
