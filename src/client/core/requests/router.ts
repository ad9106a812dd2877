// Routing: picks the node for a call's next attempt.
//
// Each retry round tries every candidate once. Healthy replicas come first, in ring order. Next come replicas
// that respond but are suspected of failure, slow (circuit-breaker.ts) or still copying their data. Then come
// at most two non-replicas, which forward the request. Nodes that have stopped responding come last, and are
// skipped if this call already has an attempt in flight there.
//
// A read that any replica may answer starts with the better of two random replicas, by latency and calls in
// flight. This spreads load and avoids herding (Mitzenmacher, "The power of two choices", 2001). With
// `readFrom: "nearest"` the choice is first made among the nearest healthy replicas.

import type { Prng } from "../../../base/hashing/prng.ts";
import type { MemberId, Slot } from "../../../base/ids.ts";
import type { TopologyMember } from "../../../core/messages/replies.ts";
import type { ReadScope } from "../../../core/messages/values.ts";
import type { ConnectionPool } from "../links/connection-pool.ts";
import type { NodeLink } from "../links/node-link.ts";
import type { TopologyView } from "../links/topology-view.ts";
import { type Call, scopeOf } from "./call.ts";

/** How many nodes that do not store the key (and forward the request) a call tries per retry round. */
const OTHERS_PER_ROUND_MAX = 2;
/** One in this many `readFrom: "any"` reads picks a replica at random, ignoring latency and load. */
const EXPLORE_ONE_IN = 16;

/** How far a node is from this client. Lower is nearer. */
export type DistanceOf = (member: TopologyMember) => number;

export class Router {
  readonly #view: TopologyView;
  readonly #links: ConnectionPool;
  readonly #prng: Prng;
  readonly #distanceOf: DistanceOf;

  constructor(view: TopologyView, links: ConnectionPool, prng: Prng, distanceOf: DistanceOf = () => 0) {
    this.#view = view;
    this.#links = links;
    this.#prng = prng;
    this.#distanceOf = distanceOf;
  }

