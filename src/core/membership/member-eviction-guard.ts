// The rules for evicting dead members from the ring. Marking a member `dead` only reroutes traffic; eviction
// takes away its slots. The rules are strict, because a wrong eviction copies a share of all data for
// nothing. A node evicts a member when, in its own view:
//
// 1. The member is in the ring and has been dead for `deadGraceMs`, or is being replaced (see below). That
//    time begins again whenever the member says that it is saving or loading its snapshot.
// 2. At least three members (all live ones, if fewer) are *witnesses*: each has itself reported the member
//    dead in its current incarnation. If witnesses are missing, this node asks the other members.
// 3. A strict majority of the ring, including this node, is alive and answering now. So a minority never
//    evicts, nor does either side of a 2|2 split.
// 4. This node has the lowest id among live `active` members, or among all live ones if none is active. The
//    next in line takes over after 10 s, and so on, in case the first has an incomplete view.
// 5. Rate limit: the last eviction was at least `evictionSpacingMs` ago, and at most a third of the ring's
//    weight is evicted within 10 minutes. One member, or one wholly dead zone, may exceed that third. When
//    more is lost, an operator should look before the survivors take the load. Replacements of evicted
//    members do not increase the ring weight that this limit is based on.
//
// All members that qualify are evicted together. A batch waits up to 5 s while others are suspect or about to
// qualify, so that the loss of a rack is one ring change and not ten ("almost everywhere agreement").
// Source: Suresh et al., Stable and Consistent Membership at Scale with Rapid (2018), section 4.
//
// A process is *gone* when it announced its own shutdown, or another process has replaced it. It needs no
// witnesses, is left out when the majority is computed, and is exempt from the rate limit. It also gets no
// grace period if another member is leaving, or if too few replicas remain for a quorum. Its grace period is
// short if another gone member has just been evicted. That suggests a rolling deploy that gives each node a
// new name, so the old members will not return. It is also short if every member holds every key. The
// eviction then moves no data, and the smaller ring lets the survivor of a later crash keep its entries.
//
// Node replacement: when there is a joining node for each dead member, the newcomers take their places in one
// ring change. The replicas must be rebuilt anyway, so the grace period and the rate limit are skipped.
// Acknowledged writes survive, because all of this holds:
// - Every other member is alive and has all its slots, so none waits for data that only the dead may have.
//   (Members that are gone have no data.)
// - Of each slot's replicas, at most N - W (replicas minus write quorum) are evicted members that may still
//   be running behind a partition, so every acknowledged write is also on a remaining replica.
// - Those members have been dead for `leaseMs`, so they coordinate no requests
//   (liveness/membership-lease.ts).
//
// An evicted member that returns is no such newcomer at first. Its return suggests that a partition is
// healing, and since it has discarded its data, the other dead members may hold the only current copies.

import type { MemberId } from "../../base/ids.ts";
import type { MembershipOptions } from "../options.ts";
import { computeZoneRule, weighZones } from "../shared/zone-placement-rule.ts";

/** How many members must consider a member dead before it is evicted. */
const WITNESSES_NEEDED = 3;
/** If the node responsible for an eviction has not acted after this long, the next in ID order does. */
const TAKEOVER_MS = 10_000;
/** The longest time that an eviction waits so that other failing members can join the same batch. */
const BATCH_WAIT_MS = 5_000;
/** The window of the rate limit: at most a third of the ring's weight is evicted within it. */
const RATE_WINDOW_MS = 600_000;
/** For this many grace periods, a member that has returned after its eviction replaces no other. */
const RETURN_GRACES = 2;
/** The most entries in each history of evictions and joins. Beyond it the oldest are dropped. */
const CHANGES_MAX = 4_096;

