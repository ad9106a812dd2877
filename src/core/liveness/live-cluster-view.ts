// This node's view of the cluster: derives the current ring and the planned next ring from member records.
//
//   records --> ring      members, weights and zones: the same records give the same ring on every node
//   records --> plan      members about to join or leave, and the resulting ring (ring-change.ts)
//   records --> changes   members that died or restarted
//
// This file does not act on a change. It notifies a listener, in the same step in which the records changed.
// Replication queries the cluster through `ClusterView`.

import type { Hashes } from "../../base/hash.ts";
import type { MemberId, RingId, Slot } from "../../base/ids.ts";
import { mark } from "../../base/marks.ts";
import type { Prng } from "../../base/prng.ts";
import { type ClusterView, majorityOf, sourcesNeeded } from "../cluster/cluster-view.ts";
import { RETRY_WINDOW_MS, type SlotStates } from "../cluster/slot-states.ts";
import type { EvictionPace } from "../membership/member-evictor.ts";
import { Membership } from "../membership/membership.ts";
import { hasEnded } from "../membership/namesake.ts";
import { isAwaited, isOut } from "../membership/record-merge.ts";
import { IS_WARM, MERGE, RECOVERY, ZONE_GROUPS } from "../messages/capabilities.ts";
import { configuredPlace, isInRing, type MemberRecord } from "../messages/members.ts";
import type { NodeCoreOptions } from "../options.ts";
import { hasMajority, planOf, type RingPlan } from "../rebalance/ring-change.ts";
import { isMachineZone } from "../ring/fault-domains.ts";
import { rememberByLists } from "../ring/memoize-list-pairs.ts";
import { computeRingId, RING_MEMBERS_MAX, Ring, type RingMember, ringParameters } from "../ring/ring.ts";
import type { FormerMember } from "../shared/warm-start.ts";
import type { Now } from "../state-machine.ts";
import type { Heartbeats } from "./heartbeats.ts";

/**
 * If too many replicas of a hash slot restart at once, they may empty the slot, since the surviving copies
 * may be stale. The other replicas may take this long to learn of that. Meanwhile, their conditional writes
 * to the slot must not skip the Paxos prepare phase.
 */
const CLEAR_SPREAD_MS = 10_000;

/** An evicted node rejoins by dialling at most this many addresses from its old member table. */
const SEEDS_MAX = 16;
const NO_MEMBERS: readonly MemberId[] = Object.freeze([]);

export interface LiveClusterViewParts {
  readonly options: NodeCoreOptions;
  readonly hashes: Hashes;
  readonly prng: Prng;
  readonly heartbeats: Heartbeats;
  readonly slots: SlotStates;
  /** The ring members listed in this node's snapshot; empty without a snapshot. */
  formerMembers(): readonly FormerMember[];
  /** Whether the cluster has lost its majority, so that no member may be evicted until it has recovered. */
  isAwaitingRecovery(): boolean;
  /** Whether the cluster has restarted from snapshots, and still keeps its former members' places. */
  isAwaitingFormerMembers(): boolean;
  isRestoreWindowOpen(): boolean;
  isIdle(): boolean;
}

/** Receives membership and ring changes synchronously, in the order of these methods. */
export interface ClusterListener {
  /** Called when any member record has changed, before the more specific methods below. */
  recordsChanged(): void;
  /** The ring changed. `previous` is `undefined` for this node's first ring. */
  ringChanged(ring: Ring, previous: Ring | undefined, now: Now): void;
  /** The planned next ring changed. `planned` is `undefined` if there is none or this node is not in it. */
  ringPlanned(planned: Ring | undefined, now: Now): void;
  /** This node starts over, without a ring or members. */
  ringForgotten(now: Now): void;
  /** Another member died or restarted. */
  memberChanged(member: MemberId, change: MemberChange, now: Now): void;
}

/** Whether a member died (`isGone`) or restarted (`isRestarted`). */
export interface MemberChange {
  readonly isGone: boolean;
  readonly isRestarted: boolean;
  /** The ring before the member died or restarted. The current ring may no longer include the member. */
  readonly ringBefore: Ring | undefined;
}

/** The current and the planned ring, and the records of all members. */
export interface PlannedChange {
  readonly from: Ring;
  readonly to: Ring;
  readonly records: readonly MemberRecord[];
}

