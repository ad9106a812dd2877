// A client's connection pool: which addresses it keeps links to, their heartbeats, and reconnection.
//
// The pool holds links to the known cluster members. It also holds links to the seeds while no member is up:
// at the start, after a full outage, and permanently if members advertise addresses that this client cannot
// reach.
//
// In a cluster of up to `standingLinksMax` members, all connections are persistent: opened immediately,
// reopened when lost, and monitored by heartbeats. A larger cluster gets only that many persistent
// connections, and its idle ("resting") connections send heartbeats less often. Any other connection opens
// when a call needs it, and closes after a minute without calls. While it opens, that call uses another node.
// In a small cluster, a connection rests only after {@link IDLE_AFTER_MS} without calls.
//
// Invariants:
// 1. A link is in `up`, sorted by address, exactly while its phase is `up`.
// 2. A link that is up, not resting, and silent for its `silenceMsMax` is dropped.
// 3. Only persistent links are dialled without a call that needs them.

import type { Prng } from "../../../base/hashing/prng.ts";
import { compareIds } from "../../../base/ids.ts";
import { interned } from "../../../base/text/string-interning.ts";
import { PROTOCOL_MAX } from "../../../core/messages/protocol.ts";
import type { Pong } from "../../../core/messages/replies.ts";
import { HEARTBEAT_MS, RECONNECT_SILENCE_MS } from "../../../core/shared/failover-timing.ts";
import type { Now } from "../../../core/state-machine.ts";
import type { ClientEffect, ClientInput } from "../contract/state-machine-types.ts";
import type { ClientTiming } from "../contract/timeouts-and-limits.ts";
import type { LinkFailure } from "./dial-state.ts";
import { NodeLink } from "./node-link.ts";

/** Is notified when a link becomes usable for calls, and when it is lost. */
export interface LinkObserver {
  linkUp(link: NodeLink, now: Now, out: ClientEffect[]): void;
  linkDown(link: NodeLink, now: Now, out: ClientEffect[]): void;
}

/** The most addresses that an error lists. */
const FAILURES_MAX = 16;
/** The reason given for an address whose first dial has not ended. */
export const NO_ANSWER_YET = "not answered yet";
/**
 * If the first heartbeat reply on a connection takes longer than this, the client sends a second heartbeat
 * before any call. The client estimates the node's clock from the reply. A slow reply gives a poor estimate,
 * which would make the node reject writes as expired. The value is half the shortest request timeout.
 */
const FIRST_ANSWER_MS_MAX = 60;
/** In a small cluster, a connection without calls for this long sends heartbeats at the interval below. */
const IDLE_AFTER_MS = 15_000;
const IDLE_PING_MS = 2_000;

/** An address that is not connected, with the reason. */
export interface UnreachableAddress extends LinkFailure {
  readonly address: string;
}

export class ConnectionPool {
  readonly #seeds: readonly string[];
  readonly #timing: ClientTiming;
  readonly #prng: Prng;
  readonly #observer: LinkObserver;
  readonly #links = new Map<string, NodeLink>();
  readonly #up: NodeLink[] = [];
  #members: ReadonlySet<string> = new Set();
  #persistent: readonly string[] = [];
  #deadlineMs = Number.NEGATIVE_INFINITY;
  #usualLatencyMs = Number.POSITIVE_INFINITY;
  #commonPeakMs = 0;
  #outageSinceMs = Number.POSITIVE_INFINITY;

  constructor(seeds: readonly string[], timing: ClientTiming, prng: Prng, observer: LinkObserver) {
    this.#seeds = seeds.map(interned);
    this.#timing = timing;
    this.#prng = prng;
    this.#observer = observer;
  }

  get up(): readonly NodeLink[] {
    return this.#up;
  }

  get areAllUp(): boolean {
    return this.#up.length === this.#links.size;
  }

  get(address: string): NodeLink | undefined {
    return this.#links.get(address);
  }

