// The error that a checker throws: the name of the violated invariant, and the details needed to find it
// again.

/** An invariant violation that a checker has found. */
export class Violation extends Error {
  override readonly name = "Violation";
  /** The invariant's short, stable name, such as `linearizable` or `convergence`. */
  readonly invariant: string;
  /** The number of the event during which it was found; 0 if it was found in the finished history. */
  readonly event: number;

  constructor(invariant: string, detail: string, event = 0) {
    super(`${invariant}: ${detail}`);
    this.invariant = invariant;
    this.event = event;
  }
}

/** The prefix of the counters of checkers' excuses. */
export const EXCUSED = "excused: ";
/** The counter of linearizability searches that reached their step limit. */
export const UNDECIDED = `${EXCUSED}undecided search`;

/** The prefix of the counters that name a setting of the run, as `name=value`. */
export const SETTING = "setting: ";
