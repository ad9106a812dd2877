// Capability negotiation for rolling upgrades: the feature names that both sides exchange in the handshake.
//
// A node or client sends nothing that the other side does not support. A cluster-wide feature stays off until
// every ring member has the capability, and goes off again if an earlier build returns. `ClusterView.lacking`
// names the members that block it.

/** Load leases, entry metadata, and invalidation rules. */
export const LOADS = "loads";

/** Linearizable conditional writes by Paxos (`write/proposer.ts`). */
export const EXACT = "exact";

/** Values that are prepared for a transaction (`transactions/transactions.ts`). */
export const TRANSACTIONS = "transactions";

/** Answers pulls of data loaded from a snapshot (`repair/warming.ts`). */
export const SNAPSHOTS = "snapshots";

/** A client may ask what has changed since it read (`store/change-log.ts`). */
export const FOLLOW = "follow";

/** Nodes tell each other which build they run. */
export const ABOUT = "about";

/** Notifies lock waiters (`locks/legacy-lock-waiters.ts`), and returns the version of a `set`. */
export const TURNS = "turns";

/** Fast path: clients send plain writes directly to all replicas (`write/direct-writes.ts`). */
export const DIRECT = "direct";

/** Accepts the list of members that left or were evicted long ago (`membership/departed.ts`). */
export const DEPARTED = "departed";

/** A client accepts incremental topology updates (`topology-updates.ts`). */
export const TOPOLOGY_NEWS = "topology-news";

/** Purge notices, use reports, pinned entries and tagged counters (`purge/`, `eviction/`). */
export const PURGES = "purges";

/** Tells another node whether it is in sync (`node/safety-check.ts`). */
export const SAFETY = "safety";

/** Keeps wait queues for locks (`locks/lock-queues.ts`). */
export const LOCK_QUEUES = "lock-queues";

/** Invalidates up to a version that the client names, so that a retry is idempotent. */
export const INVALIDATE_UP_TO = "invalidate-up-to";

/** The capabilities that stay off until every ring member has them. */
export const CLUSTER_CAPABILITIES: readonly string[] = [LOADS, EXACT, TRANSACTIONS, PURGES];
