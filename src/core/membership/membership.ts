// Membership and failure detection: SWIM with Lifeguard, as one state machine. This file routes each input to
// the part that handles it:
//
//   record-merge.ts, member-table.ts              member records and their merge order
//   gossip-update-handler.ts, suspicion.ts        applying updates; suspicion timers
//   gossip-sender.ts, broadcast-queue.ts          dissemination
//   failure-detector.ts, probe-scheduler.ts       probes; local-health-score.ts: local health
//   member-table-sync.ts, lagging-members.ts      anti-entropy of the member table
//   discovery-runner.ts, discovery-schedule.ts    seed discovery and partition healing
//   member-evictor.ts, member-eviction-guard.ts   removing dead members from the ring
//
// A member is *out* when its ring state is `left` or `evicted`.
//
// Invariants (gossip-update-handler.ts has those for applying updates):
// 1. A ring member is never forgotten and always retried, so a partition of any duration heals. A member that
//    is out is soon dropped, except for a tombstone with its generation (`departed-members.ts`).
// 2. Messages from a member that has left or was evicted are ignored until it restarts. Such a member
//    suspects no others.
// 3. Time during which this node was stalled never counts against another member.

import type { Prng } from "../../base/hashing/prng.ts";
import type { MemberId, RingId } from "../../base/ids.ts";
import { mark } from "../../base/marks.ts";
import {
  configuredPlace,
  type GossipMessage,
  isInRing,
  type MemberRecord,
  nextPlaceSeq,
  type Place,
  placed,
  type RingState,
  recordsOf,
} from "../messages/members.ts";
import type { PlaceRequest } from "../messages/requests.ts";
import type { Transit } from "../messages/transit.ts";
import type { MembershipOptions } from "../options.ts";
import type { FormerMember } from "../shared/warm-start.ts";
import type { DiscoveryResult, Effect, NodeIdentity, Now } from "../state-machine.ts";
import { DiscoveryRunner } from "./discovery-runner.ts";
import { DiscoverySchedule } from "./discovery-schedule.ts";
import { FailureDetector } from "./failure-detector.ts";
import { type Correspondent, GossipSender, type Step, updateOf } from "./gossip-sender.ts";
import { GossipUpdateHandler } from "./gossip-update-handler.ts";
import { formerRecord, initialRecord } from "./initial-member-records.ts";
import { LaggingMembers } from "./lagging-members.ts";
import { LocalHealthScore } from "./local-health-score.ts";
import { MemberEvictionGuard } from "./member-eviction-guard.ts";
import { excusedUntilMsOf, MemberEvictor } from "./member-evictor.ts";
import { isRefusing, type Member, MemberTable } from "./member-table.ts";
import { MemberTableSync } from "./member-table-sync.ts";
import { namesakeAfter, showsEnd } from "./namesake.ts";
import { ProbeScheduler, type ProbeView } from "./probe-scheduler.ts";
import { isAwaited, isOut } from "./record-merge.ts";

/** How often members that departed long ago are removed from the member table. */
const SWEEP_MS = 60_000;
/** The shortest time between two notices that tell a member that it has left or was evicted. */
const DEPARTED_NOTICE_SPACING_MS = 1_000;

/** A node's identity and settings at startup. */
export interface MembershipConfig extends Pick<ProbeView, "areAllHeard"> {
  readonly self: Pick<MemberRecord, "id" | "address" | "zone" | "weight" | "generation">;
  /** Addresses of nodes to join; this node's own may be among them. */
  readonly seeds: readonly string[];
  /** Whether this node bootstraps the cluster, and so starts as `active` instead of `joining`. */
  readonly startsInRing: boolean;
  /** After a full cluster restart: the ring members listed in the snapshot. @default none */
  readonly formerMembers?: readonly FormerMember[];
  /** The last boot number (generation) under which this node left or was evicted. @default 0 for none */
  readonly outGeneration?: number;
  /**
   * The record of a later process that has taken this node's name. This node stays out of the ring until that
   * process has ended (`namesake.ts`). @default none
   */
  readonly namesake?: MemberRecord | undefined;
  readonly options: MembershipOptions;
  /** The replication factor. Only the eviction rules use it, not failure detection. */
  readonly replicas: number;
  /** Whether a member's data connection answers now. Used only by the eviction rules. @default always */
  isReachable?(member: MemberId): boolean;
  /** Whether a dead member is marked `condemned` until its slots are copied, then evicted. @default false */
  readonly condemns?: boolean;
  /** Whether no member may be evicted at present. @default never */
  isEvictionPaused?(): boolean;
  /** Returns the current ring's ID, used to find members that still report an older ring. @default "" */
  ringId?(): RingId | "";
}

