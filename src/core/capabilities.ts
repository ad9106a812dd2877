// Capability negotiation for rolling upgrades: the feature names that both sides exchange in the handshake.
//
// A node or client sends nothing that the other side does not support. A cluster-wide feature stays off until
// every ring member has the capability, and goes off again if an earlier build returns. `ClusterView.lacking`
// names the members that block it.

/** The node supports load leases (stampede protection), entry metadata and invalidation by tag. */
export const LOADS = "loads";

/** Linearizable conditional writes by Paxos (`write/paxos-proposer.ts`). */
export const EXACT = "exact";

/** The node supports multi-key transactions (`transactions/commit-participant.ts`). */
export const TRANSACTIONS = "transactions";

/** The node lets other replicas copy the data in its snapshot (`repair/replica-warm-up.ts`). */
export const SNAPSHOTS = "snapshots";

/** A client may poll the node for changed keys, to invalidate its near cache (`store/change-log.ts`). */
export const FOLLOW = "follow";

/** Nodes tell each other which build they run. */
export const ABOUT = "about";

/** The node notifies lock waiters (`locks/legacy-lock-waiters.ts`) and returns the version of a `set`. */
export const TURNS = "turns";

/** The node accepts unconditional writes sent by a client to each replica (`write/fast-path-handler.ts`). */
export const DIRECT = "direct";

/** The node accepts the list of members that left the ring long ago (`membership/departed-members.ts`). */
export const DEPARTED = "departed";

/** A client accepts incremental topology updates (`topology-updates.ts`). */
export const TOPOLOGY_NEWS = "topology-news";

/** The node supports eviction and key-use notices between replicas, pinned entries and tagged counters. */
export const PURGES = "purges";

/** The node tells peers whether its replicas are in sync, for /safez (`node/safe-to-stop-check.ts`). */
export const SAFETY = "safety";

/** The node keeps wait queues for distributed locks (`locks/lock-queues.ts`). */
export const LOCK_QUEUES = "lock-queues";

/** The node invalidates up to a version that the client names, which makes a retry idempotent. */
export const INVALIDATE_UP_TO = "invalidate-up-to";

/**
 * The node takes part in graceful shutdown and in recovery from a lost majority
 * (`node/majority-loss-recovery.ts`).
 */
export const RECOVERY = "recovery";

/** The node keeps the Redis server's numbered databases and long keys apart (`base/database-keys.ts`). */
export const DATABASES = "databases";

/** The node applies edits of hashes, sets and sorted sets (`collections/`), and accepts key reservations. */
export const COLLECTIONS = "collections";

/** The node serves key events, and pub/sub for SDK clients and for shard channels (`feeds/`). */
export const EVENTS = "events";

/**
 * Announced by a node that loaded data from a snapshot at startup, which gives it priority to bootstrap a
 * cluster. Unlike other capabilities, it describes the running process and not the build.
 */
export const IS_WARM = "is-warm";

/** The capabilities that stay off until every ring member has them. */
export const CLUSTER_CAPABILITIES: readonly string[] = [
  LOADS,
  EXACT,
  TRANSACTIONS,
  PURGES,
  RECOVERY,
  DATABASES,
  COLLECTIONS,
  EVENTS,
];
