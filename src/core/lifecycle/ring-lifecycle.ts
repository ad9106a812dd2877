// This node's lifecycle in the ring: joining, becoming active, committing ring changes (if it has the lowest
// live ID), leaving, and letting the process exit.
//
// The rules are in ring-change.ts (state transitions) and join-leave-timeouts.ts (when to abort a change).
// This file applies them to this node's record whenever their inputs change.

import type { MemberId } from "../../base/ids.ts";
import { mark } from "../../base/marks.ts";
import type { Outbox } from "../cluster/outbox.ts";
import { RETRY_WINDOW_MS, type SlotStates } from "../cluster/slot-states.ts";
import type { LiveClusterView } from "../liveness/live-cluster-view.ts";
import { configuredPlace, isInRing, type RingState } from "../messages/members.ts";
import { JoinTimeout, LeaveTimeout } from "../rebalance/join-leave-timeouts.ts";
import { isReturning, ON_PROBATION, type Probation } from "../rebalance/probation.ts";
import { nextEviction } from "../rebalance/requested-evictions.ts";
import { canTakeOver, changesToEnact, hasMajority, ownNextState } from "../rebalance/ring-change.ts";
import type { CopyCounts } from "../repair/copy-counts.ts";
import type { CopyScheduler } from "../repair/copy-scheduler.ts";
import type { HintedHandoff } from "../repair/hinted-handoff.ts";
import { isMachineZone } from "../ring/fault-domains.ts";
import type { Now } from "../state-machine.ts";

/** A node that has left the ring exits after this long, even if its data is not fully taken over. */
const RELEASE_PATIENCE_MS = 600_000;

/** How long a node that has left waits to hand off missed writes to a live but unreachable member. */
const UNREACHABLE_PATIENCE_MS = 30_000;

export interface RingLifecycleParts {
  readonly cluster: LiveClusterView;
  readonly copyScheduler: CopyScheduler;
  readonly hints: HintedHandoff;
  readonly slots: SlotStates;
  readonly outbox: Outbox;
  readonly probation: Probation;
  /** Running totals of the data copied to this node, which show whether a join makes progress. */
  readonly copied: CopyCounts;
  /** The zone named after this node's host; "" on a loopback address, or if a zone was configured. */
  readonly machineZone: string;
}

/** Moves this node through its ring states. */
export class RingLifecycle {
  /** Whether this node commits no ring change, because all nodes may be stopping. */
  isFrozen = false;
  readonly #parts: RingLifecycleParts;
  /** The requested evictions that are still waiting. */
  readonly #toEvict = new Set<MemberId>();
  readonly #joinPatience = new JoinTimeout();
  readonly #leavePatience = new LeaveTimeout();
  #isLeaving = false;
  #leftMs = Number.POSITIVE_INFINITY;
  /** When the other members finished taking over this node's data; `Infinity` until then. */
  #takenMs = Number.POSITIVE_INFINITY;
  #isReleased = false;

  #hasChosenZone = false;
  /** Whether the steps in which this node enters the ring have been held up by a missing member. */
  #wasHeld = false;
  /** Counts the member table requests sent since leaving, to ask the members in round-robin order. */
  #asked = 0;
  /** The state that the last {@link advance} saw, kept to detect whether it must run again. */
  #lastInputs = { viewVersion: -1, preCopiedRingId: "", isFilled: false };

  /** Callbacks for {@link advance}, kept in fields to avoid allocating them on each call. */
  readonly #isReachable = (member: MemberId) => this.#parts.cluster.isResponsive(member);
  readonly #isGone = (member: MemberId) => this.#parts.cluster.membership.isGone(member);

  constructor(parts: RingLifecycleParts) {
    this.#parts = parts;
  }

  /** Whether this node has left the ring and is no longer needed. */
  get isReleased(): boolean {
    return this.#isReleased;
  }

  /** Whether this node is still entering the ring. It does not wait for a missing member's eviction. */
  get awaitsSteps(): boolean {
    return this.#parts.cluster.own.transit?.role === "entering" && !this.#wasHeld;
  }

  /** Whether membership or slot copying has progressed since {@link advance} last ran. Cheap to call. */
  get hasProgressed(): boolean {
    const { cluster, copyScheduler } = this.#parts;
    return (
      cluster.viewVersion !== this.#lastInputs.viewVersion ||
      copyScheduler.preCopiedRingId !== this.#lastInputs.preCopiedRingId ||
      this.#isFilled() !== this.#lastInputs.isFilled
    );
  }