  /** Returns the link to an address, and schedules a dial if it is a closed on-demand link. */
  reach(address: string, nowMs: number): NodeLink | undefined {
    const link = this.#links.get(address);
    if (link?.phase === "unused") this.#open(link, nowMs);
    return link;
  }

  /** Schedules a dial for each closed on-demand link that is not in backoff. Returns whether it found one. */
  reachAll(nowMs: number): boolean {
    let isMissing = false;
    for (const link of this.#links.values())
      if (link.phase === "unused" && this.#open(link, nowMs)) isMissing = true;
    return isMissing;
  }

  /** Whether some link has neither come up nor failed yet. */
  get isOpening(): boolean {
    for (const { phase, dial } of this.#links.values())
      if (phase !== "up" && phase !== "unused" && dial.failure === undefined) return true;
    return false;
  }

  /** When {@link tick} is next due; may be early. */
  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  /** The median of the connected nodes' tail latencies. {@link tick} recomputes it. */
  get usualLatencyMs(): number {
    return this.#usualLatencyMs;
  }

  /** A latency that every connected node has recently reached. {@link tick} recomputes it. */
  get commonPeakMs(): number {
    return this.#commonPeakMs;
  }

  /** When the current outage (no link up) began; `Infinity` while a link is up and before the first dial. */
  get outageSinceMs(): number {
    return this.#outageSinceMs;
  }

  /** When the most recent unfinished dial began; `-Infinity` if there is none. */
  get lastDialMs(): number {
    let latestMs = Number.NEGATIVE_INFINITY;
    for (const { phase, dial } of this.#links.values())
      if (phase === "dialling" || phase === "greeting") latestMs = Math.max(latestMs, dial.dialledMs);
    return latestMs;
  }

  /** The known reasons why addresses are not connected; at most 16. */
  get failures(): readonly UnreachableAddress[] {
    const failures = [];
    for (const link of this.#links.values()) {
      if (link.phase === "up" || (link.phase === "unused" && link.dial.failure === undefined)) continue;
      if (failures.length === FAILURES_MAX) break;
      const { reason, code } = link.dial.failure ?? { reason: NO_ANSWER_YET, code: "ERR_UNREACHABLE" };
      failures.push({ address: link.address, reason, code });
    }
    return failures;
  }

  /** When the next dial is due; `Infinity` if no link is waiting to be dialled. */
  get nextDialMs(): number {
    let soonestMs = Number.POSITIVE_INFINITY;
    for (const { phase, dial } of this.#links.values())
      if (phase === "waiting") soonestMs = Math.min(soonestMs, dial.nextMs);
    return soonestMs;
  }

  /** Replaces the members' addresses. Connections to the first `standingLinksMax` of them stay open. */
  setMembers(addresses: readonly string[], now: Now, out: ClientEffect[]): void {
    this.#members = new Set(addresses);
    this.#persistent = addresses.slice(0, this.#timing.standingLinksMax);
    this.reconcile(now, out);
  }

  /** Dials links that are due, sends heartbeats, and drops silent links. */
  tick(now: Now, out: ClientEffect[]): void {
    if (now.monoMs < this.#deadlineMs) return;
    for (const link of [...this.#links.values()]) {
      // Skip a link that was removed while this loop handled an earlier one.
      if (this.#links.get(link.address) !== link) continue;
      if (link.phase === "waiting") this.#maybeDial(link, now, out);
      else if (link.phase === "up") this.#checkHeartbeat(link, now, out);
      else if (link.phase !== "unused" && link.dial.nextMs <= now.monoMs)
        this.#giveUp(link, `no answer within ${this.#timing.dialMsMax} ms`, now, out);
    }
    const latencies = this.#up.map((link) => link.health.latency.value).sort((a, b) => a - b);
    this.#usualLatencyMs = latencies[(latencies.length - 1) >> 1] ?? Number.POSITIVE_INFINITY;
    const peaks = this.#up.map((link) => link.health.peakLatency.decay(now.monoMs));
    this.#commonPeakMs = peaks.length === 0 ? 0 : Math.min(...peaks);
    this.reconcile(now, out);
  }

  /** Handles a successful dial by sending a first heartbeat. The link carries calls once that is answered. */
  opened(input: Extract<ClientInput, { kind: "link" }>, now: Now, out: ClientEffect[]): void {
    const { address, protocol = PROTOCOL_MAX, acceptsDirect = true } = input;
    const link = this.#links.get(address);
    if (link?.phase !== "dialling") {
      // The dial was given up meanwhile, so close the connection.
      out.push({ kind: "drop", address });
      return;
    }
    link.phase = "greeting";
    link.protocol = protocol;
    link.acceptsDirect = acceptsDirect;
    this.#sendFirstPing(link, now, out);
  }

  #sendFirstPing(link: NodeLink, now: Now, out: ClientEffect[]): void {
    link.dial.nextMs = now.monoMs + RECONNECT_SILENCE_MS;
    link.health.lastHeardMs = now.monoMs;
    this.#ping(link, now, out);
    this.#dueAt(link.dial.nextMs);
  }

  /** Handles a failed dial or a closed connection. Does nothing if the link was already dropped. */
  closed(address: string, failure: LinkFailure, now: Now, out: ClientEffect[]): void {
    const link = this.#links.get(address);
    if (link !== undefined && isConnecting(link)) this.#lost(link, failure, now, out);
  }

  pong(link: NodeLink, message: Pong, now: Now, out: ClientEffect[]): void {
    const isImprecise = !link.clock.isKnown && now.monoMs - message.sentMs > FIRST_ANSWER_MS_MAX;
    link.clock.sample(message.monoMs, { sentMs: message.sentMs, receivedMs: now.monoMs });
    link.load.base.sample(now.monoMs - message.sentMs, now.monoMs);
    if (link.phase !== "greeting") return;
    if (isImprecise) {
      this.#sendFirstPing(link, now, out);
      return;
    }
    link.phase = "up";
    link.load.window.opened(link.load.base.ms);
    link.dial.backoffMs = this.#timing.redialMsMin;
    link.dial.failure = undefined;
    link.dial.nextMs = now.monoMs + HEARTBEAT_MS;
    this.#dueAt(link.dial.nextMs);
    this.#up.push(link);
    this.#up.sort((a, b) => compareIds(a.address, b.address));
    this.reconcile(now, out);
    if (link.phase === "up") this.#observer.linkUp(link, now, out);
  }

  /** Reconnects an idle link, which makes the node send its full topology again. */
  renew(link: NodeLink, now: Now, out: ClientEffect[]): void {
    if (link.phase !== "up" || !isFree(link)) return;
    this.#hangUp(link, "waiting", out);
    link.dial.nextMs = now.monoMs;
    this.#maybeDial(link, now, out);
    this.reconcile(now, out);
  }

  /** Cuts the reconnect backoff of all links to `redialMsMin`, because a call is waiting for a connection. */
  dialSoon(now: Now, out: ClientEffect[]): void {
    for (const link of this.#links.values()) {
      if (link.phase !== "waiting") continue;
      link.dial.nextMs = Math.min(
        link.dial.nextMs,
        Math.max(now.monoMs, link.dial.failedMs + this.#timing.redialMsMin),
      );
      this.#maybeDial(link, now, out);
    }
  }

  /** After this process was paused for `ms`, extends the heartbeat timeouts: replies may still be unread. */
  discountPause(ms: number, now: Now): void {
    for (const link of this.#up) link.health.lastHeardMs = Math.min(now.monoMs, link.health.lastHeardMs + ms);
  }

  /** Drops all links permanently. */
  close(out: ClientEffect[]): void {
    for (const link of this.#links.values()) {
      if (isConnecting(link)) out.push({ kind: "drop", address: link.address });
    }
    this.#links.clear();
    this.#up.length = 0;
    this.#deadlineMs = Number.POSITIVE_INFINITY;
  }

  /** Adds and removes links to match the members and seeds. */
  reconcile(now: Now, out: ClientEffect[]): void {
    this.#outageSinceMs =
      this.#up.length > 0 ? Number.POSITIVE_INFINITY : Math.min(this.#outageSinceMs, now.monoMs);
    const isMemberUp = this.#up.some(({ address }) => this.#members.has(address));
    const standing = new Set(isMemberUp ? this.#persistent : [...this.#persistent, ...this.#seeds]);
    for (const address of [...standing, ...this.#members])
      if (!this.#links.has(address))
        this.#links.set(address, new NodeLink(address, this.#timing, now.monoMs));
    for (const link of [...this.#links.values()]) {
      link.dial.isPersistent = standing.has(link.address);
      const isWanted = link.dial.isPersistent || this.#members.has(link.address);
      // An unwanted link is removed only after its calls have ended.
      if (!isWanted && isFree(link)) this.#remove(link, out);
      else if (link.dial.isPersistent && link.phase === "unused") {
        link.phase = "waiting";
        this.#maybeDial(link, now, out);
      }
    }
    this.#recomputeDeadline();
  }

  /** Schedules a dial, unless the link is in backoff after a failure. Returns whether it did. */
  #open(link: NodeLink, nowMs: number): boolean {
    if (link.dial.nextMs > nowMs) return false;
    link.phase = "waiting";
    link.dial.nextMs = nowMs;
    link.load.usedMs = nowMs;
    this.#dueAt(nowMs);
    return true;
  }

  #maybeDial(link: NodeLink, now: Now, out: ClientEffect[]): void {
    if (link.dial.nextMs <= now.monoMs) {
      link.phase = "dialling";
      link.dial.dialledMs = now.monoMs;
      link.dial.nextMs = now.monoMs + this.#timing.dialMsMax;
      out.push({ kind: "dial", address: link.address });
    }
    this.#dueAt(link.dial.nextMs);
  }

  #checkHeartbeat(link: NodeLink, now: Now, out: ClientEffect[]): void {
    if (link.dial.nextMs <= now.monoMs && this.#mayRest(link, now.monoMs)) {
      const isIdle = now.monoMs - link.load.usedMs >= this.#timing.linkIdleMsMax;
      link.dial.isResting = true;
      link.dial.nextMs = this.#nextCheckMs(link, now.monoMs);
      if (isIdle && !link.dial.isPersistent) this.#hangUp(link, "unused", out);
      return;
    }
    if (link.dial.isResting) {
      if (link.dial.nextMs > now.monoMs) return;
      link.dial.isResting = false;
      link.health.lastHeardMs = now.monoMs;
    }
    // Use the same sum as `#recomputeDeadline`, which sets the timer. Another formula could round
    // differently, and the timer would then fire again and again without this condition becoming true.
    if (now.monoMs >= link.health.lastHeardMs + link.health.silenceMsMax) {
      this.#giveUp(link, `no answer to heartbeats for ${link.health.silenceMsMax} ms`, now, out);
    } else if (link.dial.nextMs <= now.monoMs) {
      link.dial.nextMs = this.#nextCheckMs(link, now.monoMs);
      this.#ping(link, now, out);
    }
  }

  /** How long the link may go without a heartbeat while it has nothing in flight; 0 if it may not rest. */
  #restMs({ load, dial }: NodeLink, nowMs: number): number {
    if (this.#members.size > this.#timing.standingLinksMax) return this.#timing.restMsMax;
    return nowMs - Math.max(load.usedMs, dial.dialledMs) >= IDLE_AFTER_MS ? IDLE_PING_MS : 0;
  }

  /** When a link's next heartbeat check is due. Links that may rest share one timer tick. */
  #nextCheckMs(link: NodeLink, nowMs: number): number {
    if (this.#restMs(link, nowMs) === 0) return nowMs + HEARTBEAT_MS;
    return (Math.floor(nowMs / HEARTBEAT_MS) + 1) * HEARTBEAT_MS;
  }

  /**
   * Whether an idle connection may skip heartbeats. It must not if the node recently gave this client the
   * right to load a missing key, because a node takes that right back from a silent client.
   */
  #mayRest(link: NodeLink, nowMs: number): boolean {
    if (!isFree(link) || !link.health.isResponsive) return false;
    if (nowMs - link.dial.leaseGrantedMs < this.#timing.linkIdleMsMax) return false;
    return (
      link.health.lastHeardMs > link.dial.pingedMs && nowMs < link.dial.pingedMs + this.#restMs(link, nowMs)
    );
  }

  /** Closes the connection of an idle link without counting it as a failure. */
  #hangUp(link: NodeLink, phase: "unused" | "waiting", out: ClientEffect[]): void {
    out.push({ kind: "drop", address: link.address });
    this.#up.splice(this.#up.indexOf(link), 1);
    link.phase = phase;
    link.disconnected();
  }

  #ping(link: NodeLink, now: Now, out: ClientEffect[]): void {
    link.dial.pingedMs = now.monoMs;
    link.health.expectReply(now.monoMs);
    const message = { kind: "ping", sentMs: Math.floor(now.monoMs) } as const;
    out.push({ kind: "send", address: link.address, message });
  }

  #giveUp(link: NodeLink, reason: string, now: Now, out: ClientEffect[]): void {
    out.push({ kind: "drop", address: link.address });
    this.#lost(link, { code: "ERR_UNREACHABLE", reason }, now, out);
  }

  #lost(link: NodeLink, failure: LinkFailure, now: Now, out: ClientEffect[]): void {
    const wasUp = link.phase === "up";
    if (wasUp) this.#up.splice(this.#up.indexOf(link), 1);
    link.phase = link.dial.isPersistent ? "waiting" : "unused";
    link.dial.failure = failure;
    link.dial.failedMs = now.monoMs;
    link.health.isResponsive = true;
    link.disconnected();
    // Jitter of 0.5 to 1, so that clients that lost the same node do not reconnect together.
    link.dial.nextMs = now.monoMs + link.dial.backoffMs * (0.5 + this.#prng.float() / 2);
    link.dial.backoffMs = Math.min(this.#timing.redialMsMax, link.dial.backoffMs * 2);
    if (wasUp) this.#observer.linkDown(link, now, out);
    this.reconcile(now, out);
  }

  #remove(link: NodeLink, out: ClientEffect[]): void {
    if (link.phase === "up") this.#up.splice(this.#up.indexOf(link), 1);
    if (isConnecting(link)) out.push({ kind: "drop", address: link.address });
    this.#links.delete(link.address);
  }

  #dueAt(ms: number): void {
    if (ms < this.#deadlineMs) this.#deadlineMs = ms;
  }

  #recomputeDeadline(): void {
    this.#deadlineMs = Number.POSITIVE_INFINITY;
    for (const link of this.#links.values()) {
      if (link.phase === "unused") continue;
      const isExpected = link.phase === "up" && !link.dial.isResting;
      const silentMs = isExpected
        ? link.health.lastHeardMs + link.health.silenceMsMax
        : Number.POSITIVE_INFINITY;
      this.#dueAt(Math.min(link.dial.nextMs, silentMs));
    }
  }
}

/** Whether the link is connected or being dialled. */
function isConnecting({ phase }: NodeLink): boolean {
  return phase !== "unused" && phase !== "waiting";
}

function isFree({ load: { bytesInFlight, queue } }: NodeLink): boolean {
  return bytesInFlight === 0 && queue.size === 0;
}
