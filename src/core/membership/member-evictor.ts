// Evicts members from the ring, when the rules of member-eviction-guard.ts allow it or an operator asks. A
// dead member is normally first marked `condemned`, and evicted once its slots' new replicas have the data.

import type { Prng } from "../../base/hashing/prng.ts";
import type { MemberId, RingId } from "../../base/ids.ts";
import { configuredPlace, isInRing } from "../messages/members.ts";
import type { MembershipOptions } from "../options.ts";
import { type GossipSender, type Step, updateOf } from "./gossip-sender.ts";
import type { GossipUpdateHandler } from "./gossip-update-handler.ts";
import type { Candidate, MemberEvictionGuard } from "./member-eviction-guard.ts";
import type { Member, MemberTable } from "./member-table.ts";

/** Interval between eviction checks. */
const CHECK_MS = 1_000;
/** After this long, a member marked for eviction is evicted even if its data is still being copied. */
const CONDEMNED_MS_MAX = 300_000;
/** Saving and loading delay an eviction by at most this time: enough for the largest store, of 32 GiB. */
const EXCUSED_MS_MAX = 600_000;
/** The most live members asked for a full sync per eviction check, to confirm a death. */
const ASKS_MAX = 3;

export interface MemberEvictorParts {
  readonly options: MembershipOptions;
  readonly table: MemberTable;
  readonly messenger: GossipSender;
  readonly view: GossipUpdateHandler;
  readonly guard: MemberEvictionGuard;
  readonly prng: Prng;
  /** Whether a dead member is first marked `condemned`, so that its slots are copied before the eviction. */
  readonly condemns: boolean;
  isReachable(member: MemberId): boolean;
  ringId(): RingId | "";
  /** Whether no member may be evicted, because the cluster is recovering. */
  isPaused(): boolean;
}

/** Periodically runs the eviction rules and gossips the result. */
export class MemberEvictor {
  readonly #parts: MemberEvictorParts;
  #atMs: number;

  constructor(parts: MemberEvictorParts, nowMs: number) {
    this.#parts = parts;
    this.#atMs = nowMs;
  }

  tick(step: Step): void {
    const { condemns, guard, messenger, options, prng, table } = this.#parts;
    const nowMs = step.now.monoMs;
    if (nowMs < this.deadlineMs()) return;
    this.#atMs = nowMs + CHECK_MS;
    if (this.#parts.isPaused()) return;
    const ring = table.all().filter(({ record }) => isInRing(record.ringState));
    const candidates = ring.map((member) => this.#candidate(member, nowMs));
    const newcomers = this.#joining().filter(({ record, livenessSinceMs }) =>
      guard.mayReplace(record.id, nowMs - livenessSinceMs),
    );
    const { evict, ask } = guard.decide(candidates, nowMs, newcomers.length);
    for (const id of prng.shuffled(ask).slice(0, ASKS_MAX)) {
      const member = table.get(id);
      if (member !== undefined) messenger.askSync(member, step);
    }
    for (const id of evict) {
      const member = table.get(id);
      if (member === undefined) continue;
      const deadForMs = nowMs - member.livenessSinceMs - excusedMsOf(member);
      if (!condemns || deadForMs >= options.deadGraceMs + CONDEMNED_MS_MAX) this.evict(member, step);
      else if (member.record.ringState !== "condemned") this.#setRingState(member, "condemned", step);
    }
  }

  /**
   * When the next eviction check is due: after a dead member's grace period, or sooner if nodes are waiting
   * to join. Only ring members check.
   */
  deadlineMs(): number {
    const { options, table } = this.#parts;
    if (!isInRing(table.self.ringState)) return Number.POSITIVE_INFINITY;
    let firstMs = Number.POSITIVE_INFINITY;
    for (const { record, livenessSinceMs } of table.deadPeers()) {
      if (isInRing(record.ringState)) firstMs = Math.min(firstMs, livenessSinceMs);
    }
    if (firstMs === Number.POSITIVE_INFINITY) return firstMs;
    const isAnyGone = table.deadPeers().some(({ record, accuser }) => accuser === record.id);
    const graceMs = isAnyGone || this.#joining().length > 0 ? 0 : options.deadGraceMs;
    return Math.max(this.#atMs, firstMs + graceMs);
  }

  evict(member: Member, step: Step): void {
    step.out.push({ kind: "event", event: { type: "evicting", member: member.record.id } });
    this.#setRingState(member, "evicted", step);
  }

  #setRingState(member: Member, ringState: "condemned" | "evicted", step: Step): void {
    this.#parts.view.change({ ...member.record, ringState }, member.accuser, step);
    this.#parts.messenger.tellAll([updateOf(member)], step);
  }

  /**
   * Describes a member for the eviction rules. An unreachable member counts as suspect, and so not towards
   * the majority. It may be behind a partition that the failure detector has not noticed yet.
   */
  #candidate(member: Member, nowMs: number): Candidate {
    const { isReachable, ringId, table } = this.#parts;
    const { id, weight, zone, liveness, ringState, settledRingId } = member.record;
    const isSilent = liveness === "alive" && id !== table.self.id && !isReachable(id);
    return {
      ...{ id, weight, witnesses: member.witnesses },
      zone: configuredPlace(member.record).zone,
      placementZone: zone,
      liveness: isSilent ? "suspect" : liveness,
      isActive: ringState === "active",
      isLeaving: ringState === "leaving",
      isSettled: settledRingId === ringId(),
      deadForMs: liveness === "dead" ? nowMs - member.livenessSinceMs : 0,
      excusedMs: liveness === "dead" ? excusedMsOf(member) : 0,
      isGone: table.isGone(member),
    };
  }

  /** The live members that are waiting to enter the ring. */
  #joining(): readonly Member[] {
    const isJoining = ({ record: { ringState, liveness } }: Member) =>
      ringState === "joining" && liveness === "alive";
    return this.#parts.table.livePeers().filter(isJoining);
  }
}

/** The time from a member's death until it last said that it is saving or loading. */
function excusedMsOf(member: Member): number {
  return Math.max(0, excusedUntilMsOf(member) - member.livenessSinceMs);
}

/** When a dead member last said so, as far as that counts; `-Infinity` if it never has. */
export function excusedUntilMsOf({ busyMs, livenessSinceMs }: Member): number {
  return Math.min(busyMs, livenessSinceMs + EXCUSED_MS_MAX);
}
