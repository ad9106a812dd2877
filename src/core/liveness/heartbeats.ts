// Heartbeats on the data links: they measure reachability and clock offsets.
//
// A paused or powered-off host sends no FIN, and TCP alone takes seconds to detect a partition. So members
// that are not dead are pinged, and one that stays silent is marked unreachable at once: its connection is
// dropped and redialled. That only affects routing; membership decides whether a member is dead.
//
// Every 250 ms this node pings:
// 1. The next members in round-robin order: sixteen, or more if needed to reach all within one lease
//    (membership-lease.ts). In a small cluster, every member is pinged each time.
// 2. Members that have been silent since a message was sent to them, owe a pong, or are unreachable. So a
//    large cluster detects silence nearly as fast as a small one.
// 3. All members, while reads need their leases (`leases/held-leases.ts`).
// If a member pings shortly before its own turn, it is pinged early, so that pong and ping share a frame.
//
// Pongs carry the peer's clocks. Each pong gives a sample of the monotonic clock offset: peer time - local
// time on receipt. Travel time makes every sample too small, so the largest recent sample is used. A deadline
// converted to the peer's clock is thus early, never late. A sample that contradicts the known offset is
// taken to mean that the peer restarted unnoticed, as after a power loss. The wall clock skew is the lower
// median of all nodes' offsets from this node's wall clock, its own 0 included.

