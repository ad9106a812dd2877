// The options of a node's core, with their defaults. `resolveNodeCoreOptions` is the only place that checks
// them.

import { checkInteger, checkName, checkOneOf, invalidOption } from "../base/errors.ts";
import { isZone, type MemberId } from "../base/ids.ts";
import { interned } from "../base/text/string-interning.ts";
import { READ_MODES, type ReadMode, WRITE_MODES, type WriteMode } from "./messages/values.ts";
import { REPLICA_TIMEOUT_MS } from "./shared/failover-timing.ts";

export const RECOVER_MODES = ["replaced", "always", "never"] as const;

/** The policy for forming a new cluster after most members are lost (`recovery/majority-loss-rules.ts`). */
export type RecoverMode = (typeof RECOVER_MODES)[number];

/** Timing and limits of failure detection (see `membership/membership.ts` for the formulas). */
export interface MembershipOptions {
  /** Milliseconds between probes. Lower detects failures sooner, with more false alarms. @default 500 */
  readonly probeIntervalMs: number;
  /** Milliseconds to wait for the ack of a direct probe; less than `probeIntervalMs`. @default 200 */
  readonly probeTimeoutMs: number;
  /** How many members are asked for an indirect probe (SWIM ping-req). @default 3 */
  readonly indirectProbes: number;
  /** The shortest suspicion timeout, as a multiple of `probeIntervalMs`. @default 4 */
  readonly suspicionMult: number;
  /** The longest suspicion timeout, as a multiple of the shortest. @default 6 */
  readonly suspicionMaxMult: number;
  /**
   * A node that sees signs of its own slowness probes less often (the Lifeguard extension of SWIM). This is
   * the largest factor by which it stretches the probe interval. @default 8
   */
  readonly awarenessMax: number;
  /** Milliseconds between gossip rounds. @default 100 */
  readonly gossipIntervalMs: number;
  /** How many members receive each gossip round. @default 3 */
  readonly gossipNodes: number;
  /**
   * Each membership update is gossiped `retransmitMult` x ceil(log10(n + 1)) times among n members. Lower
   * saves traffic but loses updates: at 4, in a ring of 90, a member misses one update in 3,000. @default 6
   */
  readonly retransmitMult: number;
  /** Milliseconds between exchanges of the whole member table; longer above 32 members. @default 15000 */
  readonly syncIntervalMs: number;
  /** Milliseconds between attempts to reach a dead member or an unknown seed. @default 2000 */
  readonly healIntervalMs: number;
  /** Milliseconds for which a member must be dead before it may be removed from the ring. @default 60000 */
  readonly deadGraceMs: number;
  /**
   * For how many milliseconds a node keeps running quorum operations after it has lost contact with most
   * members (liveness/membership-lease.ts). At most `deadGraceMs`. A lower value rejects calls sooner in a
   * network partition. Below 1000, a late heartbeat is enough to cause rejections.
   * @default 5000, or half of `deadGraceMs` if that is less
   */
  readonly leaseMs: number;
  /** The shortest time between two batches of member evictions, in milliseconds. @default 30000 */
  readonly evictionSpacingMs: number;
}

/** The configuration of a {@link NodeCore}, with all defaults filled in. */
export interface NodeCoreOptions {
  readonly id: MemberId;
  /** The `host:port` that this node advertises to other nodes and clients. */
  readonly address: string;
  readonly zone: string;
  /** The zone to use if `zone` is empty and the cluster treats each machine as a zone. @default "" */
  readonly machineZone: string;
  /** This node's relative share of the slots: an integer from 1 to 64. @default 1 */
  readonly weight: number;
  /** The boot number: the start time in Unix ms, greater than at any earlier start with the same id. */
  readonly generation: number;
  /** Addresses of nodes to join. With no seeds, this node bootstraps a new cluster. */
  readonly seeds: readonly string[];
  readonly clusterName: string;
  /** A new random cluster ID if this node bootstraps the cluster; "" if it learns the ID from a seed. */
  readonly clusterId: string;
  /** Whether this node bootstraps only for lack of seeds, and so may have a cluster. @default false */
  readonly mayHaveCluster: boolean;
  /** Copies of each key, 1 to 7; the same on all nodes. @default 3 */
  readonly replicas: number;
  /** The policy for forming a new cluster after most members are lost. @default "replaced" */
  readonly recover: RecoverMode;
  /** How long a new node waits outside the ring (`rebalance/probation.ts`). @default 0 */
  readonly probationMs: number;
  readonly defaultWrite: WriteMode;
  readonly defaultRead: ReadMode;
  /** The largest value that the node accepts. @default 8 MiB */
  readonly valueBytesMax: number;
  /** The largest collection. @default valueBytesMax */
  readonly collectionBytesMax: number;
  readonly membership: MembershipOptions;
  readonly replication: ReplicationOptions;
}