  /** Moves this node to its next ring state. The live member with the lowest ID also commits changes. */
  advance(now: Now): void {
    const { cluster, copyScheduler, outbox, slots } = this.#parts;
    this.#maybeTakeMachineZone(now);
    this.#maybeEvict(now);
    this.#wasHeld = cluster.own.transit !== undefined && (this.#wasHeld || cluster.plan?.isHeld === true);
    const { viewVersion } = cluster;
    const { preCopiedRingId } = copyScheduler;
    this.#lastInputs = { viewVersion, preCopiedRingId, isFilled: this.#isFilled() };
    const view = {
      records: cluster.membership.records(),
      isReachable: this.#isReachable,
      isGone: this.#isGone,
      self: cluster.own,
      ringId: cluster.ringId,
      plan: cluster.plan,
      plannedRingId: cluster.targetRingId,
      ringAgeMs: now.monoMs - slots.adoptedMs,
      settlingMs: cluster.isSettled ? Math.min(slots.settledMs, now.monoMs) - slots.adoptedMs : 0,
      outdated: cluster.outdated,
      isFilled: this.#isFilled(),
    };
    const next = ownNextState(view);
    if (next !== undefined) this.#enter(next, now);
    const changes = changesToEnact(view);
    mark("ring change held back by a stop", changes.length > 0 && this.isFrozen);
    if (changes.length > 0 && !this.isFrozen) {
      cluster.membership.commitRingChange(changes, now, outbox.effects);
      cluster.refresh(now);
    } else if (next === undefined) {
      this.#gossipProgress(now);
    }
  }

