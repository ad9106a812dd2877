// Adaptive concurrency limit for one request or one connection, based on the size of recent answers. A short
// MGET can ask for a hundred 1 MB values. Fetching them all at once would hold them all in this node's
// memory. It could also overflow a replica's send buffer, and the replica would then disconnect this node.
//
// The limit starts small, doubles with each small answer and shrinks immediately on a large one.

/** Target for answer bytes in flight. Enough for a 10 Gbit/s link with a few milliseconds of latency. */
const BYTES_MAX = 8 * 1024 * 1024;
/** The initial limit on in-flight operations, large enough that a typical pipeline does not wait. */
const COUNT_FIRST = 32;
/** Each answer multiplies the estimated answer size by this factor, so a large answer's effect fades. */
const DECAY = 0.95;

/** Limits in-flight operations so that their answers total about `BYTES_MAX`. */
export class ReadWindow {
  readonly #countMax: number;
  #count: number;
  #answerBytes = 0;

  /** @param countMax Upper bound on in-flight operations, however small their answers. */
  constructor(countMax: number) {
    this.#countMax = countMax;
    this.#count = Math.min(COUNT_FIRST, countMax);
  }

  /** The current limit on in-flight operations, at least 1. */
  get count(): number {
    return this.#count;
  }

  /** Adjusts the window after an answer of this size. */
  answered(bytes: number): void {
    this.#answerBytes = Math.max(bytes, DECAY * this.#answerBytes);
    const fitting = Math.floor(BYTES_MAX / Math.max(1, this.#answerBytes));
    this.#count = Math.max(1, Math.min(this.#countMax, 2 * this.#count, fitting));
  }
}