export interface ReplicationOptions {
  /**
   * How long a coordinator waits for a replica before it asks again. An acknowledged write waits three times
   * as long before it stores a hint. @default 150 ms
   */
  readonly replicaTimeoutMs: number;
  /** The longest time that a node works on one request. Clients retry elsewhere sooner. @default 2000 ms */
  readonly requestMsMax: number;
  /** The most requests in flight on this node; more are refused with ERR_OVERLOADED. @default 50000 */
  readonly pendingMax: number;
  /** A replica rejects a write whose timestamp is more than this far in the future. @default 500 ms */
  readonly clockSkewMsMax: number;
  /** The most hints kept for one replica. Anti-entropy repairs further missed writes. @default 200000 */
  readonly hintsPerTargetMax: number;
  /** The most bytes of hints for one replica. All replicas together get 4 times as much. @default 64 MiB */
  readonly hintBytesPerTargetMax: number;
  /** How long a hint is kept. After that, anti-entropy repairs its slot. @default 10 minutes */
  readonly hintWindowMs: number;
  /** The most unacknowledged hints in flight to one replica. @default 64 */
  readonly hintsInFlightMax: number;
  /** The most write records kept to deduplicate retries; the oldest are dropped. @default 250000 */
  readonly operationsMax: number;
  /** How many 250 ms heartbeats a peer may miss before its connection is dropped. @default 2 */
  readonly missedHeartbeatsMax: number;
}

export const MEMBERSHIP_DEFAULTS: MembershipOptions = Object.freeze({
  probeIntervalMs: 500,
  probeTimeoutMs: 200,
  indirectProbes: 3,
  suspicionMult: 4,
  suspicionMaxMult: 6,
  awarenessMax: 8,
  gossipIntervalMs: 100,
  gossipNodes: 3,
  retransmitMult: 6,
  syncIntervalMs: 15_000,
  healIntervalMs: 2_000,
  deadGraceMs: 60_000,
  leaseMs: 5_000,
  evictionSpacingMs: 30_000,
});

/** The default of `operationsMax`. It is a named constant so that the simulator can lower it. */
const OPERATIONS_MAX = 250_000;

export const REPLICATION_DEFAULTS: ReplicationOptions = Object.freeze({
  replicaTimeoutMs: REPLICA_TIMEOUT_MS,
  requestMsMax: 2_000,
  pendingMax: 50_000,
  clockSkewMsMax: 500,
  hintsPerTargetMax: 200_000,
  hintBytesPerTargetMax: 64 * 1024 * 1024,
  hintWindowMs: 600_000,
  hintsInFlightMax: 64,
  operationsMax: OPERATIONS_MAX,
  missedHeartbeatsMax: 2,
});

/** The input of {@link resolveNodeCoreOptions}: the node's identity is required, the rest has defaults. */
export interface NodeCoreInput
  extends Partial<Omit<NodeCoreOptions, "id" | "address" | "generation" | "membership" | "replication">>,
    Pick<NodeCoreOptions, "address" | "generation"> {
  readonly id: string;
  readonly membership?: Partial<MembershipOptions>;
  readonly replication?: Partial<ReplicationOptions>;
}

/**
 * Fills in the defaults, then validates each option and the constraints between options.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming the field and the value received
 */
export function resolveNodeCoreOptions(input: NodeCoreInput): NodeCoreOptions {
  const valueBytesMax = input.valueBytesMax ?? 8 * 1024 * 1024;
  const options: NodeCoreOptions = {
    id: interned(checkName("name", input.id)),
    address: input.address,
    zone: input.zone ?? "",
    machineZone: input.machineZone ?? "",
    recover: input.recover ?? "replaced",
    probationMs: input.probationMs ?? 0,
    weight: input.weight ?? 1,
    generation: input.generation,
    seeds: Object.freeze([...(input.seeds ?? [])]),
    clusterName: input.clusterName ?? "ringhold",
    clusterId: input.clusterId ?? "",
    mayHaveCluster: input.mayHaveCluster ?? false,
    replicas: input.replicas ?? 3,
    defaultWrite: input.defaultWrite ?? "quorum",
    defaultRead: input.defaultRead ?? "one",
    valueBytesMax,
    collectionBytesMax: input.collectionBytesMax ?? valueBytesMax,
    membership: resolveMembership(input.membership ?? {}),
    replication: Object.freeze({ ...REPLICATION_DEFAULTS, ...input.replication }),
  };
  checkInteger("weight", options.weight, 1, 64);
  checkInteger("replicas", options.replicas, 1, 7);
  checkInteger("generation", options.generation, 1, Number.MAX_SAFE_INTEGER);
  checkInteger("valueBytesMax", options.valueBytesMax, 1, 256 * 1024 * 1024);
  checkOneOf("recover", options.recover, RECOVER_MODES);
  checkOneOf("write", options.defaultWrite, WRITE_MODES);
  checkOneOf("read", options.defaultRead, READ_MODES);
  if (!isZone(options.zone)) {
    throw invalidOption("zone", "at most 64 characters of A-Z a-z 0-9 . _ -", options.zone);
  }
  checkName("cluster", options.clusterName);
  for (const [name, value] of [options.membership, options.replication].flatMap(Object.entries)) {
    checkInteger(name, value, 1, Number.MAX_SAFE_INTEGER);
  }
  if (options.membership.probeTimeoutMs >= options.membership.probeIntervalMs) {
    throw invalidOption("probeTimeoutMs", "less than probeIntervalMs", options.membership.probeTimeoutMs);
  }
  const { leaseMs, deadGraceMs } = options.membership;
  if (leaseMs > deadGraceMs) throw invalidOption("leaseMs", "at most deadGraceMs", leaseMs);
  return Object.freeze(options);
}

function resolveMembership(input: Partial<MembershipOptions>): MembershipOptions {
  const { deadGraceMs = MEMBERSHIP_DEFAULTS.deadGraceMs } = input;
  const leaseMs = Math.min(MEMBERSHIP_DEFAULTS.leaseMs, Math.ceil(deadGraceMs / 2));
  return Object.freeze({ ...MEMBERSHIP_DEFAULTS, leaseMs, ...input });
}