  /** Starts leaving the ring, which completes once all slots are handed over. Idempotent. */
  leave(now: Now): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    const { cluster, outbox } = this.#parts;
    outbox.event({ type: "leaving" });
    const isAlone =
      cluster.ring === undefined || cluster.membership.records().filter(canTakeOver).length <= 1;
    this.#enter(isInRing(cluster.own.ringState) && !isAlone ? "leaving" : "left", now);
  }

  /** Aborts a ring change that makes no progress. Lets the process exit once its data is taken over. */
  review(now: Now): void {
    this.#maybeAbortChange(now);
    this.#maybeRelease(now);
  }

  /** Moves this node into its machine's zone, if the cluster uses one zone per machine. */
  #maybeTakeMachineZone(now: Now): void {
    const { cluster, machineZone, outbox } = this.#parts;
    if (machineZone === "" || this.#hasChosenZone || cluster.ring === undefined) return;
    this.#hasChosenZone = true;
    const { zone } = configuredPlace(cluster.own);
    const isNew = cluster.own.ringState === "joining" && zone === "";
    const zones = isNew ? cluster.ring.members.map((member) => member.zone) : [zone];
    if (!zones.some(isMachineZone)) return;
    cluster.membership.requestPlacement({ zone: machineZone, weight: undefined }, now, outbox.effects);
    cluster.refresh(now);
  }

  /** Evicts a member at an operator's request. */
  evict(member: MemberId, now: Now): void {
    if (this.#parts.cluster.membership.get(member) !== undefined) this.#toEvict.add(member);
    this.#maybeEvict(now);
  }

  #maybeEvict(now: Now): void {
    if (this.#toEvict.size === 0) return;
    const { cluster, slots, outbox } = this.#parts;
    const member = nextEviction(this.#toEvict, {
      records: cluster.membership.records(),
      ringId: cluster.ringId,
      previous: cluster.previousRing?.members ?? [],
      ringAgeMs: now.monoMs - slots.adoptedMs,
    });
    if (member === undefined) return;
    this.#toEvict.delete(member);
    cluster.membership.evict(member, now, outbox.effects);
    cluster.refresh(now);
  }

  #isFilled(): boolean {
    return this.#parts.slots.warmingCount === 0 && !this.#parts.slots.isShrinking;
  }

  /** Gossips how far this node has copied its slots, for both the current ring and the planned next ring. */
  #gossipProgress(now: Now): void {
    const { cluster, copyScheduler, outbox } = this.#parts;
    const { own, ringId } = cluster;
    const { preCopiedRingId } = copyScheduler;
    const isSettled = ringId !== "" && this.#isFilled() && isInRing(own.ringState);
    // The cluster can return to an earlier ring ID that this node once reported being in sync with. If this
    // node is not in sync now, withdraw that report.
    const isTakenBack = own.settledRingId === ringId || own.settledRingId === ON_PROBATION;
    const reported = isSettled ? ringId : isTakenBack ? "" : own.settledRingId;
    const settledRingId = this.#reviewProbation(now) ? ON_PROBATION : reported;
    if (settledRingId === own.settledRingId && preCopiedRingId === own.preparedRingId) return;
    if (settledRingId !== own.settledRingId && isSettled) outbox.event({ type: "settled", ringId });
    cluster.membership.setSelf({ settledRingId, preparedRingId: preCopiedRingId }, now, outbox.effects);
    cluster.refresh(now);
  }

  /** Starts or ends this node's probation as needed, and returns whether it is running. */
  #reviewProbation({ monoMs }: Now): boolean {
    const { cluster, copied, copyScheduler, probation } = this.#parts;
    const { ringState, transit } = cluster.own;
    if (ringState !== "joining" && ringState !== "warming" && transit?.role !== "entering") probation.end();
    if (ringState !== "joining") return false;
    if (isReturning(cluster.membership.formerRecord, cluster.ringMemberIds().length)) probation.end();
    if (cluster.plan?.isHeld === true && copyScheduler.preCopiedRingId === cluster.targetRingId) {
      // A cluster without entries is still being started, and has nothing to protect.
      if (copied.entriesTotal === 0) probation.end();
      else probation.preCopied(monoMs);
    }
    return probation.isRunning(monoMs);
  }

  #enter(state: RingState, now: Now): void {
    const { cluster, outbox } = this.#parts;
    const { ringId } = cluster;
    const isActive = state === "active" && ringId !== "";
    if (isActive) outbox.event({ type: "settled", ringId });
    const patch = isActive ? { ringState: state, settledRingId: ringId } : { ringState: state };
    cluster.membership.setSelf(patch, now, outbox.effects);
    cluster.refresh(now);
  }

  /** Gives up joining or leaving the ring if that has stopped making progress. */
  #maybeAbortChange(now: Now): void {
    const { cluster, copyScheduler, copied } = this.#parts;
    const { ringState } = cluster.own;
    // This node was evicted while leaving, and automatically began to rejoin. Its slots already have new
    // owners, so it can exit instead.
    if (this.#isLeaving && ringState === "joining") {
      this.#enter("left", now);
      this.#release();
      return;
    }
    const preCopy = ringState === "joining" ? copyScheduler.preCopyProgress : undefined;
    const isInFlight = preCopy !== undefined && preCopy.slotsDone < preCopy.slotsTotal;
    const progress = `${cluster.targetRingId} ${preCopy?.slotsDone} ${copied.entriesTotal}`;
    const next = this.#joinPatience.nextAction(isInFlight ? progress : undefined, now.monoMs);
    if (next === "withdraw") this.#enter("left", now);
    else if (next === "return" && !this.#isLeaving) cluster.startOver(now);
    const records = cluster.membership.records();
    const others = { records, isReachable: this.#isReachable, isGone: this.#isGone };
    const canProgress = ringState !== "leaving" || hasMajority(others);
    if (this.#leavePatience.isOver(canProgress, now.monoMs)) this.#release();
  }

  /** Lets the process exit once the other members have taken over this node's data. */
  #maybeRelease(now: Now): void {
    const { cluster, hints, outbox } = this.#parts;
    const hasWithdrawn = this.#joinPatience.isOut && !this.#isLeaving;
    if (cluster.own.ringState !== "left" || this.#isReleased || hasWithdrawn) return;
    this.#leftMs = Math.min(this.#leftMs, now.monoMs);
    const others = cluster.membership
      .records()
      .filter(({ id, ringState }) => id !== cluster.self && isInRing(ringState));
    // Wait a while for live but unreachable members. Once this node exits, it cannot hand off the writes that
    // they missed.
    const awaitsUnreachable = now.monoMs - this.#leftMs < UNREACHABLE_PATIENCE_MS;
    const hasAll = (id: MemberId) => hints.isHandedOver(id) || (!awaitsUnreachable && !cluster.isUsable(id));
    const isTaken = others.every(
      ({ id, liveness, settledRingId }) =>
        liveness === "dead" || (settledRingId === cluster.ring?.id && hasAll(id)),
    );
    if (isTaken) this.#takenMs = Math.min(this.#takenMs, now.monoMs);
    const isUnneeded = isTaken && (others.length === 0 || now.monoMs - this.#takenMs >= RETRY_WINDOW_MS);
    if (isUnneeded || cluster.membership.hasLostName || now.monoMs - this.#leftMs >= RELEASE_PATIENCE_MS) {
      this.#release();
      return;
    }
    // A node that has left takes no part in failure detection. To learn which members are alive, it requests
    // their member tables in round-robin order.
    const members = others.filter(({ liveness }) => liveness !== "dead");
    const member = members[this.#asked++ % members.length]?.id;
    if (member !== undefined) cluster.membership.syncWith(member, now, outbox.effects);
  }

  #release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#parts.outbox.event({ type: "released" });
    this.#parts.outbox.effects.push({ kind: "released" });
  }
}
