// Capability negotiation for rolling upgrades: the feature names that both sides exchange in the handshake.
//
// A node or client sends nothing that the other side does not support. A cluster-wide feature stays off until
// every ring member has the capability, and goes off again if a node rejoins with an older release.
// `ClusterView.lacking` names the members that block a feature.

/** The node supports load leases (stampede protection), entry metadata and invalidation by tag. */
export const LOADS = "loads";

/** Capability: the node runs conditional writes atomically, by Paxos (`write/paxos-proposer.ts`). */
export const EXACT = "exact";

/** The node supports multi-key transactions (`transactions/commit-participant.ts`). */
export const TRANSACTIONS = "transactions";

/** The node lets other replicas copy the data in its snapshot (`repair/replica-warm-up.ts`). */
export const SNAPSHOTS = "snapshots";

/** A client may poll the node for changed keys, to invalidate its near cache (`store/change-log.ts`). */
export const FOLLOW = "follow";

/** Capability: the node tells its peers which Ringhold release it runs. */
export const ABOUT = "about";

/** Capability: the node can return the version of a `set`, and serves the lock waits of 0.2.0 clients. */
export const TURNS = "turns";

/** The node accepts unconditional writes sent by a client to each replica (`write/fast-path-handler.ts`). */
export const DIRECT = "direct";

/** Capability: the node accepts a list of long-departed members (`membership/departed-members.ts`). */
export const DEPARTED = "departed";

/** A client accepts incremental topology updates (`topology-updates.ts`). */
export const TOPOLOGY_NEWS = "topology-news";

/**
 * Capability: the node tells other replicas which keys it evicts and which keys clients read. It also
 * supports pinned (never evicted) entries, and tags on counters.
 */
export const PURGES = "purges";

/** The node tells peers whether its replicas are in sync, for /safez (`lifecycle/safe-to-stop-check.ts`). */
export const SAFETY = "safety";

/** The node keeps wait queues for distributed locks (`locks/lock-queues.ts`). */
export const LOCK_QUEUES = "lock-queues";

/** The node can invalidate only up to a given version, so that a retry spares entries written since. */
export const INVALIDATE_UP_TO = "invalidate-up-to";

/** The node tells tags of equal hash apart, and retires old rules (`store/invalidation-table.ts`). */
export const TAG_CHECKSUMS = "tag-checksums";

/**
 * The node takes part in graceful shutdown and in recovery from a lost majority
 * (`recovery/majority-loss-recovery.ts`).
 */
export const RECOVERY = "recovery";

/**
 * The node merges clusters slot by slot (`recovery/cluster-merge.ts`), and knows new nodes' probation.
 */
export const MERGE = "merge";

/**
 * The node supports Redis databases 1 to 15 and very long Redis keys. Both are stored under specially encoded
 * keys (`base/keys/redis-key-encoding.ts`).
 */
export const DATABASES = "databases";

/** Capability: the node edits hashes, sets and sorted sets, and lets a client briefly reserve a key. */
export const COLLECTIONS = "collections";

/**
 * The node reads parts of collections and replicates their changes as patches. It also supports lists,
 * expiring hash fields, collections of more than 65,536 members, and the request `scanOwned`.
 */
export const PATCHES = "patches";

/** Capability: the node offers key change events, pub/sub for SDK clients, and Redis sharded pub/sub. */
export const EVENTS = "events";

/** Capability: the node passes a client's key scan or count on to a member that the client cannot reach. */
export const PROXY = "proxy";

/** The node lists a slot's keys in hash order if a scan's cursor asks for that (`read/hash-cursor.ts`). */
export const HASH_ORDER = "hash-order";

/** The node groups uneven zones when it plans a ring (`ring/zone-groups.ts`), and announces its memory. */
export const ZONE_GROUPS = "zone-groups";

/** The node can return a counter's expiry with the result of an increment. */
export const COUNTER_EXPIRY = "counter-expiry";

/**
 * The node compares and touches a large value by its head alone (`store/value-head.ts`), and takes the
 * compare-and-set of a large collection as a difference (`collections/revision.ts`).
 */
export const HEADS = "heads";

/** The node keeps the version of the data that a write builds on (`replica/derived-writes.ts`). */
export const DATA_VERSIONS = "data-versions";

/** The client's near cache takes invalidated tags and prefixes from the change log, and keeps the rest. */
export const FOLLOW_RULES = "follow-rules";

/** The node reports its versions of many keys at once (`read/read-confirmations.ts`). */
export const VERSION_QUERIES = "version-queries";

/** The node hands `async` writes over to a new first replica (`coordinator/owner-handover.ts`). */
export const OWNER_HANDOVER = "owner-handover";

/** The client takes a lane for its versions from heartbeat replies (`cluster/version-lanes.ts`). */
export const VERSION_LANES = "version-lanes";

/** The node sends and accepts Paxos promises with a history (`quorum/outcome-from-histories.ts`). */
export const WRITE_HISTORIES = "write-histories";

/** The node compares a slot entry by entry, and sends only what differs (`repair/slot-comparison.ts`). */
export const FINGERPRINTS = "fingerprints";

/** The node answers a pull with packed records, and takes such a reply (`store/packed-records.ts`). */
export const PACKED_COPIES = "packed-copies";

/** The node keeps the place of a member that says that it is saving or loading its snapshot. */
export const KEEP_PLACE = "keep-place";

/**
 * A node announces this capability if it loaded a snapshot, until it looks for a cluster again without that
 * data. It gives the node priority as a founder. Other capabilities depend only on the software release.
 */
export const IS_WARM = "is-warm";

/** The capabilities that stay off until every ring member has them. */
export const CLUSTER_CAPABILITIES: readonly string[] = [
  LOADS,
  EXACT,
  TRANSACTIONS,
  PURGES,
  RECOVERY,
  MERGE,
  DATABASES,
  COLLECTIONS,
  EVENTS,
  PATCHES,
  ZONE_GROUPS,
];
