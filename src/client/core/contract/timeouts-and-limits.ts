// A client's internal timeouts and limits. Users see only `timeout`; these are constants in production and
// adjustable in tests and simulations. Those that nodes rely on are in `core/shared/failover-timing.ts`.

export interface ClientTiming {
  /** Pause after every reachable candidate has been tried; doubles per round up to the maximum. */
  readonly roundBackoffMsMin: number;
  readonly roundBackoffMsMax: number;
  /** Pause before a link is dialled again; doubles per failure up to the maximum. */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /** The timeout of a connection attempt. */
  readonly dialMsMax: number;
  /**
   * The most connections that a client keeps open permanently. In a cluster with more nodes, it connects to
   * the remaining nodes on demand.
   */
  readonly standingLinksMax: number;
  /** An on-demand link is closed after this long without a call. */
  readonly linkIdleMsMax: number;
  /** The heartbeat interval of idle links, in a cluster with more than `standingLinksMax` members. */
  readonly restMsMax: number;
  /** The most calls in flight in one client. Further calls fail with ERR_OVERLOADED. */
  readonly pendingMax: number;
  /** Bytes in flight per link (values sent plus expected reply sizes); further calls queue in the client. */
  readonly linkBytesMax: number;
  /** The largest value that the client sends straight to all replicas (fast-path-writes.ts); 0 for never. */
  readonly directBytesMax: number;
  /** How many concurrent sets a new connection's node coordinates first (fast-path-gate.ts). */
  readonly warmUpSets: number;
}

export const CLIENT_TIMING: ClientTiming = Object.freeze({
  roundBackoffMsMin: 10,
  roundBackoffMsMax: 100,
  redialMsMin: 50,
  redialMsMax: 1_000,
  dialMsMax: 2_000,
  standingLinksMax: 16,
  linkIdleMsMax: 60_000,
  restMsMax: 5_000,
  pendingMax: 100_000,
  // Half of the send buffer limit in wire/limits.ts. A connection that exceeds that limit is closed.
  linkBytesMax: 4 * 1024 * 1024,
  directBytesMax: 65_536,
  // V8 optimizes most of the write path within this many calls.
  warmUpSets: 2_048,
});
