// This node's lifecycle in the ring: joining, becoming active, committing ring changes as the arbiter,
// leaving, and releasing the process.
//
// The rules are in ring-change.ts (state transitions) and abort-rules.ts (when to abort a change). This file
// applies them to this node's record whenever their inputs change.

import type { MemberId, RingId } from "../../base/ids.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { Now } from "../machine.ts";
import { isInRing, type RingState } from "../messages/members.ts";
import { JoinPatience, LeavePatience } from "../rebalance/abort-rules.ts";
import { changesToEnact, hasMajority, ownNextState } from "../rebalance/ring-change.ts";
import type { CopyCounts } from "../repair/copy.ts";
import type { Fill } from "../repair/fill.ts";
import type { Hints } from "../repair/hints.ts";
import type { Cluster } from "./cluster.ts";

/**
 * A node that left waits this long for the others to take over, then exits anyway: each slot has other
 * replicas.
 */
const RELEASE_PATIENCE_MS = 600_000;

/**
 * It waits this long for a live but unreachable member: the link may heal, or the member may be found dead.
 */
const UNREACHABLE_PATIENCE_MS = 30_000;

/** What the ring lifecycle works with. */
export interface RingLifecycleParts {
  readonly cluster: Cluster;
  readonly fill: Fill;
  readonly hints: Hints;
  readonly slots: SlotStates;
  readonly outbox: Outbox;
  /** What was copied to this node so far. */
  readonly copied: CopyCounts;
}

