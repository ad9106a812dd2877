// What is stored under the key of a lock, and how it goes on: pure rules.
//
// The state names who has the lock. Whoever changes it replaces just the version that it read, so all see
// one order of changes. Released clients also queue in it (`waiting`), and a holder passes the lock to them
// first. Today's clients queue at the key's first node (`core/locks/lock-queues.ts`).
//
// No clock decides who has it. The holder counts its `beat` on, a few times in each lease. Who has seen the
// same beat for longer than the lease by its own clock takes the holder for gone (`WATCH_FACTOR`); by then
// the holder's own clock has ended the lock (`HOLD_SHARE`), unless it stood still: for that there are tokens.
// The cluster's time only says whether it is worth watching (`seemsAbandoned`).

/** The state that is stored. */
export interface LockState {
  /** Names the call that has the lock, or was given its turn. */
  readonly holder: string;
  readonly leaseMs: number;
  /** 0 for a turn that was given and is not taken yet. */
  readonly beat: number;
  /** The cluster's time at that beat, as far as its writer knew. */
  readonly beatAt: number;
  /** 0 until the first beat that follows: then it is the entry's version. */
  readonly token: number;
  /** What an election calls its candidate; "" for plain locks. */
  readonly as: string;
  readonly waiting: readonly string[];
}

/** Whose turn it is has so long to take it. */
const TURN_MS = 1_000;

/** Stands for a value under the lock's key that is no lock state: held until the value is gone. */
export const FOREIGN: LockState = Object.freeze({
  holder: "",
  leaseMs: Number.POSITIVE_INFINITY,
  beat: 0,
  beatAt: 0,
  token: 0,
  as: "",
  waiting: [],
});

/** The holder ends the lock after this share of the lease. */
export const HOLD_SHARE = 0.9;
/**
 * Others wait for this much more than the lease, and {@link WATCH_MS}: clocks do not run at quite one pace.
 */
const WATCH_FACTOR = 1.1;
const WATCH_MS = 100;

/** How long the same beat must have been seen before its holder counts as gone. */
export function goneAfterMs({ leaseMs }: LockState): number {
  return leaseMs * WATCH_FACTOR + WATCH_MS;
}

/** Whether the holder is gone if the clocks are right, or they are so wrong that nobody can tell. */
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

/** The state once its holder has released it; `undefined` when no waiter is named in it. */
export function released({ waiting }: LockState, wallMs: number): LockState | undefined {
  const [next, ...others] = waiting;
  if (next === undefined) return undefined;
  return { holder: next, leaseMs: TURN_MS, beat: 0, beatAt: wallMs, token: 0, as: "", waiting: others };
}
