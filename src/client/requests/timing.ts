// How long a client waits for what, and how much it holds. Users see only `timeout`; these are constants in
// production and knobs for tests and simulations.

/** Milliseconds, counts and bytes that govern a {@link ClientCore}. */
export interface ClientTiming {
  /**
   * An attempt is given up at four times the node's slow latency, within these bounds. A lower one fails over
   * sooner and repeats more often.
   */
  readonly attemptMsMin: number;
  readonly attemptMsMax: number;
  /** The first attempts, before the node's latency is known. */
  readonly attemptMsStart: number;
  /** Pause after every reachable candidate has been tried; doubles per round up to the maximum. */
  readonly roundBackoffMsMin: number;
  readonly roundBackoffMsMax: number;
  readonly pingIntervalMs: number;
  /** Silence after which a link is dropped and dialled again: two heartbeats and the time an answer takes. */
  readonly silenceMsMax: number;
  /** Pause before a link is dialled again; doubles per failure up to the maximum. */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /** A dial that has neither come up nor failed by then is given up. */
  readonly dialMsMax: number;
  /**
   * Links that are always kept. In a larger cluster each client has a selection of its own, and opens the
   * others when a call needs them.
   */
  readonly standingLinksMax: number;
  /** A link that is not always kept is closed after so long without a call. */
  readonly linkIdleMsMax: number;
  /** In a larger cluster, the pause between heartbeats on links where nothing is under way. */
  readonly restMsMax: number;
  /** Calls under way; one more fails with ERR_OVERLOADED. */
  readonly pendingMax: number;
  /**
   * Unanswered bytes per link (values on their way, expected sizes of answers); further calls wait on this
   * side.
   */
  readonly linkBytesMax: number;
  /**
   * Sets with values up to this go to all replicas at once (direct-sets.ts); 0: all go to a coordinator.
   */
  readonly directBytesMax: number;
}

export const CLIENT_TIMING: ClientTiming = Object.freeze({
  attemptMsMin: 120,
  attemptMsMax: 1_600,
  attemptMsStart: 150,
  roundBackoffMsMin: 10,
  roundBackoffMsMax: 100,
  pingIntervalMs: 250,
  silenceMsMax: 550,
  redialMsMin: 50,
  redialMsMax: 1_000,
  dialMsMax: 2_000,
  standingLinksMax: 16,
  linkIdleMsMax: 60_000,
  restMsMax: 5_000,
  pendingMax: 100_000,
  // Half of what a link buffers before it counts the other side as a slow reader (wire/limits.ts).
  linkBytesMax: 4 * 1024 * 1024,
  directBytesMax: 16_384,
});