export interface Candidate {
  readonly id: MemberId;
  readonly weight: number;
  readonly zone: string;
  /** The zone that the ring has for the member (`ring/zone-groups.ts`). @default `zone` */
  readonly placementZone?: string;
  readonly liveness: "alive" | "suspect" | "dead";
  readonly isActive: boolean;
  /** Whether the member is handing over its slots in order to leave the ring. @default false */
  readonly isLeaving?: boolean;
  /** Whether the member has copied all slots that the current ring assigns to it. */
  readonly isSettled: boolean;
  /** How long this node has considered the member dead; 0 if the member is not dead. */
  readonly deadForMs: number;
  /** The part of that time that does not count towards a grace period. @default 0 */
  readonly excusedMs?: number;
  /** Whether the member's process has certainly ended: it announced shutdown, or its address was reused. */
  readonly isGone: boolean;
  /** The other members that also consider this member dead. */
  readonly witnesses: ReadonlySet<MemberId>;
}

export interface EvictionDecision {
  /** The members to evict now, in one batch. */
  readonly evict: readonly MemberId[];
  /** Live members whose member tables to request, because they have not yet confirmed a death. */
  readonly ask: readonly MemberId[];
}

/** Member weight that was added to or removed from the ring, and when. */
interface WeightChange {
  readonly atMs: number;
  readonly weight: number;
}

interface Eviction extends WeightChange {
  readonly zone: string;
  /** The member, unless its process had certainly ended. */
  readonly silent: MemberId | undefined;
}

const NOTHING: EvictionDecision = Object.freeze({ evict: Object.freeze([]), ask: Object.freeze([]) });

/** Applies the eviction rules, and keeps the history that the rate limit needs. */
export class MemberEvictionGuard {
  readonly #options: MembershipOptions;
  readonly #self: MemberId;
  /** N - W: how many replicas of a slot can be lost without losing an acknowledged write. */
  readonly #spareCopies: number;
  readonly #replicas: number;
  /** When any node last evicted a member whose process was known to have ended. */
  #goneEvictedMs = Number.NEGATIVE_INFINITY;
  /** Evictions by any node that count towards the rate limit, oldest first. */
  #evictions: Eviction[] = [];
  /** A history of the weight that joins and weight changes added to the ring, oldest entry first. */
  #arrivals: WeightChange[] = [];
  /** The join times of new members, oldest first. A time is removed when its member replaces a dead one. */
  #newcomersMs: number[] = [];
  /** Since when the conditions for an eviction (grace period, witnesses, majority) have held continuously. */
  #eligibleSinceMs: number | undefined;
  readonly #isPastLease = ({ deadForMs }: Candidate): boolean => deadForMs >= this.#options.leaseMs;
  readonly #isPastGrace = (member: Candidate): boolean => silenceMsOf(member) >= this.#options.deadGraceMs;

  constructor(self: MemberId, options: MembershipOptions, replicas: number) {
    this.#self = self;
    this.#options = options;
    this.#replicas = replicas;
    this.#spareCopies = Math.floor((replicas - 1) / 2);
  }

