// What is stored under the key of a lock, and how it goes on: pure rules.
//
// The state names who has the lock and who waits for it, first come first. Whoever changes it replaces just
// the version that it read, so all see one order of changes.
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

/** Those who wait in order. Whoever comes later looks now and then, and takes what it finds free. */
const WAITING_MAX = 1_000;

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

/** The state once the caller `id` waits in it. The same one when it does already, or too many do. */
export function withWaiting(state: LockState, id: string): LockState {
  const { waiting } = state;
  if (waiting.includes(id) || waiting.length >= WAITING_MAX) return state;
  return { ...state, waiting: [...waiting, id] };
}

/** The state once the caller `id` neither has the lock nor waits for it; `undefined` when nobody is left. */
export function without(state: LockState, id: string, wallMs: number): LockState | undefined {
  const waiting = state.waiting.filter((each) => each !== id);
  if (state.holder !== id) return { ...state, waiting };
  const [next, ...others] = waiting;
  if (next === undefined) return undefined;
  return { holder: next, leaseMs: TURN_MS, beat: 0, beatAt: wallMs, token: 0, as: "", waiting: others };
}
