// One node as a deterministic state machine: wires the parts together and routes each input to its handler.
//
//   input --> peers      peer messages    --> cluster        membership, the current and the planned ring
//         |                               --> replica        this node's data
//         |                               --> fill, hints, catch-up    transfer, handoff, anti-entropy
//         --> clients    client requests  --> coordinator    --> the local and remote replicas
//         --> ring lifecycle              joining, leaving, and committing ring changes
//
// Each step handles the input, recomputes the ring from the member records, and then acts on the result, for
// example by copying slots that a new ring has moved to this node.

import type { Hashes } from "../base/hash.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import type { ClusterView } from "./cluster/cluster-view.ts";
import { HybridClock, stampOf } from "./cluster/hybrid-clock.ts";
import { Outbox } from "./cluster/outbox.ts";
import { SlotStates } from "./cluster/slot-states.ts";
import { LargeCollections } from "./collections/large-collections.ts";
import { Coordinator } from "./coordinator/coordinator.ts";
import { AccessReports } from "./eviction/key-access-reports.ts";
import { PinnedQuota } from "./eviction/pinned-quota.ts";
import { KeyChanges } from "./feeds/key-changes.ts";
import { Channels, type Subscribers } from "./feeds/pub-sub-channels.ts";
import { SubscriberQueues } from "./feeds/subscriber-queues.ts";
import { InvalidationSync } from "./invalidation/invalidation-sync.ts";
import { LoadLeases } from "./loading/load-leases.ts";
import { LegacyLockWaiters } from "./locks/legacy-lock-waiters.ts";
import { LockQueues } from "./locks/lock-queues.ts";
import { PURGES, RECOVERY } from "./messages/capabilities.ts";
import type { PeerMessage } from "./messages/message.ts";
import { MessageIds } from "./messages/message-ids.ts";
import type { Entry, ReadScope } from "./messages/values.ts";
import type { Bootstrap } from "./node/bootstrap.ts";
import { ClientDispatcher } from "./node/client-dispatcher.ts";
import { ClockSkewMonitor } from "./node/clock-skew-monitor.ts";
import { Cluster, type ClusterListener } from "./node/cluster.ts";
import { GracefulStop } from "./node/graceful-stop.ts";
import { HEARTBEAT_MS, Heartbeats } from "./node/heartbeats.ts";
import { IdleDetector } from "./node/idle-detector.ts";
import { ViewLease } from "./node/membership-lease.ts";
import { MovedSlotCleanup } from "./node/moved-slot-cleanup.ts";
import { OutageMonitor } from "./node/outage-monitor.ts";
import { PeerDispatcher } from "./node/peer-dispatcher.ts";
import type { ClusterMerge } from "./node/recovery/cluster-merge.ts";
import type { IsolationGuard } from "./node/recovery/isolation-guard.ts";
import type { Recovery } from "./node/recovery/majority-loss-recovery.ts";
import { createRecoveryComponents } from "./node/recovery/recovery-components.ts";
import { RingLifecycle } from "./node/ring-lifecycle.ts";
import { SafetyCheck, type SafetyVerdict } from "./node/safe-to-stop-check.ts";
import { SkewCorrectedClock } from "./node/skew-corrected-clock.ts";
import { SnapshotData } from "./node/snapshot-restore-state.ts";
import type { NodeCoreOptions } from "./options.ts";
import { PurgeLog } from "./purge/evicted-keys-log.ts";
import { SlotPeers } from "./purge/other-slot-holders.ts";
import { PurgeHistory } from "./purge/purge-history.ts";
import { PurgeNotices } from "./purge/purge-notices.ts";
import type { TaskContext } from "./quorum/in-flight-tasks.ts";
import { NOT_ALONE } from "./read/reads.ts";
import { Probation } from "./rebalance/probation.ts";
import { changeStatus } from "./rebalance/ring-change-status.ts";
import { CopyScheduler } from "./repair/copy-scheduler.ts";
import { HintedHandoff } from "./repair/hinted-handoff.ts";
import { CatchUp } from "./repair/missed-write-catch-up.ts";
import { type CopyCounts, noCopies } from "./repair/slot-copy-job.ts";
import { OperationTable } from "./replica/deduplication-table.ts";
import { Acceptor } from "./replica/paxos-acceptor.ts";
import { Promises } from "./replica/paxos-promises.ts";
import { Replica } from "./replica/replica.ts";
import { ORIGIN_MAX } from "./replica/write-intents.ts";
import { type Tolerance, toleranceOf } from "./ring/fault-domains.ts";
import type { Ring } from "./ring/ring.ts";
import { isPinned } from "./shared/entry-metadata.ts";
import type { StopKind, WarmStart } from "./shared/warm-start.ts";
import type { ClusterStanding, Effect, Input, Machine, Now } from "./state-machine.ts";
import { countUnderReplicated, type NodeStatus, nodeStatus } from "./status.ts";
import type { ChangeLog } from "./store/change-log.ts";
import { BATCH_SEQ_MIN, isPrepared } from "./store/entry.ts";
import type { Store } from "./store/store.ts";
import { CommitParticipant } from "./transactions/commit-participant.ts";