/** Moves this node through its ring states. */
export class RingLifecycle {
  readonly #parts: RingLifecycleParts;
  readonly #joinPatience = new JoinPatience();
  readonly #leavePatience = new LeavePatience();
  #isLeaving = false;
  #leftMs = Number.POSITIVE_INFINITY;
  #isReleased = false;
  /** Full syncs requested after leaving; picks the next member in round-robin order. */
  #asked = 0;
  /** The inputs of the last {@link advance}. */
  #lastInputs: {
    readonly viewVersion: number;
    readonly preparedRingId: RingId | "";
    readonly isFilled: boolean;
  } = {
    viewVersion: -1,
    preparedRingId: "",
    isFilled: false,
  };

  /** Allocated once: they are needed on every {@link advance}. */
  readonly #isReachable = (member: MemberId) => this.#parts.cluster.answers(member);
  readonly #isGone = (member: MemberId) => this.#parts.cluster.membership.isGone(member);

  constructor(parts: RingLifecycleParts) {
    this.#parts = parts;
  }

  /** Whether the inputs changed since the last {@link advance}. Cheap, since it runs after every input. */
  get hasProgressed(): boolean {
    const { cluster, fill } = this.#parts;
    return (
      cluster.viewVersion !== this.#lastInputs.viewVersion ||
      fill.preparedRingId !== this.#lastInputs.preparedRingId ||
      this.#isFilled() !== this.#lastInputs.isFilled
    );
  }

  /** Takes the ring change as far as this node can. */
  advance(now: Now): void {
    const { cluster, fill, outbox } = this.#parts;
    const { viewVersion } = cluster;
    const { preparedRingId } = fill;
    this.#lastInputs = { viewVersion, preparedRingId, isFilled: this.#isFilled() };
    const view = {
      records: cluster.membership.records(),
      isReachable: this.#isReachable,
      isGone: this.#isGone,
      self: cluster.own,
      ringId: cluster.ringId,
      plan: cluster.plan,
      plannedRingId: cluster.plannedRingId,
      isFilled: this.#isFilled(),
    };
    const next = ownNextState(view);
    if (next !== undefined) this.#enter(next, now);
    const changes = changesToEnact(view);
    if (changes.length > 0) {
      cluster.membership.enact(changes, now, outbox.effects);
      cluster.refresh(now);
    } else if (next === undefined) {
      this.#gossipProgress(now);
    }
  }

  /** Leaves the ring once everything is handed over. Does nothing the second time. */
  leave(now: Now): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    const { cluster, outbox } = this.#parts;
    outbox.event({ type: "leaving" });
    const isAlone = cluster.ring === undefined || cluster.ring.members.length === 1;
    this.#enter(isInRing(cluster.own.ringState) && !isAlone ? "leaving" : "left", now);
  }

  /**
   * Periodic check: aborts a change that makes no progress, and releases a process that is no longer needed.
   */
  review(now: Now): void {
    this.#maybeAbortChange(now);
    this.#maybeRelease(now);
  }

  #isFilled(): boolean {
    return this.#parts.slots.warmingCount === 0;
  }

  /** Gossips the rings that this node has settled on and pre-copied for; the other members wait for both. */
  #gossipProgress(now: Now): void {
    const { cluster, fill, outbox } = this.#parts;
    const { own, ringId } = cluster;
    const { preparedRingId } = fill;
    const isSettled = ringId !== "" && this.#isFilled() && isInRing(own.ringState);
    // An earlier ring may return before the one in between has settled. Slots lost meanwhile must be
    // refilled.
    const isTakenBack = own.settledRingId === ringId;
    const settledRingId = isSettled ? ringId : isTakenBack ? "" : own.settledRingId;
    if (settledRingId === own.settledRingId && preparedRingId === own.preparedRingId) return;
    if (settledRingId !== own.settledRingId && settledRingId !== "")
      outbox.event({ type: "settled", ringId: settledRingId });
    cluster.membership.setSelf({ settledRingId, preparedRingId }, now, outbox.effects);
    cluster.refresh(now);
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

  /** Aborts a ring change that this node is blocking. */
  #maybeAbortChange(now: Now): void {
    const { cluster, fill, copied } = this.#parts;
    const { ringState } = cluster.own;
    // It was evicted before it could leave, and has started over. Its slots are reassigned, and it must take
    // no new ones.
    if (this.#isLeaving && ringState === "joining") {
      this.#enter("left", now);
      this.#release();
      return;
    }
    const preCopy = ringState === "joining" ? fill.preCopyProgress : undefined;
    const isInFlight = preCopy !== undefined && preCopy.slotsDone < preCopy.slotsTotal;
    const progress = `${cluster.plannedRingId} ${preCopy?.slotsDone} ${copied.entriesTotal}`;
    const next = this.#joinPatience.look(isInFlight ? progress : undefined, now.monoMs);
    if (next === "withdraw") this.#enter("left", now);
    else if (next === "return" && !this.#isLeaving) cluster.startOver(now);
    const records = cluster.membership.records();
    const others = { records, isReachable: this.#isReachable, isGone: this.#isGone };
    const isHopeful = ringState !== "leaving" || hasMajority(others);
    if (this.#leavePatience.isOver(isHopeful, now.monoMs)) this.#release();
  }

  /** Releases the process once the other members have taken over its data. */
  #maybeRelease(now: Now): void {
    const { cluster, hints, outbox } = this.#parts;
    const hasWithdrawn = this.#joinPatience.isOut && !this.#isLeaving;
    if (cluster.own.ringState !== "left" || this.#isReleased || hasWithdrawn) return;
    this.#leftMs = Math.min(this.#leftMs, now.monoMs);
    const others = cluster.membership
      .records()
      .filter(({ id, ringState }) => id !== cluster.self && isInRing(ringState));
    // A live but unreachable member would never receive the hints for the writes that it missed.
    const isPatient = now.monoMs - this.#leftMs < UNREACHABLE_PATIENCE_MS;
    const hasAll = (id: MemberId) => hints.isHandedOver(id) || (!isPatient && !cluster.isUsable(id));
    const isTaken = others.every(
      ({ id, liveness, settledRingId }) =>
        liveness === "dead" || (settledRingId === cluster.ring?.id && hasAll(id)),
    );
    if (isTaken || now.monoMs - this.#leftMs >= RELEASE_PATIENCE_MS) {
      this.#release();
      return;
    }
    // A node that is out neither probes nor hears refutations, so its view of liveness changes only through
    // others. It asks all members in turn for a full sync, until one answers.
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