interface Boot {
  readonly generation: number;
  readonly seeds: readonly string[];
  readonly place: { readonly zone: string; readonly weight: number };
  readonly outGeneration?: number;
  readonly namesake?: MemberRecord;
}

/** Owns the membership, the current and planned rings, and the members' capabilities. */
export class LiveClusterView implements ClusterView {
  readonly self: MemberId;
  readonly #parts: LiveClusterViewParts;
  readonly #listener: ClusterListener;
  #membership: Membership;
  /** The generation in this node's handshakes: that of its start, or of taking its name back. */
  #linkGeneration: number;
  /** The addresses that this node dials while it stands by for a namesake. */
  #standbySeeds: readonly string[] = [];
  #ring: Ring | undefined;
  #previousRing: Ring | undefined;
  #olderRingId: RingId | undefined;
  /** Set by {@link resumeJoin}, until the next ring. */
  #ringBeforeJoin: Ring | undefined;
  /** Whether to stay connected to members that just left. They may know if a retried write was applied. */
  #needsFormers = false;
  /** Members that restarted recently. Each stays here until some time after it has recopied its data. */
  readonly #restartedUntilMs = new Map<MemberId, number>();

  #plan: RingPlan | undefined;
  #plannedRing: Ring | undefined;
  #newcomers = newcomersUnder(undefined);
  /** Whether the plan was made with zone groups. */
  #hasZoneGroups = true;
  #viewVersion = -1;
  #hasTable = false;
  #isSettled = false;
  #isFounder: boolean;
  #seen = new Map<MemberId, MemberRecord>();
  /** The features that each member announced in its handshake; `"all"` if it has all of this node's. */
  readonly #capabilities = new Map<MemberId, readonly string[] | "all">();
  /** Per capability: the members that lack it. A cache, cleared when the ring or a connection changes. */
  readonly #lacking = new Map<string, readonly MemberId[]>();
  readonly #canAll = new Map<string, boolean>();

  constructor(parts: LiveClusterViewParts, listener: ClusterListener, now: Now) {
    const { id, generation, seeds } = parts.options;
    this.self = id;
    this.#linkGeneration = generation;
    this.#parts = parts;
    this.#listener = listener;
    this.#isFounder = parts.options.genesisId !== "";
    this.#membership = this.#newMembership({ generation, seeds, place: parts.options }, now);
  }

  /** The membership state machine. It is replaced when this node rejoins after an eviction. */
  get membership(): Membership {
    return this.#membership;
  }

  get own(): MemberRecord {
    return this.#membership.self;
  }

  get linkGeneration(): number {
    return this.#linkGeneration;
  }

  get ring(): Ring | undefined {
    return this.#ring;
  }

  get previousRing(): Ring | undefined {
    return this.#previousRing;
  }

  get olderRingId(): RingId | undefined {
    return this.#olderRingId;
  }

  get ringId(): RingId | "" {
    return this.#ring?.id ?? "";
  }

  /** The pending ring change, for which members are copying slots in advance. */
  get plan(): RingPlan | undefined {
    return this.#plan;
  }

  get plannedRing(): Ring | undefined {
    return this.#plannedRing;
  }