/** Interval of periodic background work that needs no precise timing. */
const HOUSEKEEPING_MS = 50;
/** Interval of background work on an idle node. It equals the heartbeat interval, to save wakeups. */
const HOUSEKEEPING_MS_IDLE = HEARTBEAT_MS;
/** The most expired entries and old tombstones that one sweep handles: about a millisecond of work. */
const SWEEP_BUDGET = 500;
/** The most expired entries that one sweep handles while the node is busy with client requests. */
const SWEEP_BUDGET_SERVING = 100;
/** The pause between two expiry sweeps while work remains. It caps expiry at 50,000 entries a second. */
const SWEEP_AGAIN_MS = 10;

/** A snapshot may lack the writes of this many ms before it, because of replication lag and clock skew. */
const LATE_WRITES_MS = 5_000;

export interface NodeCorePorts {
  readonly store: Store;
  readonly hashes: Hashes;
  readonly prng: Prng;
  /** The state loaded from a snapshot, apart from its entries, which are already in the store. */
  readonly warm?: WarmStart | undefined;
  /** The log of changed keys that clients poll to invalidate their near caches. */
  readonly changes?: ChangeLog;
}

/** The deterministic state machine of one node. `state-machine.ts` has the contract with its driver. */
export class NodeCore implements Machine<Input, Effect> {
  readonly #options: NodeCoreOptions;
  readonly #store: Store;
  readonly #startedMs: number;
  readonly #outbox: Outbox;
  readonly #time: SkewCorrectedClock;
  readonly #cluster: Cluster;
  readonly #heartbeats: Heartbeats;
  readonly #slots = new SlotStates();
  readonly #foreignSlots: MovedSlotCleanup;
  readonly #clock: HybridClock;
  readonly #clockWatch: ClockSkewMonitor;
  readonly #promises: Promises;
  readonly #operations: OperationTable;
  readonly #transactions: CommitParticipant;
  readonly #hints: HintedHandoff;
  readonly #fill: CopyScheduler;
  readonly #copied: CopyCounts = noCopies();
  readonly #catchUp: CatchUp;
  readonly #lease: ViewLease;
  readonly #coordinator: Coordinator;
  readonly #ringLifecycle: RingLifecycle;
  readonly #clients: ClientDispatcher;
  readonly #changes: ChangeLog | undefined;
  readonly #feeds: SubscriberQueues;
  readonly #channels: Channels;
  readonly #loads: LoadLeases;
  readonly #legacyLockWaiters: LegacyLockWaiters;
  readonly #lockQueues: LockQueues;
  readonly #largeCollections = new LargeCollections();
  readonly #invalidationSync: InvalidationSync;
  readonly #peers: PeerDispatcher;
  readonly #bootstrap: Bootstrap;
  readonly #loaded: SnapshotData;
  readonly #notices: PurgeNotices;
  readonly #uses: AccessReports;
  readonly #quota: PinnedQuota;
  readonly #safety: SafetyCheck;
  readonly #stop: GracefulStop;
  readonly #recovery: Recovery;
  readonly #merge: ClusterMerge;
  readonly #isolation: IsolationGuard;
  readonly #probation: Probation;
  readonly #outage: OutageMonitor;
  readonly #idle: IdleDetector;
  #housekeepingMs: number;
  #sweepMs: number;
  /** How far the wall clock has jumped forward since the last step. */
  #leapMs = 0;
  #underReplicated = { key: "", count: SLOT_COUNT };
  #tolerance: { key: string; tolerates: Tolerance } = { key: "", tolerates: "nothing" };