  /**
   * Whether two of three nodes are left. Each needs the other for a quorum, so a failover gains little. That
   * does not hold while the ring changes: in a scale-down, one of them may go on alone.
   * Without this rule, half as many calls again failed in a simulation of two starved nodes.
   */
  get areTwoLeft(): boolean {
    if (this.#links.up.length !== 2) return false;
    const { members } = this.#view;
    return members.length === 3 && members.every(({ ringState }) => ringState === "active");
  }

  /** Returns the preferred node that the call has not tried in this round. Usually allocates nothing. */
  pick(call: Call, nowMs: number): NodeLink | undefined {
    if (call.target !== "") {
      const link = this.#links.reach(call.target, nowMs);
      return link?.phase === "up" ? link : undefined;
    }
    const list = this.#view.preferenceList(call.slot);
    const { request } = call;
    if (request.kind === "get" && scopeOf(request, this.#view.defaultRead) === "any") {
      const better =
        request.readFrom === "nearest"
          ? this.#nearest(list, nowMs, call)
          : this.#betterOfTwo(list, nowMs, call);
      if (better !== undefined) return better;
    }
    let degraded: NodeLink | undefined;
    let silent: NodeLink | undefined;
    for (const id of list) {
      const link = this.#linkTo(id, nowMs);
      if (link?.phase !== "up" || call.hasTried(link)) continue;
      if (!link.health.isResponsive) silent ??= link;
      else if (!this.#view.isHealthy(id) || link.health.isEjected(nowMs)) degraded ??= link;
      else return link;
    }
    const fallback = degraded ?? this.#pickOther(call, list, nowMs);
    return fallback ?? (silent && isAwaiting(call, silent) ? undefined : silent);
  }

  /**
   * Picks the node for a read's first attempt; a cheaper form of {@link Router.pick}. Depending on `read`, it
   * picks the nearest replica, the less loaded of two random replicas, or the first connected one if healthy.
   */
  first(slot: Slot, read: ReadScope | "nearest", nowMs: number): NodeLink | undefined {
    const list = this.#view.preferenceList(slot);
    if (read === "nearest") return this.#nearest(list, nowMs);
    if (read === "any") return this.#betterOfTwo(list, nowMs);
    for (const id of list) {
      const link = this.#linkTo(id, nowMs);
      if (link?.phase !== "up") continue;
      return this.#view.isHealthy(id) && !link.health.isAvoided(nowMs) ? link : undefined;
    }
    return undefined;
  }

  /** A healthy, untried replica for a hedged read. */
  another(call: Call, nowMs: number): NodeLink | undefined {
    return this.#betterOfTwo(this.#view.preferenceList(call.slot), nowMs, call);
  }

  /**
   * Whether `chosen` differs from the key's first connected replica. The router skips that replica if it is
   * slow, silent or reported unhealthy. One whose connection was lost counts too: peers may still reach it.
   */
  bypassesReplica(call: Pick<Call, "slot">, chosen: NodeLink): boolean {
    for (const id of this.#view.preferenceList(call.slot)) {
      const member = this.#view.member(id);
      const link = member && this.#links.get(member.address);
      const isLost = link?.dial.failure !== undefined && link.load.usedMs > Number.NEGATIVE_INFINITY;
      if (link?.phase === "up" || isLost) return link !== chosen;
    }
    return false;
  }

  /** Whether `link` has answered the call in place of the key's first replica. */
  isFailover(call: Call, link: NodeLink): boolean {
    const { request, target } = call;
    const isAnyFit = request.kind === "get" && scopeOf(request, this.#view.defaultRead) === "any";
    return target === "" && (isAnyFit ? call.attemptCount > 1 : this.bypassesReplica(call, link));
  }

  /** Picks a usable replica at the shortest distance. Connects to farther replicas only if there is none. */
  #nearest(list: readonly MemberId[], nowMs: number, call?: Call): NodeLink | undefined {
    const distances = list.map((id) => {
      const member = this.#view.member(id);
      return member === undefined ? Number.POSITIVE_INFINITY : this.#distanceOf(member);
    });
    for (const distance of new Set(distances.toSorted((a, b) => a - b))) {
      const link = this.#betterOfTwo(
        list.filter((_, index) => distances[index] === distance),
        nowMs,
        call,
      );
      if (link !== undefined) return link;
    }
    return undefined;
  }

  #linkTo(id: MemberId, nowMs: number): NodeLink | undefined {
    const member = this.#view.member(id);
    return member === undefined ? undefined : this.#links.reach(member.address, nowMs);
  }

  /** Draws two healthy, untried replicas at random, and returns the one with the shorter expected wait. */
  #betterOfTwo(list: readonly MemberId[], nowMs: number, call?: Call): NodeLink | undefined {
    const links: NodeLink[] = [];
    for (const id of list) {
      const link = this.#linkTo(id, nowMs);
      if (link?.phase !== "up" || link.health.isAvoided(nowMs)) continue;
      if (this.#view.isHealthy(id) && call?.hasTried(link) !== true) links.push(link);
    }
    if (links.length < 2) return links[0];
    const first = this.#prng.below(links.length);
    const second = (first + 1 + this.#prng.below(links.length - 1)) % links.length;
    const [a, b] = [links[first]!, links[second]!];
    // Sometimes pick at random, or a node that was slow once would never be measured again.
    return this.#prng.below(EXPLORE_ONE_IN) === 0 || costOf(a) <= costOf(b) ? a : b;
  }

  /** Picks a connected node that does not store the key. The choice varies by hash slot, to spread load. */
  #pickOther(call: Call, list: readonly MemberId[], nowMs: number): NodeLink | undefined {
    const up = this.#links.up;
    const replicas = list.map((id) => this.#view.member(id)?.address);
    const isOther = (link: NodeLink): boolean => !replicas.includes(link.address);
    if (call.round.filter(isOther).length >= OTHERS_PER_ROUND_MAX) return undefined;
    let silent: NodeLink | undefined;
    for (let step = 0; step < up.length; step++) {
      const link = up[(call.slot + step) % up.length];
      if (link === undefined || !isOther(link) || call.hasTried(link)) continue;
      if (!link.health.isAvoided(nowMs)) return link;
      if (!isAwaiting(call, link)) silent ??= link;
    }
    return silent;
  }
}

/** Whether this call already has an unanswered request on the connection. */
function isAwaiting(call: Call, link: NodeLink): boolean {
  return call.attempts.some((attempt) => attempt.link === link);
}

/** An estimate of the wait for one more call on the link. */
function costOf({ health, load }: NodeLink): number {
  return health.meanLatency.ms * (load.inFlight + 1);
}