/** The ring fields that a node may change in its own member record. */
export type SelfPatch = Partial<Pick<MemberRecord, "ringState" | "settledRingId" | "preparedRingId">>;

/** A change to a member's record, made by the node that commits a ring change. */
export interface MemberChange {
  readonly id: MemberId;
  readonly ringState: RingState;
  /** The member's new zone and weight. @default unchanged */
  readonly place?: Place;
  /** Replaces the member's transit, together with `place`. @default none */
  readonly transit?: Transit;
}

/** Counts of received member records that were refused (numbers out of range) or ignored (table full). */
export interface MembershipCounters {
  readonly recordsRefused: number;
  readonly recordsIgnored: number;
  /** How many of the refused member records had values that no correct node could have sent. */
  readonly recordsForged: number;
  /** How many of `recordsIgnored` were ignored because too many new members appeared within 10 s. */
  readonly membersExcess: number;
  /** How many departed members were forgotten early. */
  readonly departedDropped: number;
}

/** The membership state machine. Methods append outgoing messages and events to `out`. */
export class Membership {
  readonly #options: MembershipOptions;
  readonly #table: MemberTable;
  readonly #messenger: GossipSender;
  readonly #view: GossipUpdateHandler;
  readonly #prober: ProbeScheduler;
  readonly #probing: FailureDetector;
  readonly #awareness: LocalHealthScore;
  readonly #contacts: DiscoverySchedule;
  readonly #finder: DiscoveryRunner;
  readonly #guard: MemberEvictionGuard;
  readonly #evictor: MemberEvictor;
  readonly #syncs: MemberTableSync;
  #sweepAtMs: number;
  #namesake: MemberRecord | undefined;
  /** While this node stands by: whether a member has sent its records since the last discovery round. */
  #isToldOfNamesake = true;
  #hasLostName = false;
  /** The cached result of {@link deadline}. Handling a message, a tick or any other event resets it. */
  #deadlineMs: number | undefined;
  /** The cached result of {@link isClusterDead}, and the member table version that it is valid for. */
  #over = { version: -1, isOver: false };