import type { MemberId, RingId } from "../../base/ids.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { Pong } from "../messages/replies.ts";
import { HEARTBEAT_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";

/** The fewest clocks that can measure skew: two clocks that disagree do not show which one is wrong. */
export const CLOCKS_MIN = 3;
/** The fewest members pinged per heartbeat interval, in round-robin order. */
const TURNS_MIN = 16;
/**
 * A member counts as responsive for this long after its last message. The check for members to evict runs
 * once a second, and has quiet members pinged. Their replies must still count at the next check.
 */
const FRESH_MS = 1_500;
/** If this process was paused for at least this long, it pings all members at once to refresh its view. */
export const LONG_STALL_MS = 1_000;
/** How long a measured clock offset stays valid. Two clocks drift apart by up to 6 ms in this time. */
const SAMPLE_LIFE_MS = 30_000;
/** The most that two clocks can drift apart while one offset measurement is in use, plus a margin. */
const DRIFT_MS_MAX = 20;
/** A ping with a longer round trip than this gives only bounds for the clock skew, not an estimate. */
const TRIP_MS_MAX = 50;
/** A member is reported as slow when every reply for 1.5 s was this late. One stall is not enough. */
const SLOW_TRIP_MS = 100;
const SLOW_FOR_MS = 1_500;
/** Shortest time between two redials of an unreachable member. */
const REDIAL_SPACING_MS = 500;

/** How many members to ping round-robin per {@link HEARTBEAT_MS}, and how long a full round then takes. */
export function roundOf(members: number, leaseMs: number): Readonly<{ turns: number; roundMs: number }> {
  const ticksMax = Math.max(1, Math.floor(leaseMs / HEARTBEAT_MS));
  const turns = Math.max(TURNS_MIN, Math.ceil(members / ticksMax));
  return { turns, roundMs: HEARTBEAT_MS * Math.max(1, Math.ceil(members / turns)) };
}

/** What heartbeats do for the read lease. */
export interface LeaseRequests {
  /** The ring under which pings ask for a lease. A node without a ring sends plain pings. */
  ringId(): RingId | undefined;
  areNeeded(nowMs: number): boolean;
}

interface Peer {
  /** Set by {@link Heartbeats.answers}: ping the member at the next tick. */
  isWanted: boolean;
  isReachable: boolean;
  isUp: boolean;
  /** When the connection opened. A new connection gets time to answer before it is redialled. */
  upMs: number;
  lastHeardMs: number;
  /** When the oldest unanswered ping was sent; `Infinity` if none. Any message counts as an answer. */
  owesSinceMs: number;
  /** The send time of the latest ping that the member answered. */
  answeredMs: number;
  tripMs: number;
  lastPingMs: number;
  lastRedialMs: number;
  /**
   * An estimate of the peer's monotonic clock minus this node's. `current` and `older` are the largest
   * samples in the last two 15 s windows.
   */
  offset: { current: number; older: number; sinceMs: number };
  wallSkewMs: number | undefined;
  /** When the current run of slow round trips began; `Infinity` if the last one was fast. */
  slowSinceMs: number;
  slowTripMs: number | undefined;
}

/** Pings the other members on their data connections, to track reachability and clock offsets. */
export class Heartbeats {
  /** The members to ping, least recently pinged first. */
  readonly #peers = new Map<MemberId, Peer>();
  readonly #silenceMsMax: number;
  readonly #leaseMs: number;
  readonly #outbox: Outbox;
  readonly #leases: LeaseRequests | undefined;
  #nextPingMs = 0;
  #lastTickMs = Number.NEGATIVE_INFINITY;
  #round = { turns: TURNS_MIN, roundMs: HEARTBEAT_MS };
  /** Pings sent early, together with a pong, since the last tick. The next tick sends that many fewer. */
  #turnsTaken = 0;
  #isPingAllDue = false;
  /** Pongs to pings sent before this time are ignored, because the clock has jumped since. */
  #ignorePongsBeforeMs = Number.NEGATIVE_INFINITY;
  /** The last time that a member was heard whose own time is not kept, such as a dead one. */
  #untrackedHeardMs = Number.NEGATIVE_INFINITY;

  /** `missedMax`: how many heartbeats a member may miss before it counts as unreachable. */
  constructor(
    options: { readonly missedMax: number; readonly leaseMs: number },
    outbox: Outbox,
    leases?: LeaseRequests,
  ) {
    this.#silenceMsMax = HEARTBEAT_MS * (options.missedMax + 0.5);
    this.#leaseMs = options.leaseMs;
    this.#outbox = outbox;
    this.#leases = leases;
  }

  /** The number of members that are pinged: all known members that are not dead. */
  get count(): number {
    return this.#peers.size;
  }

  get isAnyReachable(): boolean {
    for (const { isReachable } of this.#peers.values()) if (isReachable) return true;
    return false;
  }

  /** Whether every member has been heard since its last heartbeat was due. */
  areAllHeard(nowMs: number): boolean {
    for (const { lastHeardMs } of this.#peers.values())
      if (nowMs - lastHeardMs > 1.1 * HEARTBEAT_MS) return false;
    return true;
  }

  /** Whether the member has recently answered on its data connection. */
  isReachable(member: MemberId): boolean {
    return this.#peers.get(member)?.isReachable ?? false;
  }

  /**
   * Whether the member was heard from very recently. This is stricter than {@link isReachable}. A member that
   * has been quiet is also pinged, so that the next call has a fresh result.
   */
  answers(member: MemberId): boolean {
    const peer = this.#peers.get(member);
    if (peer?.isReachable !== true) return false;
    const silentMs = this.#lastTickMs - peer.lastHeardMs;
    // Have the next tick ping a quiet member, so that the next call of this method sees its reply.
    peer.isWanted = silentMs > HEARTBEAT_MS;
    return silentMs <= FRESH_MS;
  }

  /** The latest round trip to the member, while its answers are steadily slow. Only for the status. */
  slowRoundTripMs(member: MemberId): number | undefined {
    return this.#peers.get(member)?.slowTripMs;
  }

  /** The monotonic send time of the latest ping that the member answered; `-Infinity` for none. */
  answeredMs(member: MemberId): number {
    return this.#peers.get(member)?.answeredMs ?? Number.NEGATIVE_INFINITY;
  }

  /** The round trip of that ping; 0 for none. */
  tripMs(member: MemberId): number {
    return this.#peers.get(member)?.tripMs ?? 0;
  }

  /** Whether it is certain that no message has arrived on the member's data connection since `sinceMs`. */
  isSilentSince(member: MemberId, sinceMs: number): boolean {
    const heardMs = this.#peers.get(member)?.lastHeardMs ?? Number.NEGATIVE_INFINITY;
    return Math.max(heardMs, this.#untrackedHeardMs) < sinceMs;
  }

  /** Sets the members to ping, and forgets all others. */
  track(members: readonly MemberId[]): void {
    const wanted = new Set(members);
    for (const [id, { lastHeardMs }] of this.#peers) {
      if (wanted.has(id)) continue;
      this.#untrackedHeardMs = Math.max(this.#untrackedHeardMs, lastHeardMs);
      this.#peers.delete(id);
    }
    for (const id of members) if (!this.#peers.has(id)) this.#peers.set(id, newPeer());
    this.#round = roundOf(this.#peers.size, this.#leaseMs);
    this.#outbox.notesReceivers = this.#peers.size > this.#round.turns;
  }

  /** Any message from the member shows that its link works. Returns whether it has just become reachable. */
  heard(member: MemberId, now: Now): boolean {
    const peer = this.#peers.get(member);
    if (peer === undefined) {
      this.#untrackedHeardMs = now.monoMs;
      return false;
    }
    peer.lastHeardMs = now.monoMs;
    peer.owesSinceMs = Number.POSITIVE_INFINITY;
    if (peer.isReachable) return false;
    this.#setReachable(member, peer, true);
    return true;
  }

  /** Handles a ping. If a ping to that member is due soon, sends it now, together with the pong. */
  pinged(member: MemberId, now: Now): void {
    const peer = this.#peers.get(member);
    if (peer === undefined || now.monoMs - peer.lastPingMs < this.#round.roundMs / 2) return;
    if (this.#leases?.areNeeded(now.monoMs) === true) return;
    this.#turnsTaken++;
    this.#ping(member, peer, now);
  }

  /** Pings the member out of turn, or without one every reachable member. */
  pingNow(now: Now, only?: MemberId): void {
    for (const member of only === undefined ? [...this.#peers.keys()] : [only]) {
      const peer = this.#peers.get(member);
      if (peer?.isReachable === true) this.#ping(member, peer, now);
    }
  }

  /** Returns whether the pong counts. */
  pong(member: MemberId, pong: Omit<Pong, "kind">, now: Now): boolean {
    const peer = this.#peers.get(member);
    if (peer === undefined || pong.sentMs < this.#ignorePongsBeforeMs) return false;
    peer.answeredMs = Math.max(peer.answeredMs, Math.min(pong.sentMs, now.monoMs));
    const sample = pong.monoMs - now.monoMs;
    const tripMs = Math.max(0, now.monoMs - pong.sentMs);
    peer.tripMs = tripMs;
    peer.slowSinceMs =
      tripMs > SLOW_TRIP_MS ? Math.min(peer.slowSinceMs, now.monoMs) : Number.POSITIVE_INFINITY;
    peer.slowTripMs = now.monoMs - peer.slowSinceMs >= SLOW_FOR_MS ? Math.round(tripMs) : undefined;
    // If the peer's clock is further behind the known offset than network delay explains, the peer restarted.
    if (largestOf(peer.offset) > sample + tripMs + DRIFT_MS_MAX) peer.offset = noOffset();
    if (now.monoMs - peer.offset.sinceMs > SAMPLE_LIFE_MS / 2) {
      peer.offset = { current: sample, older: peer.offset.current, sinceMs: now.monoMs };
    } else {
      peer.offset.current = Math.max(peer.offset.current, sample);
    }
    // The peer's wall clock is at least this far ahead of this node's, and at most one round trip more.
    const leastMs = pong.wallMs - now.wallMs;
    // A slow trip is mostly spent on one side, as when a starting node is busy. Its middle says nothing.
    if (tripMs <= TRIP_MS_MAX) peer.wallSkewMs = leastMs + tripMs / 2;
    else peer.wallSkewMs = Math.min(Math.max(peer.wallSkewMs ?? 0, leastMs), leastMs + tripMs);
    return true;
  }

  /** Discards the clock offset of a member that restarted. */
  restarted(member: MemberId): void {
    const peer = this.#peers.get(member);
    if (peer !== undefined) peer.offset = noOffset();
  }

  /** Discards all skew measurements, after this node's wall clock was set. */
  wallClockSet(): void {
    for (const peer of this.#peers.values()) peer.wallSkewMs = undefined;
    this.#isPingAllDue = true;
  }

  /** Handles a connection that opened or closed. Returns whether the member has just become unreachable. */
  link(member: MemberId, isUp: boolean, now: Now): boolean {
    const peer = this.#peers.get(member);
    if (peer === undefined) return false;
    peer.isUp = isUp;
    if (isUp) {
      peer.upMs = now.monoMs;
      this.#ping(member, peer, now);
      return false;
    }
    // The member may have restarted, which would invalidate its clock offset.
    peer.offset = noOffset();
    if (!peer.isReachable) return false;
    this.#setReachable(member, peer, false);
    return true;
  }

  /**
   * Converts a local time to the member's monotonic clock; 0 if that clock is unknown. The result may be
   * slightly early, but is never late.
   */
  toPeerMono(member: MemberId, monoMs: number): number {
    const offset = this.#peers.get(member)?.offset;
    if (offset === undefined) return 0;
    const largest = largestOf(offset);
    return largest === Number.NEGATIVE_INFINITY ? 0 : Math.max(1, monoMs + largest);
  }

  /** The median offset of the reachable nodes' clocks from this one; `undefined` with under 3 clocks. */
  clusterSkewMs(): number | undefined {
    const skews = [0, ...this.skewsMs()];
    if (skews.length < CLOCKS_MIN) return undefined;
    skews.sort((a, b) => a - b);
    return skews[Math.floor((skews.length - 1) / 2)]!;
  }

  /** By how much the clocks of reachable members are ahead of this node's, in no particular order. */
  skewsMs(): readonly number[] {
    const skews: number[] = [];
    for (const peer of this.#peers.values()) {
      if (peer.isReachable && peer.wallSkewMs !== undefined) skews.push(peer.wallSkewMs);
    }
    return skews;
  }

  /** Sends due pings. Returns the members that have just become unreachable. */
  tick(now: Now): readonly MemberId[] {
    if (now.monoMs < this.#nextPingMs) return [];
    this.#nextPingMs = now.monoMs + HEARTBEAT_MS;
    const lost: MemberId[] = [];
    for (const [member, peer] of this.#peers) {
      const isSilent = this.#isSilent(peer, now);
      if (isSilent && peer.isReachable) {
        this.#setReachable(member, peer, false);
        lost.push(member);
      }
      if (isSilent && peer.isUp && now.monoMs - peer.upMs > this.#silenceMsMax)
        this.#maybeRedial(member, peer, now);
    }
    for (const [member, peer] of this.#due(now)) this.#ping(member, peer, now);
    this.#lastTickMs = now.monoMs;
    return lost;
  }

  /**
   * Whether the member has been silent for `missedMax` + 0.5 heartbeat intervals. In a large cluster, where a
   * member is not pinged in every interval, the silence counts from the first unanswered ping.
   */
  #isSilent({ lastHeardMs, owesSinceMs }: Peer, { monoMs }: Now): boolean {
    const graceMs = this.#round.roundMs > HEARTBEAT_MS ? 0 : HEARTBEAT_MS;
    return monoMs - Math.max(lastHeardMs, owesSinceMs - graceMs) > this.#silenceMsMax;
  }

  /** The members to ping now: the next in round-robin order, and those whose reachability needs checking. */
  #due(now: Now): readonly [MemberId, Peer][] {
    const isPingAllDue = this.#isPingAllDue || this.#leases?.areNeeded(now.monoMs) === true;
    let turns = this.#round.turns - this.#turnsTaken;
    this.#isPingAllDue = false;
    this.#turnsTaken = 0;
    const unanswering = this.#unansweringReceivers();
    const due: [MemberId, Peer][] = [];
    for (const [member, peer] of this.#peers) {
      // Skip a member that was pinged within the last half interval.
      const isTurn = turns > 0 && now.monoMs - peer.lastPingMs >= HEARTBEAT_MS / 2;
      if (isTurn) turns--;
      const isOwing = now.monoMs - peer.owesSinceMs >= HEARTBEAT_MS / 2;
      const isNeeded = isOwing || !peer.isReachable || peer.isWanted || unanswering.has(member);
      if (isTurn || isNeeded || isPingAllDue) due.push([member, peer]);
    }
    return due;
  }

  /** Members that were sent a message and have been silent since the last tick. */
  #unansweringReceivers(): ReadonlySet<MemberId> {
    const { receivers } = this.#outbox;
    const silent = new Set<MemberId>();
    for (const member of receivers) {
      if ((this.#peers.get(member)?.lastHeardMs ?? 0) >= this.#lastTickMs) continue;
      receivers.delete(member);
      silent.add(member);
    }
    return silent;
  }

  /**
   * Whether the member may have given this node up during a stall. The last ping may be 1.5 intervals older
   * than the stall. But a busy node pings after each of its long turns, and so has missed nothing.
   */
  maySeemUnreachable(member: MemberId, stallMs: number, now: Now): boolean {
    const unpingedMs = now.monoMs - (this.#peers.get(member)?.lastPingMs ?? Number.NEGATIVE_INFINITY);
    return (
      Math.min(stallMs + HEARTBEAT_MS, Math.max(stallMs, unpingedMs)) + HEARTBEAT_MS / 2 >= this.#silenceMsMax
    );
  }

  /** Restarts the peers' timeouts after this process was paused, so that none is marked unreachable. */
  stalled(ms: number, now: Now): void {
    for (const peer of this.#peers.values()) {
      peer.owesSinceMs = Number.POSITIVE_INFINITY;
      if (peer.isReachable) peer.lastHeardMs = now.monoMs;
    }
    if (ms >= LONG_STALL_MS) this.#isPingAllDue = true;
    this.#nextPingMs = now.monoMs;
  }

  /**
   * Pings all members again after a forward clock jump, since the machine may have been suspended. Pongs to
   * earlier pings may have waited in a socket, and are ignored.
   */
  leapt(now: Now): void {
    this.#ignorePongsBeforeMs = now.monoMs;
    this.wallClockSet();
    this.stalled(LONG_STALL_MS, now);
  }

  /** Forgets which pings were answered, so that only new pongs count for the membership lease. */
  forgetAnswers(): void {
    for (const peer of this.#peers.values()) peer.answeredMs = Number.NEGATIVE_INFINITY;
  }

  deadline(): number {
    return this.#peers.size === 0 ? Number.POSITIVE_INFINITY : this.#nextPingMs;
  }

  #ping(member: MemberId, peer: Peer, now: Now): void {
    peer.lastPingMs = now.monoMs;
    peer.owesSinceMs = Math.min(peer.owesSinceMs, now.monoMs);
    peer.isWanted = false;
    this.#peers.delete(member);
    this.#peers.set(member, peer);
    const [ringId, sentMs] = [this.#leases?.ringId(), now.monoMs];
    this.#outbox.heartbeat(
      member,
      ringId === undefined ? { kind: "ping", sentMs } : { kind: "leasePing", sentMs, ringId },
    );
  }

  #maybeRedial(member: MemberId, peer: Peer, now: Now): void {
    if (now.monoMs - peer.lastRedialMs < REDIAL_SPACING_MS) return;
    peer.lastRedialMs = now.monoMs;
    this.#outbox.effects.push({ kind: "redial", member, path: "peer" });
  }

  #setReachable(member: MemberId, peer: Peer, isReachable: boolean): void {
    peer.isReachable = isReachable;
    this.#outbox.event({ type: "peerReachable", member, isReachable });
  }
}

function largestOf({ current, older }: Peer["offset"]): number {
  return Math.max(current, older);
}

function noOffset(): Peer["offset"] {
  return {
    current: Number.NEGATIVE_INFINITY,
    older: Number.NEGATIVE_INFINITY,
    sinceMs: Number.NEGATIVE_INFINITY,
  };
}

function newPeer(): Peer {
  return {
    isWanted: false,
    isReachable: false,
    isUp: false,
    upMs: Number.NEGATIVE_INFINITY,
    lastHeardMs: Number.NEGATIVE_INFINITY,
    owesSinceMs: Number.POSITIVE_INFINITY,
    answeredMs: Number.NEGATIVE_INFINITY,
    tripMs: 0,
    lastPingMs: Number.NEGATIVE_INFINITY,
    lastRedialMs: Number.NEGATIVE_INFINITY,
    offset: noOffset(),
    wallSkewMs: undefined,
    slowSinceMs: Number.POSITIVE_INFINITY,
    slowTripMs: undefined,
  };
}
