// The stored state of a distributed lock, and the pure rules for changing it.
//
// The state names the holder. Every change is a compare-and-set, so all clients see one order of changes.
// Older clients also queue in the state (`waiting`), and a holder passes the lock to them first. Current
// clients queue at the key's first replica (`core/locks/lock-queues.ts`).
//
// The lease needs no synchronised clocks. The holder increments `beat` a few times per lease. A waiter that
// sees the same beat for longer than the lease, by its own clock, considers the holder dead (`WATCH_FACTOR`).
// By then the holder has given up the lock by its own clock (`HOLD_SHARE`), unless it was paused; fencing
// tokens cover that case. Wall clocks only decide whether a caller starts this wait (`seemsAbandoned`).

export interface LockState {
  /** The ID of the call that holds the lock, or to which it was handed over. */
  readonly holder: string;
  readonly leaseMs: number;
  /** The renewal counter; 0 after a handover that the new holder has not yet accepted. */
  readonly beat: number;
  /** The cluster's wall time at the last renewal, as estimated by the holder. */
  readonly beatAt: number;
  /** The fencing token. 0 until the first renewal; until then the token is the entry's version. */
  readonly token: number;
  /** The candidate's name in an election; "" for plain locks. */
  readonly as: string;
  readonly waiting: readonly string[];
}

/** How long a waiter has to take over a lock that the previous holder handed to it. */
const TURN_MS = 1_000;

/** Represents a value under a lock's key that is not a lock state. It counts as held until it is deleted. */
export const FOREIGN: LockState = Object.freeze({
  holder: "",
  leaseMs: Number.POSITIVE_INFINITY,
  beat: 0,
  beatAt: 0,
  token: 0,
  as: "",
  waiting: [],
});

/** The holder treats the lock as lost after this fraction of the lease without a renewal. */
export const HOLD_SHARE = 0.9;
/** A holder is presumed dead after `lease * WATCH_FACTOR + WATCH_MS` without renewal, allowing for drift. */
const WATCH_FACTOR = 1.1;
const WATCH_MS = 100;

/** How long a waiter must see no renewal before it considers the holder dead. */
export function goneAfterMs({ leaseMs }: LockState): number {
  return leaseMs * WATCH_FACTOR + WATCH_MS;
}

/** Whether the lease has expired by the cluster's wall clock, or the clocks differ too much to tell. */
export function seemsAbandoned(state: LockState, wallMs: number): boolean {
  return Math.abs(wallMs - state.beatAt) >= goneAfterMs(state);
}

/** Whether a stored value is the state of a lock. */
export function isLockState(value: unknown): value is LockState {
  if (typeof value !== "object" || value === null) return false;
  const { holder, leaseMs, beat, beatAt, token, as, waiting } = value as Record<keyof LockState, unknown>;
  return (
    Array.isArray(waiting) &&
    [holder, as, ...waiting].every((text) => typeof text === "string") &&
    [leaseMs, beat, beatAt, token].every(Number.isFinite)
  );
}

/** Returns the state that hands the lock to the first listed waiter; `undefined` if none is listed. */
export function released({ waiting }: LockState, wallMs: number): LockState | undefined {
  const [next, ...others] = waiting;
  if (next === undefined) return undefined;
  return { holder: next, leaseMs: TURN_MS, beat: 0, beatAt: wallMs, token: 0, as: "", waiting: others };
}