  get plannedChange(): PlannedChange | undefined {
    const [from, to] = [this.#ring, this.#plannedRing];
    return from && to && { from, to, records: this.#membership.records() };
  }

  /** The id of the ring that the pending change will produce; "" if no change is pending. */
  get plannedRingId(): RingId | "" {
    return this.#plannedRing?.id ?? "";
  }

  /** The member table's version at the last refresh. */
  get viewVersion(): number {
    return this.#viewVersion;
  }

  /** Whether this process bootstrapped a brand-new cluster, so that it has no replica to copy from. */
  get isFounder(): boolean {
    return this.#isFounder && this.#parts.formerMembers().every(({ id }) => id === this.self);
  }

  get isSettled(): boolean {
    return this.#isSettled;
  }

  get isRestoreWindowOpen(): boolean {
    return this.#parts.isRestoreWindowOpen();
  }

  isUsable(member: MemberId): boolean {
    if (member === this.self) return true;
    return this.#membership.get(member)?.liveness !== "dead" && this.#parts.heartbeats.isReachable(member);
  }

  mayBeBypassed(slot: Slot): boolean {
    const replicas = this.ring?.preferenceList(slot) ?? [];
    if (replicas.length <= majorityOf(replicas.length)) return false;
    for (const member of replicas) {
      if (member === this.self || this.#parts.heartbeats.isReachable(member)) continue;
      if (this.#membership.get(member)?.liveness !== "dead" && !this.#membership.isRefusing(member))
        return true;
    }
    return false;
  }

  hasEnded(member: MemberId): boolean {
    return this.#membership.isRefusing(member) && this.#membership.get(member)?.liveness === "dead";
  }

  isResponsive(member: MemberId): boolean {
    return member === this.self || this.#parts.heartbeats.answers(member);
  }

  mayBeInSync(member: MemberId): boolean {
    const state = this.#membership.get(member)?.ringState;
    return state === "active" || state === "leaving";
  }

  isMember(member: MemberId): boolean {
    const state = this.#membership.get(member)?.ringState;
    return state !== undefined && isInRing(state);
  }

  isCondemned(member: MemberId): boolean {
    const record = this.#membership.get(member);
    return record?.ringState === "condemned" && record.liveness === "dead";
  }

  hasLeft(member: MemberId): boolean {
    return this.#membership.get(member)?.ringState === "left";
  }

  newcomers(slot: Slot): readonly MemberId[] {
    const planned = this.#plannedRing?.preferenceList(slot);
    if (planned === undefined) return NO_MEMBERS;
    return this.#newcomers(planned, this.#ring?.preferenceList(slot) ?? NO_MEMBERS);
  }

  toPeerMono(member: MemberId, monoMs: number): number {
    return this.#parts.heartbeats.toPeerMono(member, monoMs);
  }

  lacking(capability: string): readonly MemberId[] {
    let lacking = this.#lacking.get(capability);
    if (lacking === undefined) {
      lacking = this.ringMemberIds().filter((member) => {
        const known = member === this.self ? "all" : this.#capabilities.get(member);
        return known !== "all" && known?.includes(capability) !== true;
      });
      this.#lacking.set(capability, lacking);
    }
    return lacking;
  }

  allSupport(capability: string): boolean {
    let canAll = this.#canAll.get(capability);
    if (canAll === undefined) {
      canAll = this.ringMemberIds().every((member) => this.can(member, capability));
      this.#canAll.set(capability, canAll);
    }
    return canAll;
  }

  can(member: MemberId, capability: string): boolean {
    const known = this.#capabilities.get(member);
    return known === undefined || known === "all" || known.includes(capability);
  }

  /** Records the capabilities that a member sent when a data link opened. */
  introduced(member: MemberId, capabilities: readonly string[] | "all"): void {
    this.#capabilities.set(member, capabilities);
    this.#forgetAnswers();
  }

  /** The last data link to the member closed. A ring member's capabilities are kept, since it may return. */
  parted(member: MemberId): void {
    if (this.isMember(member)) return;
    this.#capabilities.delete(member);
    this.#forgetAnswers();
  }

  #forgetAnswers(): void {
    this.#lacking.clear();
    this.#canAll.clear();
    // No record need change after the last member's upgrade, so make the next refresh plan again.
    if (this.#hasZoneGroups !== this.#canGroupZones()) this.#viewVersion = -1;
  }

  /** Whether all nodes that must agree on the plan can group zones: joining ones too, but no dead ones. */
  #canGroupZones(): boolean {
    return this.#membership
      .records()
      .every(
        ({ id, liveness, ringState }) => liveness === "dead" || isOut(ringState) || this.can(id, ZONE_GROUPS),
      );
  }

  /** Whether the member is suspect or dead, and its data link does not answer either. */
  isMissing(member: MemberId): boolean {
    return this.#membership.get(member)?.liveness !== "alive" && !this.isUsable(member);
  }

  /** Whether the member is reachable and has all the data that the current ring assigns to it. */
  isHealthy(member: MemberId): boolean {
    const record = this.#membership.get(member);
    return record?.ringState === "active" && record.settledRingId === this.ringId && this.isUsable(member);
  }

  /** Whether a majority of the ring answers, so that the ring can change. */
  hasMajority(): boolean {
    const records = this.#membership.records();
    const isGone = (member: MemberId) => this.#membership.isGone(member);
    return hasMajority({ records, isGone, isReachable: (member) => this.isResponsive(member) });
  }

  /** The reachable nodes that are waiting to join the ring. */
  newcomerIds(): readonly MemberId[] {
    const records = this.#membership.records();
    return records.flatMap(({ id, ringState }) => (ringState === "joining" && this.isUsable(id) ? [id] : []));
  }

  hasRestarted(member: MemberId): boolean {
    return this.#restartedUntilMs.has(member);
  }

  mayBeClearedElsewhere(slot: Slot): boolean {
    if (this.#restartedUntilMs.size === 0) return false;
    const list = this.#ring?.preferenceList(slot) ?? [];
    return list.filter((id) => this.#restartedUntilMs.has(id)).length >= sourcesNeeded(list.length);
  }

  /**
   * Whether this node, which is not active yet, is part of a restart of all nodes: no member has kept its
   * memory. With one replica, each node is all the nodes that its keys have.
   */
  get isFullRestart(): boolean {
    const membership = this.#membership;
    if (this.#ring === undefined || this.mayBeInSync(this.self)) return false;
    if (this.#parts.options.replicas === 1 || membership.wasAwaited || membership.records().some(isAwaited))
      return true;
    // After a blue-green switch all members are new too, but the old ones still have the data.
    if (membership.records().some(({ id }) => this.hasLeft(id) && this.isUsable(id))) return false;
    return this.ringMemberIds().every((id) => !this.mayBeInSync(id) || membership.isGone(id));
  }

  /** Whether a ring member is known to have loaded a snapshot. */
  get isAnyWarm(): boolean {
    return this.ringMemberIds().some((id) => this.#capabilities.get(id)?.includes(IS_WARM) === true);
  }

  ringMemberIds(): readonly MemberId[] {
    return this.#ring?.members.map(({ id }) => id) ?? NO_MEMBERS;
  }

  /** Recomputes the rings if records have changed, and notifies the listener. */
  refresh(now: Now): void {
    const { viewVersion, hasTable, namesake } = this.#membership;
    if (namesake !== undefined && (hasTable || hasEnded(namesake))) {
      this.#followNamesake(namesake, now);
      return;
    }
    if (viewVersion === this.#viewVersion && hasTable === this.#hasTable) return;
    this.#viewVersion = viewVersion;
    this.#hasTable = hasTable;
    this.#listener.recordsChanged();
    const records = this.#membership.records();
    if (this.own.ringState === "evicted") {
      this.startOver(now);
      return;
    }
    this.#parts.heartbeats.track(this.#idsToReach(records));
    const ringBefore = this.#ring;
    if (hasTable) {
      this.#adoptRing(records, now);
      this.#planRing(records, now);
    }
    const { ringId } = this;
    this.#isSettled = records.every(
      (record) => !isInRing(record.ringState) || record.settledRingId === ringId,
    );
    this.#noteChanges(records, ringBefore, now);
  }

  /** Records when a ring change completes. `RETRY_WINDOW_MS` later, stops pinging the members that left. */
  review(now: Now): void {
    const { slots, heartbeats } = this.#parts;
    if (this.#isSettled) slots.settledMs = Math.min(slots.settledMs, now.monoMs);
    for (const [id, untilMs] of this.#restartedUntilMs) {
      if (this.#ring?.has(id) && !this.mayBeInSync(id))
        this.#restartedUntilMs.set(id, now.monoMs + CLEAR_SPREAD_MS);
      else if (now.monoMs >= untilMs) this.#restartedUntilMs.delete(id);
    }
    if (!this.#needsFormers || now.monoMs - slots.settledMs < RETRY_WINDOW_MS) return;
    this.#needsFormers = false;
    heartbeats.track(this.#idsToReach(this.#membership.records()));
  }

  /** Resets the member table, in order to found a cluster or to look for one at `seeds`. */
  begin(now: Now, as: { readonly isFounder: boolean; readonly seeds: readonly string[] }): void {
    this.#isFounder = as.isFounder;
    this.#renew({ ...as, generation: this.own.generation, place: configuredPlace(this.own) }, now);
  }

  /**
   * This node was joining `ring`, lost contact, and has found the same cluster again. If it was added
   * meanwhile, it must copy its slots from their replicas in that ring, which a restarted member would not.
   */
  resumeJoin(ring: Ring | undefined): void {
    this.#ringBeforeJoin = ring;
  }

  /**
   * Rejoins under a new generation (boot number), after an eviction or to change clusters: as the founder of
   * a new cluster, or by joining the one at `seed`. An evicted node keeps its data until it is back in the
   * ring, because it may hold the last copy of an acknowledged write.
   */
  startOver(now: Now, as: { readonly isFounder?: boolean; readonly seed?: string } = {}): void {
    const addresses = this.#memberAddresses();
    const outGeneration = this.own.generation;
    const place = configuredPlace(this.own);
    const generation = Math.max(outGeneration + 1, Math.floor(now.wallMs));
    const seeds = [...(as.seed === undefined ? [] : [as.seed]), ...this.#parts.options.seeds, ...addresses];
    this.#isFounder = as.isFounder ?? false;
    this.#renew({ generation, seeds, place, outGeneration: as.seed === undefined ? outGeneration : 0 }, now);
  }

  /** Stands by while a later process has this node's name, and restarts when that process has ended. */
  #followNamesake(namesake: MemberRecord, now: Now): void {
    if (this.#membership.hasTable) this.#standbySeeds = this.#memberAddresses();
    const { generation } = this.own;
    const boot = {
      seeds: [...this.#parts.options.seeds, ...this.#standbySeeds],
      place: configuredPlace(this.own),
    };
    this.#isFounder = false;
    if (hasEnded(namesake)) {
      this.#linkGeneration = Math.max(namesake.generation + 1, Math.floor(now.wallMs));
      this.#renew({ ...boot, generation: this.#linkGeneration, outGeneration: generation }, now);
    } else {
      this.#renew({ ...boot, generation, namesake }, now);
    }
  }

  #memberAddresses(): readonly string[] {
    const others = this.#membership
      .records()
      .filter(({ id, ringState }) => id !== this.self && ringState !== "left");
    return others.map(({ address }) => address).slice(0, SEEDS_MAX);
  }

  #renew(boot: Boot, now: Now): void {
    this.#parts.slots.reset();
    this.#ring = undefined;
    this.#forgetAnswers();
    this.#previousRing = undefined;
    this.#olderRingId = undefined;
    this.#ringBeforeJoin = undefined;
    this.#seen = new Map();
    this.#listener.ringForgotten(now);
    this.#membership = this.#newMembership(boot, now);
    this.#viewVersion = -1;
    this.refresh(now);
  }

  #newMembership(boot: Boot, now: Now): Membership {
    const { options, heartbeats, prng } = this.#parts;
    const { generation, seeds, place, namesake, outGeneration = 0 } = boot;
    const { weight } = place;
    const formerMembers = this.#isFounder ? this.#parts.formerMembers() : [];
    // Default to one zone per machine only in a new cluster. In an existing one, new zones would move data.
    const isNewCluster = this.#isFounder && outGeneration === 0;
    const hasMachineZones = isNewCluster && formerMembers.every(({ zone }) => isMachineZone(zone));
    const zone = place.zone === "" && hasMachineZones ? options.machineZone : place.zone;
    const { id, address, membership, replicas } = options;
    return new Membership(
      {
        self: { id, address, zone, weight, generation },
        seeds,
        startsInRing: this.#isFounder,
        formerMembers,
        outGeneration,
        namesake,
        options: membership,
        replicas,
        condemns: true,
        isReachable: (member) => heartbeats.answers(member),
        areAllHeard: (nowMs) => this.#parts.isIdle() && heartbeats.areAllHeard(nowMs),
        ringId: () => this.ringId,
        evictionPace: () => this.#evictionPace(),
      },
      prng.fork("membership"),
      now,
    );
  }

  #evictionPace(): EvictionPace {
    if (this.#parts.isAwaitingRecovery()) return "paused";
    if (this.#parts.isAwaitingFormerMembers() && this.#membership.records().some(isAwaited)) {
      mark("eviction waits for snapshots");
      return "paused";
    }
    return this.allSupport(RECOVERY) ? "prompt" : "delayed";
  }

  #adoptRing(records: readonly MemberRecord[], now: Now): void {
    const ring = this.#ringOf(records.filter(({ ringState }) => isInRing(ringState)));
    if (ring === undefined || ring.id === this.#ring?.id) return;
    this.#olderRingId = this.#previousRing?.id === ring.id ? undefined : this.#previousRing?.id;
    this.#previousRing = this.#ring ?? (ring.has(this.self) ? this.#ringBeforeJoin : undefined);
    this.#ringBeforeJoin = undefined;
    this.#needsFormers = true;

    this.#ring = ring;
    this.#forgetAnswers();
    this.#listener.ringChanged(ring, this.#previousRing, now);
  }

  /** Computes the ring that the pending change would produce, so that its members can copy slots early. */
  #planRing(records: readonly MemberRecord[], now: Now): void {
    const { replicas } = this.#parts.options;
    this.#hasZoneGroups = this.#canGroupZones();
    this.#plan =
      this.#ring === undefined
        ? undefined
        : planOf(records, replicas, this.#ring.id, {
            isGradual: this.allSupport(RECOVERY),
            hasProbation: this.allSupport(MERGE),
            hasZoneGroups: this.#hasZoneGroups,
          });
    this.#plannedRing = this.#plan === undefined ? undefined : this.#ringOf(this.#plan.members);
    this.#newcomers = newcomersUnder(this.#plan);
    const isMember = this.#plannedRing?.has(this.self) === true;
    // A new node whose turn comes in a later change goes on with the copy that it has begun.
    if (!isMember && this.#plan !== undefined && this.own.ringState === "joining") return;
    this.#listener.ringPlanned(isMember ? this.#plannedRing : undefined, now);
  }

  /** Builds or reuses the ring of these members; `undefined` if there are none or more than the limit. */
  #ringOf(records: readonly MemberRecord[]): Ring | undefined {
    if (records.length === 0 || records.length > RING_MEMBERS_MAX) return undefined;
    const members: readonly RingMember[] = records.map(({ id, weight, zone }) => ({ id, weight, zone }));
    const { hashes, options } = this.#parts;
    const parameters = ringParameters(options.replicas);
    const id = computeRingId(members, parameters, hashes);
    const known = [this.#ring, this.#plannedRing].find((ring) => ring?.id === id);
    return known ?? Ring.build(members, parameters, hashes);
  }

  #noteChanges(records: readonly MemberRecord[], ringBefore: Ring | undefined, now: Now): void {
    const seen = new Map<MemberId, MemberRecord>();
    for (const record of records) {
      const before = this.#seen.get(record.id);
      seen.set(record.id, record);
      if (before === undefined || record.id === this.self) continue;
      const isGone = record.liveness === "dead" && before.liveness !== "dead";
      const isRestarted = record.generation !== before.generation;
      // A former member whose slots have all moved on has lost no copy, like a node with a new name.
      const isNewcomer = this.#isSettled && isOut(before.ringState) && record.ringState === "joining";
      mark("former member rejoins as a newcomer", isRestarted && isNewcomer);
      if (isRestarted && !isNewcomer) this.#restartedUntilMs.set(record.id, now.monoMs + CLEAR_SPREAD_MS);
      if (isGone || isRestarted)
        this.#listener.memberChanged(record.id, { isGone, isRestarted, ringBefore }, now);
    }
    this.#seen = seen;
  }

  /** The live members to ping. Includes members that have left, while their data may still be needed. */
  #idsToReach(records: readonly MemberRecord[]): readonly MemberId[] {
    const needsLeavers = this.#parts.slots.warmingCount > 0 || this.#needsFormers;
    const hasLeft = ({ id, ringState }: MemberRecord) =>
      ringState === "left" && (this.#seen.get(id)?.ringState ?? "left") === "left";
    return records
      .filter(
        ({ id, liveness, ringState }) => id !== this.self && liveness !== "dead" && ringState !== "evicted",
      )
      .filter((record) => needsLeavers || !hasLeft(record))
      .map(({ id }) => id);
  }
}

/** Returns a memoized function from a slot's planned and present replicas to the members that pre-copy it. */
function newcomersUnder(
  plan: RingPlan | undefined,
): (planned: readonly MemberId[], present: readonly MemberId[]) => readonly MemberId[] {
  return rememberByLists((planned, present) =>
    planned.filter((member) => !present.includes(member)).concat(plan?.following ?? NO_MEMBERS),
  );
}
