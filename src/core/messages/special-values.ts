// Values of message fields that mean something other than a time, an ID or a version. Released layouts never
// change, so several meanings share one value. The names tell them apart in the code, but not on the wire.

/** `notAfter`: the request has no deadline, or its sender does not know the receiver's clock yet. */
export const NO_DEADLINE = 0;

/** `begunAt`: there is no operation, or the sender does not know the receiver's clock yet. */
export const BEGUN_UNKNOWN = 0;

/**
 * `begunAt`: the call began before the receiver's process started, so its age is unknown. Conversion to
 * another node's clock gives this value for every earlier time.
 */
export const BEGUN_BEFORE_START = 1;

/** `opClient`: the message or entry belongs to no client operation, so there is no retry to detect. */
export const NO_CLIENT = 0;

/** `version` of a clear or an invalidation in its first step, which removes nothing. */
export const VERSION_UNCHOSEN = 0;

/** `id` of an eviction notice whose versions are stale: remove them even if pinned, and send no ack. */
export const STALE_NOTICE_ID = 0;

/** `holdMs` of a `reserve` change: cancels the reservation. */
export const CANCEL_RESERVATION_MS = 0;

/** `holdMs` of a `reserve` change that no write ends. */
export const READ_RESERVATION_MS = 201;

/** `waitMs` of a `queue` request: removes the waiter from the lock's queue. */
export const LEAVE_QUEUE_MS = 0;

/**
 * The reply status of a replica that refuses a request for now. The sender cannot tell why. Since their rings
 * may differ, a node exchanges member records with the replica, and tries again.
 */
export const TRY_AGAIN = "ring";

/** The reasons for which a replica answers {@link TRY_AGAIN}. */
export const REFUSED = Object.freeze({
  /** The replica does not use the sender's ring. */
  otherRing: TRY_AGAIN,
  /** The replica cannot take writes, for example before it has a ring or has checked its clock. */
  notReady: TRY_AGAIN,
  /** The version or ballot is too far from the replica's clock. */
  clockSkew: TRY_AGAIN,
  /** The replica is still copying the slot, so it cannot check a write that skipped the prepare phase. */
  stillCopying: TRY_AGAIN,
  /** The slot was emptied after a failure, and the lock may still have a holder. */
  lockWithheld: TRY_AGAIN,
  /** A Paxos round or a transaction blocks the key against a repair or a hint. */
  keyBlocked: TRY_AGAIN,
  /** The write cannot take the fast path. */
  needsCoordinator: TRY_AGAIN,
});

/** The number of versions in each millisecond (`cluster/hybrid-clock.ts`). */
export const STAMPS_PER_MS = 4_096;