  /**
   * Counts an eviction by any node towards the rate limit, unless a new member replaced the evicted one. A
   * replacement is a member that joined in the same ring change. If the evicted member's process has
   * certainly ended (`isGone`), a member that joined before that ring change also counts as a replacement.
   */
  note({ id, weight, zone }: Pick<Candidate, "id" | "weight" | "zone">, nowMs: number, isGone = false): void {
    this.#eligibleSinceMs = undefined;
    if (isGone) this.#goneEvictedMs = nowMs;
    const index = this.#newcomersMs.findLastIndex((atMs) => isGone || atMs === nowMs);
    if (index === -1)
      remember(this.#evictions, { atMs: nowMs, weight, zone, silent: isGone ? undefined : id });
    else this.#newcomersMs.splice(index, 1);
  }

  /** Whether a joining member, alive for `aliveForMs`, may take the place of a dead one. */
  mayReplace(id: MemberId, aliveForMs: number): boolean {
    const isReturning = this.#evictions.some(({ silent }) => silent === id);
    return !isReturning || aliveForMs >= RETURN_GRACES * this.#options.deadGraceMs;
  }

  /** Records that the ring grew by this weight, through a join or a weight change. */
  noteArrival(weight: number, nowMs: number): void {
    remember(this.#arrivals, { atMs: nowMs, weight });
  }

  /** Records that a joining member entered the ring, where it may replace a dead member. */
  noteNewcomer(nowMs: number): void {
    remember(this.#newcomersMs, nowMs);
  }

  /** Delays pending evictions by `ms`, the time for which this node was stalled. */
  shift(ms: number): void {
    if (this.#eligibleSinceMs !== undefined) this.#eligibleSinceMs += ms;
  }

  /**
   * Decides which members to evict. `ring` has all ring members, including this node, sorted by id. `joining`
   * is the number of live members waiting to enter the ring.
   */
  decide(ring: readonly Candidate[], nowMs: number, joining = 0): EvictionDecision {
    const alive = ring.filter(({ liveness }) => liveness === "alive");
    const replaced = this.#replaceable(ring, joining);
    const replaceable = replaced.length === 0 ? this.#goneAndDue(ring, nowMs) : replaced;

    const dead = replaceable.length > 0 ? replaceable : ring.filter(this.#isPastGrace);
    const whole = ring.filter(({ isGone }) => !isGone).length;
    const isMajority = alive.length * 2 > whole && alive.some(({ id }) => id === this.#self);
    if (dead.length === 0 || !isMajority) return this.#pause(NOTHING);

    const missing = (candidate: Candidate) => this.#missingWitnesses(candidate, alive);
    const eligible = dead.filter((candidate) => missing(candidate).length === 0);
    const ask = [...new Set(dead.flatMap(missing))];
    // When new nodes replace dead members, evict all the dead at once or none. Evicting only some would not
    // help: joins wait while a dead member remains in the ring (`rebalance/ring-change.ts`).
    const isEligible = replaceable.length > 0 ? eligible.length === replaceable.length : eligible.length > 0;
    if (!isEligible) return this.#pause({ evict: [], ask });
    this.#eligibleSinceMs ??= nowMs;

    const eligibleForMs = nowMs - this.#eligibleSinceMs;
    const active = alive.filter(({ isActive }) => isActive);
    const place = (active.length > 0 ? active : alive).findIndex(({ id }) => id === this.#self);
    if (place === -1 || eligibleForMs < place * TAKEOVER_MS) return { evict: [], ask };
    if (replaceable.length > 0) return { evict: replaceable.map(({ id }) => id), ask };
    const isBatchOpen =
      eligibleForMs < BATCH_WAIT_MS && eligible.length < dead.length + this.#pendingIn(ring);
    if (isBatchOpen || this.#isTooSoon(nowMs)) return { evict: [], ask };
    return { evict: this.#withinRateLimit(eligible, ring, nowMs), ask };
  }

  /** The dead members, if a new node is waiting to replace each and eviction is safe. Otherwise none. */
  #replaceable(ring: readonly Candidate[], joining: number): readonly Candidate[] {
    const dead = ring.filter(({ liveness }) => liveness === "dead");
    const areOthersInSync = ring.every(
      ({ liveness, isActive, isSettled }) =>
        liveness === "dead" || (liveness === "alive" && isActive && isSettled),
    );
    const uncertain = dead.filter(({ isGone }) => !isGone);
    // Eviction normally waits until the live members have finished copying their slots. But they may be
    // waiting for a dead member's data. So skip that wait if every dead member's process has certainly ended.
    const areAllGone = uncertain.length === 0 && dead.every(this.#isPastLease);
    const mayGo =
      (areOthersInSync || areAllGone) &&
      uncertain.every(this.#isPastLease) &&
      this.#copiesOn(uncertain, ring) <= this.#spareCopies;
    return (mayGo || dead.every(this.#isPastGrace)) && dead.length <= joining ? dead : [];
  }

  /** The most replicas of one hash slot that these members can hold between them. */
  #copiesOn(members: readonly Candidate[], ring: readonly Candidate[]): number {
    const inRing = ({ weight, zone, placementZone = zone }: Candidate) => ({ weight, zone: placementZone });
    const isSpread = computeZoneRule(ring.map(inRing), this.#replicas) === "distinct";
    return isSpread ? weighZones(members.map(inRing)).length : members.length;
  }

  /**
   * Returns the members whose processes have certainly ended, if it is time to evict them. It is time when
   * their grace period is over, or another member is waiting to leave, or too few replicas remain for a
   * quorum, or a rolling deploy is replacing members, or no data would move.
   */
  #goneAndDue(ring: readonly Candidate[], nowMs: number): readonly Candidate[] {
    const gone = ring.filter(({ isGone }) => isGone);
    const isAnyLeaving = ring.some(({ isLeaving, liveness }) => isLeaving === true && liveness === "alive");
    const spare = Math.min(this.#spareCopies, Math.floor((ring.length - 1) / 2));

    const isDeploying =
      nowMs - this.#goneEvictedMs < this.#options.deadGraceMs &&
      gone.every((member) => silenceMsOf(member) >= this.#options.leaseMs);
    const isDue =
      (gone.length > spare || isDeploying || ring.length <= this.#replicas) && gone.every(this.#isPastLease);
    return isAnyLeaving || gone.every(this.#isPastGrace) || isDue ? gone : [];
  }

  #pause(decision: EvictionDecision): EvictionDecision {
    this.#eligibleSinceMs = undefined;
    return decision;
  }

  /** The live members that have yet to confirm the candidate's death; empty if enough have confirmed it. */
  #missingWitnesses(candidate: Candidate, alive: readonly Candidate[]): readonly MemberId[] {
    if (candidate.isGone) return [];
    const silent = alive.filter(({ id }) => id !== this.#self && !candidate.witnesses.has(id));
    const needed = Math.min(WITNESSES_NEEDED, alive.length);
    return alive.length - silent.length >= needed ? [] : silent.map(({ id }) => id);
  }

  /** The number of ring members that may soon qualify for eviction. */
  #pendingIn(ring: readonly Candidate[]): number {
    const soonMs = this.#options.deadGraceMs - BATCH_WAIT_MS;
    const isPending = ({ liveness, deadForMs }: Candidate) =>
      liveness === "suspect" ||
      (liveness === "dead" && deadForMs >= soonMs && deadForMs < this.#options.deadGraceMs);
    return ring.filter(isPending).length;
  }

  #isTooSoon(nowMs: number): boolean {
    const last = this.#evictions.at(-1);
    return last !== undefined && nowMs - last.atMs < this.#options.evictionSpacingMs;
  }

  /** Selects as many eligible members as the eviction rate limit allows, the longest dead first. */
  #withinRateLimit(eligible: readonly Candidate[], ring: readonly Candidate[], nowMs: number): MemberId[] {
    const isRecent = ({ atMs }: WeightChange) => nowMs - atMs < RATE_WINDOW_MS;
    this.#evictions = this.#evictions.filter(isRecent);
    this.#arrivals = this.#arrivals.filter(isRecent);
    this.#newcomersMs = this.#newcomersMs.filter((atMs) => nowMs - atMs < RATE_WINDOW_MS);
    let gone = weigh(this.#evictions);
    let madeUpFor = this.#newcomersMs.length;
    const present = weigh(ring);
    const total = Math.max(present, present + gone - weigh(this.#arrivals));
    const evict: MemberId[] = [];
    const zones = new Set(this.#evictions.map(({ zone }) => zone));
    const isLostZone = (zone: string) =>
      [...zones].every((other) => other === zone) &&
      ring.every((member) => member.zone !== zone || member.liveness === "dead");
    for (const { id, weight, zone, isGone } of [...eligible].sort((a, b) => b.deadForMs - a.deadForMs)) {
      if (isGone && madeUpFor > 0) madeUpFor--;
      else if (gone > 0 && (gone + weight) * 3 > total && !isLostZone(zone)) continue;
      else {
        gone += weight;
        zones.add(zone);
      }
      evict.push(id);
    }
    return evict;
  }
}

function silenceMsOf({ deadForMs, excusedMs = 0 }: Candidate): number {
  return deadForMs - excusedMs;
}

function remember<T>(items: T[], item: T): void {
  items.push(item);
  if (items.length > CHANGES_MAX) items.shift();
}

function weigh(items: readonly { readonly weight: number }[]): number {
  return items.reduce((total, { weight }) => total + weight, 0);
}