  constructor(options: NodeCoreOptions, ports: NodeCorePorts, now: Now) {
    const { replication } = options;
    const { store, hashes, prng, warm, changes } = ports;
    const { clockSkewMsMax } = replication;
    const slots = this.#slots;
    this.#options = options;
    this.#store = store;
    this.#startedMs = now.monoMs;
    this.#housekeepingMs = now.monoMs;
    this.#sweepMs = now.monoMs;
    const time = new SkewCorrectedClock(now, {
      jumped: () => this.#heartbeats.wallClockSet(),
      leapt: (ms) => {
        this.#leapMs += ms;
      },
    });
    const outbox = new Outbox((member) => this.#cluster.membership.get(member)?.address);
    const heartbeats = new Heartbeats(
      { missedMax: replication.missedHeartbeatsMax, leaseMs: options.membership.leaseMs },
      outbox,
    );
    const clock = new HybridClock(clockSkewMsMax);
    this.#time = time;
    this.#outbox = outbox;
    this.#heartbeats = heartbeats;
    this.#clock = clock;
    const loaded = new SnapshotData(store, warm);
    this.#loaded = loaded;
    const parts = {
      ...{ options, hashes, prng, heartbeats, slots },
      formerMembers: () => loaded.formerMembers,
      // In a ring of two, eviction does not wait for recovery. A quorum of two replicas needs both, so the
      // survivor has every quorum write, and can evict the other node once that process is known to be gone.
      isAwaitingRecovery: () =>
        options.recover !== "never" &&
        this.#cluster.ringMemberIds().length > 2 &&
        this.#recovery.isMajorityLost,
    };
    const cluster = new Cluster(parts, this.#listener(), now);
    this.#cluster = cluster;
    const messageIds = new MessageIds(prng.fork("message ids"));
    const nextId = () => messageIds.next();
    const isTimeKnown = (at: Now) => this.#clockWatch.isTimeKnown(at);
    const peers = new SlotPeers(cluster);
    const log = new PurgeLog();
    const purges = new PurgeHistory({ log, store, slots, peers }, loaded.isKept);
    const shared = { store, clock, view: cluster, outbox, slots, nextId, isTimeKnown, purges };
    const suspect = (key: string) => this.#coordinator.reads.suspect(key);
    const notices = new PurgeNotices({
      ...shared,
      log,
      suspect,
      mayBeStale: (member, slot, at) => this.#askToCompare(member, slot, at),
    });
    const uses = new AccessReports({ ...shared, peers });
    const quota = new PinnedQuota(shared);
    this.#notices = notices;
    this.#uses = uses;
    this.#quota = quota;
    store.listen({
      purged: (purged, tombstone) => purges.purged(purged, tombstone),
      used: (slot, hash) => uses.used(slot, hash),
      idle: (slot, hash) => uses.idle(slot, hash),
    });
    this.#clockWatch = new ClockSkewMonitor({ time, heartbeats, clock, cluster, outbox, clockSkewMsMax });
    const operations = new OperationTable(replication.operationsMax);
    const legacyLockWaiters = new LegacyLockWaiters(store, outbox);
    this.#legacyLockWaiters = legacyLockWaiters;
    const lockQueues = new LockQueues(store, outbox);
    this.#lockQueues = lockQueues;
    const onStored = (entry: Entry, at: Now) => {
      this.#loads.stored(entry.key, entry.version, at);
      this.#largeCollections.stored(entry, at.monoMs);
      legacyLockWaiters.stored(entry);
      lockQueues.stored(entry.key, at);
      if (isPrepared(entry)) transactions.prepared(entry, at);
      if (isPinned(entry) || (store.eviction === "volatile" && entry.expiresAt === 0)) quota.maybeReport(at);
    };
    const transactions = new CommitParticipant({
      ...shared,
      requestMsMax: replication.requestMsMax,
      call: (request, then, at) => this.#coordinator.call(request, then, at),
      restartedMs: () =>
        warm !== undefined && warm.genesisId !== this.#bootstrap.id ? now.wallMs : undefined,
      onSettled: onStored,
      repair: (key, at) => this.#coordinator.reads.repair(key, at),
    });
    const promises = new Promises();
    const originOf = (member: MemberId) => Math.min(ORIGIN_MAX, hashes.hash32(member));
    const origin = originOf(options.id);
    const copies = { ...shared, operations, promises, transactions, clockSkewMsMax, onStored };
    const replica = new Replica({ ...copies, onDemand: (slot) => this.#fill.demand(slot) });
    const acceptor = new Acceptor(copies, replica);
    this.#invalidationSync = new InvalidationSync(shared);
    const hints = new HintedHandoff({
      ...shared,
      options: replication,
      shouldThrottle: (at) => this.#clients.isBusy(at),
      repair: (key, at) => this.#coordinator.reads.repair(key, at),
      clearOwn: (message, at) => replica.clear(message, at),
      acceptor,
    });
    const fill = new CopyScheduler({
      ...shared,
      leftGraceMs: options.membership.deadGraceMs,
      startedMs: now.monoMs,
      loadedVersion: warm === undefined ? undefined : stampOf(warm.wallMs - LATE_WRITES_MS),
      received: this.#copied,
      loaded,
      isAnyWarm: () => cluster.isAnyWarm,
      // If writes go to all replicas, any one trusted copy has them all.
      mustForget: (copies) =>
        cluster.allSupport(RECOVERY) && (options.defaultWrite !== "all" || copies === 0),
      isServing: (at) => this.#clients.isServing(at),
      lags: (member, key, slot, at) => hints.add(member, { key, slot }, at),
      mayBeStale: (member, slot, at) => this.#askToCompare(member, slot, at),
      hasHint: (key) => hints.has(key),
      suspect,
      isDead: (entry) => replica.isDead(entry),
      copied: (entry, slot, at) => {
        replica.copied(entry, slot, at);
        if (isPrepared(entry) && slots.isWarming(slot)) loaded.preparedKeys.add(entry.key);
      },
      promises,
      transactions,
    });
    const catchUp = new CatchUp({
      ...shared,
      flagShared: (member) => this.#flagShared(member),
      flagForRepair: (flagged) => {
        for (const slot of flagged) slots.flagForRepair(slot);
      },
    });
    this.#lease = new ViewLease({
      self: options.id,
      leaseMs: options.membership.leaseMs,
      ringMemberIds: () => cluster.ringMemberIds(),
      answeredMs: (member) => heartbeats.answeredMs(member),
    });
    const feeds = new SubscriberQueues({
      ...shared,
      onWatching: (isWatching) => store.observe?.(isWatching ? keyChanges : undefined),
    });
    const keyChanges: KeyChanges = new KeyChanges({ ...shared, feeds });
    const channels = new Channels({ ...shared, feeds, valueBytesMax: options.valueBytesMax });
    this.#feeds = feeds;
    this.#channels = channels;
    const coordinator = new Coordinator(
      {
        keyChanges,
        ...{ ...shared, replica, acceptor, transactions, hints, quota, options: replication, origin },
        originOf,
        nextOperation: operationNames(origin, options.generation),
      },
      {
        isBehind: () => catchUp.isBehind,
        writeObstacle: (at) => this.#clockWatch.writeObstacle(at),
        readObstacle: (at) => this.#clockWatch.readObstacle(at),
        hasLease: (at) => this.#lease.isHeld(at) && !this.#isolation.mayBeBehind,
        silenceMs: (at) => this.#lease.silenceMs(at),
        valueBytesMax: options.valueBytesMax,
      },
      nextId,
    );
    const machineZone = options.zone === "" ? options.machineZone : "";
    const probation = new Probation(options.probationMs);
    const ringLifecycle = new RingLifecycle({
      probation,
      cluster,
      fill,
      hints,
      slots,
      outbox,
      machineZone,
      copied: this.#copied,
    });
    const failRequests = (at: Now): void => coordinator.giveUp(at);
    const { bootstrap, isolation, recovery, merge } = createRecoveryComponents(
      { ...shared, ...parts, cluster, loaded, probation, failRequests },
      now,
    );
    this.#probation = probation;
    this.#isolation = isolation;
    this.#merge = merge;
    this.#bootstrap = bootstrap;
    this.#recovery = recovery;
    this.#stop = new GracefulStop({
      ...shared,
      cluster,
      hints,
      ringLifecycle,
      hasSnapshots: warm !== undefined,
    });
    this.#outage = new OutageMonitor(cluster, outbox);
    this.#idle = new IdleDetector({ cluster, isInSync: () => this.#isInSync() }, now);
    this.#loads = new LoadLeases({
      outbox,
      writePlaceholder: (key, at, then) => coordinator.writePlaceholder(key, at, then),
      find: (key, at, then) => coordinator.reads.find(key, at, then),
    });
    this.#changes = changes;
    const services = { ...shared, cluster, heartbeats, coordinator, fill, uses, feeds, channels };
    const waiters = { loads: this.#loads, legacyLockWaiters, lockQueues };
    const clients = new ClientDispatcher({
      ...services,
      ...waiters,
      options,
      ringLifecycle,
      recovery,
      changes,
    });
    this.#promises = promises;
    this.#operations = operations;
    this.#transactions = transactions;
    this.#hints = hints;
    this.#fill = fill;
    this.#catchUp = catchUp;
    this.#coordinator = coordinator;
    this.#ringLifecycle = ringLifecycle;
    this.#clients = clients;
    this.#foreignSlots = new MovedSlotCleanup(services);
    this.#safety = new SafetyCheck(services);
    this.#peers = new PeerDispatcher({
      ...services,
      replica,
      acceptor,
      transactions,
      hints,
      catchUp,
      clients,
      invalidationSync: this.#invalidationSync,
      notices,
      quota,
      safety: this.#safety,
      stop: this.#stop,
      merge,
      isolation,
      loaded,
      isInSync: () => this.#isInSync(),
    });
    cluster.refresh(time.at(now));
  }

  /** The cluster ID; "" while unknown. The handshake carries it. */
  get genesisId(): string {
    return this.#bootstrap.id;
  }

  /** Whether this node has copied its slots and serves requests: it is `active`, or on probation. */
  get isReady(): boolean {
    return this.#isActive() || (this.#probation.isReady && this.#cluster.ring !== undefined);
  }

  #isActive(): boolean {
    return this.#cluster.own.ringState === "active";
  }

  /** What this node says about its cluster in a handshake. */
  standing(now: Now): ClusterStanding {
    return this.#merge.standing(now);
  }

  /**
   * How far this node's newest snapshot can be trusted if the node stops now; `undefined` as after a crash.
   */
  get stopKind(): StopKind | undefined {
    if (this.#stop.isOutlived || this.#isolation.mayBeBehind) return "outlived";
    if (this.lineage !== undefined) return "clean";
    return this.#loaded.isKept ? this.#loaded.stop : undefined;
  }

  /** Whether the graceful shutdown has finished, so that the process may exit. */
  get mayExit(): boolean {
    return this.#stop.isDone;
  }

  /** Whether this node would join the cluster `genesisId`. Used while the node has no cluster yet. */
  wouldJoin(genesisId: string, now: Now): boolean {
    return this.#bootstrap.wouldJoin(genesisId, now);
  }

  /**
   * The cluster ID and ring members to record in a snapshot. `undefined` while this node is still copying
   * data from other replicas: an incomplete snapshot must not replace the previous one.
   */
  get lineage(): Pick<WarmStart, "genesisId" | "members"> | undefined {
    const { ring, membership } = this.#cluster;
    if (ring === undefined || !this.#cluster.mayBeInSync(this.#cluster.self) || this.#slots.warmingCount > 0)
      return undefined;
    const members = ring.members
      .flatMap(({ id }) => membership.get(id) ?? [])
      .map(({ id, address, zone, weight, generation }) => ({ id, address, zone, weight, generation }));
    return { genesisId: this.#bootstrap.id, members };
  }

  /** Whether a client request arrived recently, so that background work should yield. */
  isServing(realNow: Now): boolean {
    return this.#clients.isServing(realNow);
  }

  /** The SDK clients' channel subscriptions on this node. */
  get subscribers(): Subscribers {
    return this.#channels;
  }

  get view(): ClusterView {
    return this.#cluster;
  }

  /**
   * Fast path for a `get` that the local copy can answer. Returns the entry, `undefined` for a miss, or
   * {@link NOT_ALONE} if the request must go through `step`. Changes only the entry's eviction statistics.
   * The caller must first report any event-loop stall, as it must before `step`.
   */
  getAlone(
    key: string,
    read: ReadScope,
    realNow: Now,
    select?: Uint8Array,
  ): Entry | undefined | typeof NOT_ALONE {
    const now = this.#time.at(realNow);
    this.#idle.noteWork(now);
    return this.#leapMs > 0 ? NOT_ALONE : this.#coordinator.reads.getAlone(key, read, now, select);
  }

  /** Returns a value's buffer to the store's pool once the reply is sent. Nothing else may refer to it. */
  giveBack(value: Uint8Array): void {
    this.#store.giveBack?.(value);
  }

  /** The wall time that the nodes agree on, in Unix ms. It decides when entries expire. */
  wallMs(realNow: Now): number {
    return this.#time.at(realNow).wallMs;
  }

  step(input: Input, realNow: Now): readonly Effect[] {
    const now = this.#timeAt(realNow);
    this.#operations.setTime(now.monoMs);
    this.#take(input, now, realNow);
    this.#coordinator.flush(now);
    this.#cluster.refresh(now);
    this.#bootstrap.review(now);
    if (isUpkeep(input)) this.#loaded.isFullRestart ||= this.#cluster.isFullRestart;
    // Client and peer messages are frequent. Advance the ring state after them only if membership or slot
    // copying has progressed.
    const isDue = isUpkeep(input) || this.#ringLifecycle.hasProgressed;
    if (isDue && !this.#merge.isForgetPending) this.#ringLifecycle.advance(now);
    this.#feeds.flush(now);
    this.#idle.stepped(input, now);
    return this.#outbox.take();
  }

  deadline(): number {
    const idleDelayMs = this.#idle.isIdle ? HOUSEKEEPING_MS_IDLE - HOUSEKEEPING_MS : 0;
    return Math.min(
      this.#peers.deadline(),
      this.#coordinator.deadline(),
      this.#fill.deadline(),
      this.#feeds.deadline(),
      this.#housekeepingMs + idleDelayMs,
      this.#sweepMs + idleDelayMs,
    );
  }

  /** Returns the node's status, as served at /status. Cheap unless the membership or the ring changed. */
  status(now: Now): NodeStatus {
    const cluster = this.#cluster;
    const records = cluster.membership.records();
    return nodeStatus({
      options: this.#options,
      genesisId: this.#bootstrap.id,
      ring: cluster.ring,
      records,
      uptimeMs: now.monoMs - this.#startedMs,
      isReachable: (member) => cluster.isUsable(member),
      lacking: (capability) => cluster.lacking(capability),
      change: changeStatus({
        records,
        ringId: cluster.ringId,
        plan: cluster.plan,
        plannedRingId: cluster.plannedRingId,
        preCopy: this.#fill.preCopyProgress,
        warming: this.#fill.warmingProgress,
        monoMs: now.monoMs,
      }),
      copied: this.#copied,
      slots: this.#slots,
      slotsUnderReplicated: this.#countUnderReplicated(),
      slotsUnavailable: this.#outage.slotsUnavailable,
      isMajorityLost: this.#recovery.isMajorityLost,
      wouldKeepEntries: this.#recovery.wouldKeepEntries,
      lastDiscard: this.#outbox.lastDiscard,
      isReady: this.isReady,
      tolerates: this.#tolerates(),
      hints: { count: this.#hints.count, bytes: this.#hints.bytes },
      isInSync: this.#isInSync(),
      pending: this.#coordinator.pending,
      clockSkewMs: this.#clockWatch.skewMs,
      store: this.#store.stats(),
      largeCollections: this.#largeCollections.recent(now.monoMs),
    });
  }

  /**
   * Whether the cluster can lose any one node without losing data, according to the members' replies to the
   * check started at `askedMs`. `undefined` while it waits for replies, up to `SAFETY_TIMEOUT_MS`.
   */
  safety(askedMs: number, now: Now): SafetyVerdict | undefined {
    return this.#safety.verdict(this.status(now), askedMs, now);
  }

  #isInSync(): boolean {
    const slots = this.#slots;
    if (slots.warmingCount > 0 || slots.repairCount > 0 || this.#catchUp.isBehind) return false;
    return this.#coordinator.reads.suspects.size === 0 && this.#hints.count === 0;
  }

  #tolerates(): Tolerance {
    const { ring, membership } = this.#cluster;
    if (ring === undefined) return "nothing";
    const addressOf = (member: MemberId) => membership.get(member)?.address ?? "";
    const key = `${ring.id} ${ring.members.map(({ id }) => addressOf(id)).join()}`;
    if (this.#tolerance.key !== key) this.#tolerance = { key, tolerates: toleranceOf(ring, addressOf) };
    return this.#tolerance.tolerates;
  }

  #countUnderReplicated(): number {
    const { ring, self, viewVersion, membership } = this.#cluster;
    const key = `${viewVersion}:${ring?.id}:${this.#slots.warmingCount}`;
    if (this.#underReplicated.key !== key) {
      const facts = { records: membership.records(), slots: this.#slots, self };
      this.#underReplicated = { key, count: countUnderReplicated(ring, facts) };
    }
    return this.#underReplicated.count;
  }

  /**
   * Returns the time that the nodes agree on. A forward jump of the wall clock may mean that the machine was
   * suspended. This node then stops quorum operations until it hears from its peers, and measures its clock
   * skew again.
   */
  #timeAt(realNow: Now): Now {
    const now = this.#time.at(realNow);
    if (this.#leapMs === 0) return now;
    this.#outbox.event({ type: "clockLeapt", ms: Math.round(this.#leapMs) });
    this.#leapMs = 0;
    this.#lease.end();
    this.#idle.noteWork(now);
    this.#peers.leapt(now);
    this.#clockWatch.review();
    return this.#time.at(realNow);
  }

  #take(input: Input, now: Now, realNow: Now): void {
    switch (input.kind) {
      case "tick":
        this.#tick(now, realNow);
        break;
      case "stall":
        this.#clients.stalled();
        this.#peers.stalled(input.ms, now, realNow);
        this.#recovery.review(now);
        break;
      case "throttled":
        this.#clients.throttled(now);
        break;
      case "gossip":
        this.#peers.gossip(input.from, input.fromAddress, input.message, realNow);
        break;
      case "peer":
        this.#hear(input.from, [input.message], now, realNow);
        break;
      case "peerBatch":
        this.#hear(input.from, input.messages, now, realNow);
        break;
      case "client":
        if (this.#clients.refuses(input, [input.request], now, realNow)) break;
        if (input.to === undefined || input.to === this.#options.id)
          this.#clients.request(input.client, input.request, now, realNow);
        else this.#clients.forward(input, input.to, now);
        break;
      case "clientBatch":
        if (this.#clients.refuses(input, input.requests, now, realNow)) break;
        for (const request of input.requests) {
          this.#clients.request(input.client, request, now, realNow);
          this.#cluster.refresh(now);
        }
        break;
      case "message":
        this.#channels.deliver(input);
        break;
      case "clientOpened":
        this.#clients.opened(input.client);
        break;
      case "clientClosed":
        this.#clients.closed(input.client, now);
        break;
      case "link":
        this.#bootstrap.learnAge(input.clusterAgeMs ?? 0, now);
        this.#peers.link(input, now, realNow);
        break;
      case "genesis":
        this.#bootstrap.learn(input.genesisId, now);
        break;
      case "called":
        this.#bootstrap.called(input.by, realNow);
        break;
      case "looked":
        this.#recovery.looked(input.sights, now);
        this.#bootstrap.looked(input.sights, realNow);
        break;
      case "rival":
        this.#merge.rivalMet(input.node, now);
        break;
      case "refused":
        this.#cluster.membership.connectionRefused(input.member, now);
        break;
      case "stop":
        this.#stop.begin(now);
        break;
      case "leave":
        this.#ringLifecycle.leave(realNow);
        break;
      case "checkSafety":
        this.#safety.ask(now);
        break;
      case "farewell":
        this.#cluster.membership.farewell(realNow, this.#outbox.effects);
        break;
    }
  }

  #hear(from: MemberId, messages: readonly PeerMessage[], now: Now, realNow: Now): void {
    this.#peers.messages(from, messages, now, realNow);
    if (this.#clockWatch.heard()) this.#fill.wake(now);
  }

  #tick(now: Now, realNow: Now): void {
    this.#peers.tick(now, realNow);
    this.#coordinator.tick(now);
    this.#fill.tick(now);
    this.#feeds.tick(now);
    if (now.monoMs >= this.#sweepMs) this.#sweep(now);
    if (now.monoMs >= this.#housekeepingMs) this.#runHousekeeping(now);
  }

  #sweep(now: Now): void {
    // Delay expiry until this node has compared its clock with its peers'. A wrong clock could expire the
    // entries loaded from a snapshot too early. A node without a ring (`isAlone`) cannot compare yet.
    const isAlone = this.#loaded.isKept && this.#cluster.ring === undefined;
    if (isAlone || !this.#clockWatch.isTimeKnown(now)) {
      this.#sweepMs = now.monoMs + HOUSEKEEPING_MS;
      return;
    }
    const budget = this.#clients.isServing(now) ? SWEEP_BUDGET_SERVING : SWEEP_BUDGET;
    const nextMs = this.#store.sweep(now.wallMs, budget);
    this.#sweepMs = now.monoMs + (nextMs <= now.wallMs ? SWEEP_AGAIN_MS : HOUSEKEEPING_MS);
    if (nextMs <= now.wallMs + HOUSEKEEPING_MS_IDLE) this.#idle.noteWork(now);
  }

  #runHousekeeping(now: Now): void {
    this.#housekeepingMs = now.monoMs + HOUSEKEEPING_MS;
    this.#cluster.review(now);

    this.#clients.review(now);
    this.#loads.tick(now);
    this.#legacyLockWaiters.tick(now);
    this.#lockQueues.tick(now);
    this.#uses.tick();
    this.#notices.tick(now);
    this.#quota.maybeReport(now);
    this.#safety.tick(now);
    this.#hints.replay(now);
    this.#catchUp.tick(now);
    this.#clockWatch.review();
    this.#clock.review(now);
    this.#promises.review(now.monoMs);
    if (this.#isActive() && this.#slots.warmingCount === 0)
      this.#transactions.resume(this.#loaded.preparedKeys, now);
    this.#transactions.tick(now);
    if (this.#isActive() && this.#cluster.isSettled) this.#loaded.settled();
    this.#foreignSlots.dropSome();
    this.#outage.review(now);
    this.#recovery.review(now);
    this.#merge.review(now);
    this.#stop.review(now);
    this.#ringLifecycle.review(now);
    const isFillIdle = this.#fill.deadline() === Number.POSITIVE_INFINITY;
    if (isFillIdle && this.#slots.repairCount + this.#slots.warmingCount > 0) this.#fill.wake(now);
    this.#clients.publishIfStale();
  }

  #listener(): ClusterListener {
    return {
      recordsChanged: () => this.#clients.topologyChanged(),
      ringChanged: (ring, previous, now) => this.#ringChanged(ring, previous, now),
      ringPlanned: (planned, now) => this.#fill.preCopy(planned, now),
      memberChanged: (member, { isGone, isRestarted, ringBefore }, now) => {
        if (isRestarted) {
          this.#heartbeats.restarted(member);
          this.#invalidationSync.restarted(member);
          this.#coordinator.memberRestarted(member, now);
        }
        if (ringBefore !== this.#cluster.ring && ringBefore !== undefined)
          this.#slots.flagShared(ringBefore, member);
        this.#flagShared(member);
        if (isGone) this.#peers.lost(member, now);
      },
    };
  }

  #ringChanged(ring: Ring, previous: Ring | undefined, now: Now): void {
    const { self, isFounder } = this.#cluster;
    const isChange = previous !== undefined;
    const added = this.#slots.adopt(ring, self, isFounder && !isChange, isChange);
    this.#slots.adoptedMs = now.monoMs;
    const isKept = (slot: Slot) => this.#loaded.isRestoring || this.#fill.keepsFor(ring, slot);
    for (const slot of added) if (!isKept(slot)) this.#store.drop(slot);
    this.#loaded.placed(added, this.#slots);
    this.#outbox.event({
      type: "ringChanged",
      ringId: ring.id,
      members: ring.members.length,
      slotsGained: this.#slots.gainedCount,
      slotsLost: isChange ? this.#slots.lostCount : 0,
    });
    if (isChange) {
      this.#slots.flagInherited(previous, ring, self);
      this.#flagSharedWithDeparted(previous, ring);
      if (ring.copies < previous.copies) this.#slots.flagShrunk();
    }
    this.#changes?.restart();
    this.#feeds.ringChanged();
    this.#notices.ringChanged();
    this.#foreignSlots.restart();
    this.#fill.restart(previous, now);
    this.#coordinator.ringChanged(now);
    this.#clients.publish();
  }

  /**
   * Schedules anti-entropy for the hash slots shared with members that left the ring while unreachable. Such
   * a member can no longer deliver the writes that this node missed (hinted handoff). Members declared dead
   * are skipped, because their slots were scheduled when they died.
   */
  #flagSharedWithDeparted(previous: Ring, ring: Ring): void {
    const { membership } = this.#cluster;
    for (const { id } of previous.members) {
      if (ring.has(id) || membership.get(id)?.liveness === "dead") continue;
      if (this.#catchUp.isAsking(id) || !this.#cluster.isUsable(id)) this.#slots.flagShared(previous, id);
    }
  }

  /** Asks a replica to run anti-entropy on a hash slot. Does nothing unless all members support that. */
  #askToCompare(member: MemberId, slot: Slot, now: Now): void {
    const isReplica = this.#cluster.ring?.isReplica(slot, member) === true;
    if (isReplica && this.#cluster.allSupport(PURGES)) this.#hints.addSlot(member, slot, now);
  }

  /** Flags slots shared with the member for anti-entropy: it may have writes that this node lacks. */
  #flagShared(member: MemberId): void {
    const { ring } = this.#cluster;
    if (ring !== undefined) this.#slots.flagShared(ring, member);
  }
}

/** Whether the input is a timer or membership event, rather than a request or a replication message. */
function isUpkeep({ kind }: Input): boolean {
  if (kind === "message") return false;
  return kind !== "client" && kind !== "clientBatch" && kind !== "peer" && kind !== "peerBatch";
}

/**
 * Returns a generator of operation IDs for batched writes, from a range that clients never use. The first ID
 * is derived from the node's start time, so a restarted node normally reuses no ID.
 */
function operationNames(origin: number, generation: number): TaskContext["nextOperation"] {
  let opSeq = BATCH_SEQ_MIN + 1_000 * (generation % 2 ** 42);
  return () => ({ opClient: 1 + origin, opSeq: opSeq++ });
}
