// The components of a node's core, grouped by feature. `create-components.ts` wires them together.

import type { Hashes } from "../../base/hash.ts";
import type { Prng } from "../../base/prng.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { LargeCollections } from "../collections/large-collections.ts";
import type { LegacyLockWaiters } from "../compatibility/legacy-lock-waiters.ts";
import type { Coordinator } from "../coordinator/coordinator.ts";
import type { AccessReports } from "../eviction/key-access-reports.ts";
import type { PinnedQuota } from "../eviction/pinned-quota.ts";
import type { KeyChanges } from "../feeds/key-changes.ts";
import type { Channels } from "../feeds/pub-sub-channels.ts";
import type { SubscriberQueues } from "../feeds/subscriber-queues.ts";
import type { InvalidationSync } from "../invalidation/invalidation-sync.ts";
import type { LoadLeases } from "../loading/load-leases.ts";
import type { LockQueues } from "../locks/lock-queues.ts";
import type { PurgeNotices } from "../purge/purge-notices.ts";
import type { Probation } from "../rebalance/probation.ts";
import type { CopyScheduler } from "../repair/copy-scheduler.ts";
import type { HintedHandoff } from "../repair/hinted-handoff.ts";
import type { CatchUp } from "../repair/missed-write-catch-up.ts";
import type { CopyCounts } from "../repair/slot-copy-job.ts";
import type { SnapshotHandoff } from "../repair/snapshot-handoff.ts";
import type { OperationTable } from "../replica/deduplication-table.ts";
import type { Acceptor } from "../replica/paxos-acceptor.ts";
import type { Promises } from "../replica/paxos-promises.ts";
import type { PendingCutoffs } from "../replica/pending-cutoffs.ts";
import type { Replica } from "../replica/replica.ts";
import type { WarmStart } from "../shared/warm-start.ts";
import type { ChangeLog } from "../store/change-log.ts";
import type { Store } from "../store/store.ts";
import type { CommitParticipant } from "../transactions/commit-participant.ts";
import type { ClientDispatcher } from "./client-dispatcher.ts";
import type { ClockSkewMonitor } from "./clock-skew-monitor.ts";
import type { Cluster } from "./cluster.ts";
import type { GracefulStop } from "./graceful-stop.ts";
import type { Heartbeats } from "./heartbeats.ts";
import type { IdleDetector } from "./idle-detector.ts";
import type { ViewLease } from "./membership-lease.ts";
import type { MovedSlotCleanup } from "./moved-slot-cleanup.ts";
import type { OutageMonitor } from "./outage-monitor.ts";
import type { PeerDispatcher } from "./peer-dispatcher.ts";
import type { RecoveryComponents } from "./recovery/recovery-components.ts";
import type { RingLifecycle } from "./ring-lifecycle.ts";
import type { SafetyCheck } from "./safe-to-stop-check.ts";
import type { SkewCorrectedClock } from "./skew-corrected-clock.ts";
import type { SnapshotData } from "./snapshot-restore-state.ts";

export interface NodeCorePorts {
  readonly store: Store;
  readonly hashes: Hashes;
  readonly prng: Prng;
  /** The state loaded from a snapshot, apart from its entries, which are already in the store. */
  readonly warm?: WarmStart | undefined;
  /** The log of changed keys that clients poll to invalidate their near caches. */
  readonly changes?: ChangeLog;
}

/** Time, membership and the ring. */
export interface ClusterComponents {
  readonly time: SkewCorrectedClock;
  readonly outbox: Outbox;
  readonly heartbeats: Heartbeats;
  readonly clock: HybridClock;
  readonly clockWatch: ClockSkewMonitor;
  readonly slots: SlotStates;
  readonly loaded: SnapshotData;
  readonly cluster: Cluster;
  readonly lease: ViewLease;
}

/** Eviction that the replicas of a key agree on. */
export interface EvictionComponents {
  readonly notices: PurgeNotices;
  readonly uses: AccessReports;
  readonly quota: PinnedQuota;
}

/** The clients that wait for locks. */
export interface LockComponents {
  readonly legacyLockWaiters: LegacyLockWaiters;
  readonly lockQueues: LockQueues;
}

/** This node's copy of the data. */
export interface ReplicaComponents {
  readonly operations: OperationTable;
  readonly promises: Promises;
  readonly cutoffs: PendingCutoffs;
  readonly transactions: CommitParticipant;
  readonly replica: Replica;
  readonly acceptor: Acceptor;
  readonly largeCollections: LargeCollections;
}

/** Slot transfer, hinted handoff and anti-entropy. */
export interface RepairComponents {
  readonly invalidationSync: InvalidationSync;
  readonly hints: HintedHandoff;
  readonly fill: CopyScheduler;
  readonly snapshotHandoff: SnapshotHandoff;
  readonly copied: CopyCounts;
  readonly catchUp: CatchUp;
}

/** Key events and pub/sub. */
export interface FeedComponents {
  readonly feeds: SubscriberQueues;
  readonly keyChanges: KeyChanges;
  readonly channels: Channels;
}

/** Reads, writes and loads on behalf of clients. */
export interface CoordinatorComponents {
  readonly coordinator: Coordinator;
  readonly loads: LoadLeases;
}

/** Joining, leaving, stopping and recovery. */
export interface LifecycleComponents extends RecoveryComponents {
  readonly probation: Probation;
  readonly ringLifecycle: RingLifecycle;
  readonly stop: GracefulStop;
  readonly outage: OutageMonitor;
  readonly idle: IdleDetector;
}

/** The handlers of messages, and the checks that depend on all other components. */
export interface DispatchComponents {
  readonly clients: ClientDispatcher;
  readonly peers: PeerDispatcher;
  readonly foreignSlots: MovedSlotCleanup;
  readonly safety: SafetyCheck;
}

export type NodeComponents = ClusterComponents &
  EvictionComponents &
  LockComponents &
  ReplicaComponents &
  RepairComponents &
  FeedComponents &
  CoordinatorComponents &
  LifecycleComponents &
  DispatchComponents;