  constructor(config: MembershipConfig, prng: Prng, now: Now) {
    const { options, self, seeds, startsInRing, outGeneration = 0, condemns = false } = config;
    const nowMs = now.monoMs;
    const table = new MemberTable(initialRecord(config), nowMs);
    for (const former of config.formerMembers ?? [])
      if (former.id !== self.id) table.put(formerRecord(former), nowMs);
    const awareness = new LocalHealthScore(options.awarenessMax);
    const guard = new MemberEvictionGuard(self.id, options, config.replicas);
    const prober = new ProbeScheduler(options, prng.fork("probe"), nowMs);
    const messenger = new GossipSender({ table, options, prng: prng.fork("gossip") }, startsInRing, nowMs);
    const { healIntervalMs } = options;
    const contacts = new DiscoverySchedule({ seeds, healIntervalMs }, prng.fork("heal"), nowMs);
    const view = new GossipUpdateHandler({
      options,
      table,
      messenger,
      prober,
      awareness,
      contacts,
      guard,
      outGeneration,
    });
    const shared = { options, table, messenger, view };
    const ringId = config.ringId ?? (() => "" as const);
    const isReachable = config.isReachable ?? (() => true);
    const isPaused = config.isEvictionPaused ?? (() => false);
    const syncPrng = prng.fork("sync");
    const laggards = new LaggingMembers(table, ringId, prng.fork("laggards"), nowMs);
    this.#options = options;
    this.#namesake = config.namesake;
    this.#table = table;
    this.#messenger = messenger;
    this.#view = view;
    this.#prober = prober;
    this.#probing = new FailureDetector({ ...shared, prober, awareness, areAllHeard: config.areAllHeard });
    this.#awareness = awareness;
    this.#contacts = contacts;
    this.#finder = new DiscoveryRunner({ table, messenger, contacts });
    this.#guard = guard;
    this.#evictor = new MemberEvictor(
      { ...shared, guard, prng: syncPrng, condemns, isReachable, ringId, isPaused },
      nowMs,
    );
    this.#syncs = new MemberTableSync({ ...shared, laggards, prng: syncPrng }, nowMs);
    this.#sweepAtMs = nowMs + SWEEP_MS;
  }

  get self(): MemberRecord {
    return this.#table.self;
  }

  get(id: MemberId): MemberRecord | undefined {
    return this.#table.get(id)?.record;
  }

  /** All member records, also of departed members, sorted by ID. The array is cached and frozen. */
  records(): readonly MemberRecord[] {
    return this.#table.records();
  }

  /** Increases whenever any member record changes. */
  get viewVersion(): number {
    return this.#table.version;
  }

  /** Whether this node has received a complete member table. Until then no ring may be built. */
  get hasTable(): boolean {
    return this.#messenger.isAnnounced;
  }

  /** Whether the cluster that this node is joining has ended: no ring member in its table is alive. */
  get isClusterDead(): boolean {
    const { version, self } = this.#table;
    if (this.#over.version === version) return this.#over.isOver;
    const isLiving = ({ ringState, liveness }: MemberRecord) => isInRing(ringState) && liveness !== "dead";
    const isOver = this.hasTable && self.ringState === "joining" && !this.records().some(isLiving);
    this.#over = { version, isOver };
    return isOver;
  }

  /** Addresses of ring members that may still be running behind a partition. */
  get possiblyLiveAddresses(): readonly string[] {
    const mayLive = (member: Member) => isInRing(member.record.ringState) && !this.#table.isGone(member);
    return this.#table.peers().flatMap((member) => (mayLive(member) ? [member.record.address] : []));
  }

  /** Whether any seed may lead to a node that is not a live member. */
  get hasSeedsToDial(): boolean {
    return this.#finder.seedsToDial().length > 0;
  }

  /** Whether this node joined a cluster that had restarted from snapshots and was waiting for it. */
  get wasAwaited(): boolean {
    return this.#view.wasAwaited;
  }

  /** The later process that has taken this node's name. While there is one, other gossip is ignored. */
  get namesake(): MemberRecord | undefined {
    return this.#namesake;
  }

  /** Whether a later process took this node's name after it had left. The members then talk only to that. */
  get hasLostName(): boolean {
    return this.#hasLostName;
  }

  /** The last record of this node's previous run, if that left the ring or was evicted. */
  get formerRecord(): MemberRecord | undefined {
    return this.#view.formerRecord;
  }

  get healthScore(): number {
    return this.#awareness.score;
  }

  get counters(): MembershipCounters {
    return { departedDropped: this.#table.departed.droppedTotal, ...this.#view.counters };
  }

  /** Whether the member's process has certainly ended, as opposed to being partitioned. */
  isGone(id: MemberId): boolean {
    const member = this.#table.get(id);
    return member !== undefined && this.#table.isGone(member);
  }

  /** See {@link MemberTable.isReplaced}. */
  isReplaced(id: MemberId): boolean {
    const member = this.#table.get(id);
    return member !== undefined && this.#table.isReplaced(member);
  }

  /** Whether the member's address has refused a connection since the member was last heard. */
  isRefusing(id: MemberId): boolean {
    const member = this.#table.get(id);
    return member !== undefined && isRefusing(member);
  }

  connectionRefused(id: MemberId, now: Now): void {
    const member = this.#table.get(id);
    if (member !== undefined) member.refusedMs = now.monoMs;
  }

  /** Notes that the member is saving or loading its snapshot, which restarts its grace period. */
  keepPlace(id: MemberId, now: Now): void {
    const member = this.#table.get(id);
    if (member !== undefined) member.busyMs = now.monoMs;
  }

  /** See {@link excusedUntilMsOf}. */
  excusedUntilMs(id: MemberId): number {
    const member = this.#table.get(id);
    return member === undefined ? Number.NEGATIVE_INFINITY : excusedUntilMsOf(member);
  }

  /** Whether the member announced its own shutdown. */
  hasSaidGoodbye(id: MemberId): boolean {
    const member = this.#table.get(id);
    return member?.record.liveness === "dead" && member.accuser === id;
  }

  /** Handles a gossip message from another member. `fromAddress` is the sender's advertised address. */
  handle(from: MemberId, fromAddress: string, message: GossipMessage, now: Now, out: Effect[]): void {
    const step = this.#begin(now, out);
    if (from === this.self.id) {
      if (fromAddress !== this.self.address) this.#view.reportDuplicate(fromAddress, step);
      return;
    }
    if (this.#maybeStandBy(message, step)) return;
    const sender = { id: from, address: fromAddress };
    if (!this.hasTable && mayPredateEviction(message, this.self.id)) {
      mark("kept place in a queued member table");
      this.#messenger.sendSync(sender, true, step);
      return;
    }
    const member = this.#table.recall(from);
    if (
      member !== undefined &&
      isOut(member.record.ringState) &&
      !hasNewerGeneration(message, member.record)
    ) {
      this.#answerDeparted(member, sender, message, step);
      return;
    }
    if (member !== undefined) member.heardMs = now.monoMs;
    this.#receive(sender, message, step);
    const isUnknown = this.#table.get(from) === undefined || !this.#messenger.isAnnounced;
    if (isUnknown && message.kind !== "sync") this.#syncs.syncWithUnknown(sender, step);
  }

  /** Runs the probes, full syncs, discovery rounds, evictions and gossip rounds that are due. */
  tick(now: Now, out: Effect[]): void {
    const isMember = !isOut(this.self.ringState);
    const stallMs = isMember ? this.#probing.excuseLateness(now.monoMs) : 0;
    if (stallMs > 0) this.stalled(stallMs, now, out);
    const step = this.#begin(now, out);
    if (isMember) {
      this.#probing.tick(step);
      this.#syncs.tick(step);
      this.#finder.tick(step);
      this.#evictor.tick(step);
    }
    this.#messenger.tick(step);
    this.#tickSweep(now.monoMs);
  }

  /** Extends timers after this node stalled for `ms`, so that its own pause does not count against peers. */
  stalled(ms: number, now: Now, out: Effect[]): void {
    this.#begin(now, out);
    const nowMs = now.monoMs;
    this.#prober.shift(ms, nowMs);
    this.#guard.shift(ms);
    this.#contacts.resume(nowMs);
    this.#messenger.resume(nowMs);
    for (const member of this.#table.peers()) {
      member.suspicion?.shift(ms);
      member.livenessSinceMs = Math.min(nowMs, member.livenessSinceMs + ms);
    }
    // After a long stall the member table is stale and peers may consider this node dead: sync now.
    if (ms >= this.#options.probeIntervalMs) this.#syncs.hurry(nowMs);
    this.#awareness.apply(1);
    out.push({ kind: "event", event: { type: "stalled", ms } });
  }

  /**
   * Handles a connection that opened or closed. A lost connection triggers an immediate probe. A new
   * connection to a suspect or dead member triggers an exchange of member tables. If this node has no member
   * table yet, it requests one from the new peer at `address`.
   */
  link(id: MemberId, isUp: boolean, now: Now, out: Effect[], address = ""): void {
    const step = this.#begin(now, out);
    const member = this.#table.get(id);
    if (member === undefined && isUp && !this.hasTable && address !== "")
      this.#messenger.sendSync({ id, address }, true, step);
    if (member === undefined || id === this.self.id) return;
    const { liveness, ringState } = member.record;
    if (isOut(ringState) || isOut(this.self.ringState)) return;
    if (isUp) {
      if (liveness !== "alive") this.#messenger.askSync(member, step);
      return;
    }
    // One failure causes several disconnect events. Probe the member at most once per probe interval.
    if (liveness === "dead" || now.monoMs - member.urgentMs < this.#options.probeIntervalMs) return;
    member.urgentMs = now.monoMs;
    this.#probing.probeUrgently(id, step);
  }

  /** Ends a discovery round, and starts a full sync with each discovered member not known to be live. */
  looked(sights: readonly DiscoveryResult[], now: Now, out: Effect[]): void {
    const step = this.#begin(now, out);
    this.#finder.looked();
    for (const { id, address, clusterId } of sights.flatMap(({ met }) => met)) {
      const isInView = this.hasTable && (this.get(id)?.liveness ?? "dead") !== "dead";
      if (clusterId !== "" && !isInView) this.#messenger.sendSync({ id, address }, true, step);
    }
    this.#contacts.looked(sights, !this.hasTable, now.monoMs);
    if (this.#namesake !== undefined && !this.#isToldOfNamesake)
      this.#contacts.called({ ...this.#namesake, clusterId: "" }, now.monoMs);
    this.#isToldOfNamesake = false;
  }

  /** Whether this discovery round shows that the namesake has ended, and no member is left to say so. */
  hasOutlivedNamesake(sights: readonly DiscoveryResult[], ringSize: number): boolean {
    const namesake = this.#namesake;
    return namesake !== undefined && !this.#isToldOfNamesake && showsEnd(sights, namesake, ringSize);
  }

  /** Records a node that dialled this node before this node had joined a cluster. */
  called(by: NodeIdentity, now: Now): void {
    this.#deadlineMs = undefined;
    this.#contacts.called(by, now.monoMs);
  }

  /** Starts the next discovery round at once. */
  hurryDiscovery(now: Now): void {
    this.#deadlineMs = undefined;
    this.#contacts.hurry(now.monoMs);
  }

  /** Monotonic time of the next tick; `Infinity` for none. A time in the past means now. */
  deadline(): number {
    this.#deadlineMs ??= this.#computeDeadlineMs();
    return this.#deadlineMs;
  }

  /** Changes and gossips this node's ring state. Does nothing once this node has left or was evicted. */
  setSelf(patch: SelfPatch, now: Now, out: Effect[]): void {
    const step = this.#begin(now, out);
    const { self } = this;
    const record = { ...self, ...patch, ringSeq: self.ringSeq + 1 };
    const isSame =
      record.ringState === self.ringState &&
      record.settledRingId === self.settledRingId &&
      record.preparedRingId === self.preparedRingId;
    if (!isSame && !isOut(self.ringState)) this.#view.change(record, "", step);
  }

  /**
   * Requests a new zone or weight for this node; `undefined` keeps the current one. For a joining node the
   * change applies at once. For a ring member it applies after all members have copied the slots that they
   * would gain. Does nothing if this node has left or was evicted.
   */
  requestPlacement({ zone, weight }: Pick<PlaceRequest, "zone" | "weight">, now: Now, out: Effect[]): void {
    const step = this.#begin(now, out);
    const { self } = this;
    const asked = configuredPlace(self);
    const place = { zone: zone ?? asked.zone, weight: weight ?? asked.weight };
    const isSame = place.zone === asked.zone && place.weight === asked.weight;
    if (isSame || isOut(self.ringState)) return;
    const wanted = { ...place, seq: nextPlaceSeq(self) };
    const record = { ...self, wanted };
    this.#view.change(isInRing(self.ringState) ? record : placed(record, wanted), "", step);
  }

  /**
   * Announces this process's shutdown, which saves peers from detecting the failure. Call no other method
   * afterwards: this node would hear that it is dead, and announce that it is alive.
   */
  farewell(now: Now, out: Effect[]): void {
    const step = this.#begin(now, out);
    if (!isOut(this.self.ringState)) this.#messenger.farewell(step);
  }

  /** Asks a member for a full sync, at most once per 20 ms per member. Ignores unknown members. */
  syncWith(id: MemberId, now: Now, out: Effect[]): void {
    const step = this.#begin(now, out);
    const member = this.#table.get(id);
    if (member !== undefined && id !== this.self.id) this.#messenger.askSync(member, step);
  }

  /**
   * Commits a ring change. All updates are gossiped together, so that every member moves straight from one
   * ring to the next. Skips members that are unknown, have left or were evicted.
   */
  commitRingChange(changes: readonly MemberChange[], now: Now, out: Effect[]): void {
    const step = this.#begin(now, out);
    const moved: Member[] = [];
    const leavers: Member[] = [];
    for (const { id, ringState, place, transit } of changes) {
      const member = this.#table.get(id);
      if (member === undefined || isOut(member.record.ringState)) continue;
      if (ringState === "evicted") out.push({ kind: "event", event: { type: "evicting", member: id } });
      const record = place === undefined ? member.record : placed(member.record, place, transit);
      this.#view.change({ ...record, ringState }, member.accuser, step, true);
      moved.push(member);
      if (ringState === "left" && id !== this.self.id) leavers.push(member);
    }
    this.#messenger.ringChanged(moved);
    this.#messenger.tellAll(moved.map(updateOf), step, leavers);
  }

  /** Evicts a member, bypassing the eviction rules. False for this node and unknown or departed members. */
  evict(id: MemberId, now: Now, out: Effect[]): boolean {
    const step = this.#begin(now, out);
    const member = this.#table.get(id);
    if (member === undefined || id === this.self.id || isOut(member.record.ringState)) return false;
    this.#evictor.evict(member, step);
    return true;
  }

  #begin(now: Now, out: Effect[]): Step {
    this.#deadlineMs = undefined;
    return { now, out };
  }

  #maybeStandBy(message: GossipMessage, step: Step): boolean {
    const { self, hasTable, namesake: known } = this;
    const namesake = namesakeAfter(message, { self, known, hasTable, wallMs: step.now.wallMs });
    if (isOut(self.ringState)) {
      this.#hasLostName ||= namesake !== undefined;
      return false;
    }
    this.#namesake = namesake;
    if (this.#namesake === undefined) return false;
    this.#isToldOfNamesake ||= recordsOf(message).some(({ id }) => id === self.id);
    if (known === undefined) step.out.push({ kind: "unlink", hasClients: true });
    this.#view.reportDuplicate(this.#namesake.address, step);
    return true;
  }

  #receive(sender: Correspondent, message: GossipMessage, step: Step): void {
    if ("updates" in message) this.#view.learnUpdates(sender, message.updates, step);
    switch (message.kind) {
      case "probe":
        this.#probing.answer(sender, message, step);
        return;
      case "probeRequest":
        this.#probing.help(sender, message, step);
        return;
      case "ack":
      case "nack":
        this.#probing.answered(sender.id, message, step);
        return;
      case "gossip":
        this.#answerDead(sender, step);
        return;
      case "sync":
        this.#view.learnSync(sender, message, step);
        // A sender includes its own record in a full sync only once its member table is complete. So after
        // merging such a sync, this node's table is complete too.
        if (message.records.some(({ id }) => id === sender.id)) this.#messenger.announce(step);
        this.#messenger.answerSync(sender, message, step);
        return;
      case "departed":
        this.#view.learnDeparted(sender, message.boots, step);
    }
  }

  /** Tells a sender that this node considers it dead, so that the sender can refute that. */
  #answerDead(sender: Correspondent, step: Step): void {
    const member = this.#table.get(sender.id);
    if (member?.record.liveness === "dead") this.#messenger.accuse(member, sender.address, step);
  }

  /** Tells a member that it has left or was evicted, and otherwise ignores its message. */
  #answerDeparted(member: Member, sender: Correspondent, message: GossipMessage, step: Step): void {
    if (message.kind !== "sync")
      this.#messenger.accuse(member, sender.address, step, DEPARTED_NOTICE_SPACING_MS);
    else this.#messenger.answerSync(sender, message, step);
  }

  #tickSweep(nowMs: number): void {
    if (nowMs < this.#sweepAtMs) return;
    this.#sweepAtMs = nowMs + SWEEP_MS;
    for (const id of this.#table.sweep(nowMs)) this.#messenger.forget(id);
  }

  #computeDeadlineMs(): number {
    const sweepMs = this.#table.size > 1 ? this.#sweepAtMs : Number.POSITIVE_INFINITY;
    const alwaysMs = Math.min(this.#messenger.deadlineMs(), sweepMs);
    if (isOut(this.self.ringState)) return alwaysMs;
    return Math.min(
      alwaysMs,
      this.#probing.deadlineMs(),
      this.#syncs.deadlineMs(),
      this.#finder.deadlineMs(),
      this.#evictor.deadlineMs(),
    );
  }
}

/** Whether the message shows that its sender has restarted since the `known` record. */
function hasNewerGeneration(message: GossipMessage, known: MemberRecord): boolean {
  return recordsOf(message).some(({ id, generation }) => id === known.id && generation > known.generation);
}

/**
 * Whether the message says that a restarted cluster keeps this node's place, and may have been queued while
 * the node was down. Taking a place that is no longer kept would change the ring without a handover.
 */
function mayPredateEviction(message: GossipMessage, self: MemberId): boolean {
  const isReply = message.kind === "sync" && !message.wantsReply;
  return !isReply && recordsOf(message).some((record) => record.id === self && isAwaited(record));
}
