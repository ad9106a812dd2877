// What later builds can do that earlier ones cannot, by the names that two sides tell each other as they
// connect.
//
// A node or client sends nothing that the other side does not know. What needs the whole cluster stays off
// until every member of the ring has the capability, and goes off again if an earlier build comes back:
// `ClusterView.lacking` names whom it waits for.

/** The right to load a value, terms of values, and what was invalidated. */
export const LOADS = "loads";

/**
 * Replicas promise versions, so that changes which depend on what is there are exact
 * (`write/proposer.ts`).
 */
export const EXACT = "exact";

/** Values that are prepared for a transaction (`transactions/transactions.ts`). */
export const TRANSACTIONS = "transactions";

/** Knows the questions for loaded copies (`repair/warming.ts`). */
export const SNAPSHOTS = "snapshots";

/** A client may ask what has changed since it read (`store/change-log.ts`). */
export const FOLLOW = "follow";

/** Nodes tell each other which build they run. */
export const ABOUT = "about";

/**
 * A client may wait for its turn (`locks/legacy-lock-waiters.ts`), and be told the version of what it set.
 */
export const TURNS = "turns";

/** Clients send plain writes to all replicas of their key themselves (`write/direct-writes.ts`). */
export const DIRECT = "direct";

/** Is told who left or was evicted long ago (`membership/departed.ts`). */
export const DEPARTED = "departed";

/** A client takes changes of the topology (`topology-updates.ts`). */
export const TOPOLOGY_NEWS = "topology-news";

/** Purge notices, use reports, pinned entries and tagged counters (`purge/`, `eviction/`). */
export const PURGES = "purges";

/** Tells another node whether it is in sync (`node/safety-check.ts`). */
export const SAFETY = "safety";

/** Keeps wait queues for locks (`locks/lock-queues.ts`). */
export const LOCK_QUEUES = "lock-queues";

/** Invalidates up to a version that the client names, so that a repeated request ends nothing more. */
export const INVALIDATE_UP_TO = "invalidate-up-to";

/** What needs every member of the ring. */
export const CLUSTER_CAPABILITIES: readonly string[] = [LOADS, EXACT, TRANSACTIONS, PURGES];
