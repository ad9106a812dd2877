// The way of a call from node to node: which is asked next, and when the call is over.
//
// A call goes to the first replica of its key's slot that can be reached. When the attempt is not answered in
// its time, its link breaks, or the node says that another may do better, the call goes to the next candidate
// (router.ts). When all have been tried, the next round begins after a short pause, and so on until the
// deadline. The first good answer to any attempt settles the call.
//
// Invariants:
// 1. Every call is settled exactly once, at its deadline at the latest, unless it was cancelled.
// 2. `applied` "no" is only said when every attempt ended in "no" (call.ts).
// 3. Only an unanswered attempt, a refused one, and a round after the first, costs a token of the retry
//    budget.
// 4. A read that any replica may answer is asked of a second one before its attempt is over. That changes
//    nothing in what becomes of the first.

import type { Alarms } from "../../base/alarms.ts";
import { CacheError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import type { Now } from "../../core/machine.ts";
import type { ClientReply, Failure, Overloaded } from "../../core/messages/replies.ts";
import type { CallReply, ClientEffect } from "../client-machine.ts";
import type { LinkTable } from "../connections/link-table.ts";
import type { NodeLink } from "../connections/node-link.ts";
import { type LoadShedding, RETRY_AFTER_MS } from "../flow-control/load-shedding.ts";
import type { RetryBudget } from "../flow-control/retry-budget.ts";
import { type Attempts, isDependent } from "./attempts.ts";
import { type Attempt, type Call, capabilityOf, isReplyTo, requestBytes } from "./call.ts";
import type { DirectSets, Trouble } from "./direct-sets.ts";
import { Outage } from "./outage.ts";
import type { ReadGroup } from "./read-group.ts";
import type { Router } from "./router.ts";
import type { ClientTiming } from "./timing.ts";

/** A waiting call is looked at this often. */
const WAKE_MS_MAX = 500;
/** Without a token for another attempt, the call waits for the ones it has and asks again. */
const BUDGET_RETRY_MS = 50;

/** What calls find their way with. */
export interface RetryPolicyParts {
  readonly timing: ClientTiming;
  readonly links: LinkTable;
  readonly router: Router;
  readonly prng: Prng;
  readonly alarms: Alarms<Call | ReadGroup>;
  readonly attempts: Attempts;
  readonly direct: DirectSets;
  readonly queues: LoadShedding;
  readonly budget: RetryBudget;
  readonly hedges: RetryBudget;
  /** The call is over, and its caller has been told. */
  over(call: Call): void;
}

/** See the top of the file. */
export class RetryPolicy {
  readonly #parts: RetryPolicyParts;
  readonly #links: LinkTable;
  readonly #outage: Outage;
  /** Calls whose phase is `waiting` for any link; those for one address are woken by its link. */
  readonly #waiting = new Set<Call>();
  /** How much of the round trips that end in this step may have been this process's own. */
  #ownMs = 0;
  /** When this process last ended a stall. */
  #stalledMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RetryPolicyParts, now: Now) {
    this.#parts = parts;
    this.#links = parts.links;
    this.#outage = new Outage(parts.links, now.monoMs);
  }

  /** A call begins, or is over at once. */
  begin(call: Call, now: Now, out: ClientEffect[]): void {
    if (now.monoMs >= call.deadlineMs) this.#expire(call, now, out);
    else this.#attempt(call, now, out);
  }

  /** A set that went to all replicas itself has met trouble: this is its next attempt. */
  goOn(call: Call, trouble: Trouble, now: Now, out: ClientEffect[]): void {
    if (now.monoMs >= call.deadlineMs) {
      this.#expire(call, now, out);
    } else if (trouble.kind === "overloaded") {
      call.refusedBy = trouble.link.address;
      this.#retryLater(call, trouble.link, trouble.retryAfterMs, now, out);
    } else if (trouble.kind === "refused" || this.#parts.budget.take(now.monoMs)) {
      this.#attempt(call, now, out);
    } else {
      call.phase = "backoff";
      this.#arm(call, now.monoMs + BUDGET_RETRY_MS);
    }
  }

  /** Sends the next attempt, or finds out what the call has to wait for. */
  #attempt(call: Call, now: Now, out: ClientEffect[]): void {
    this.#waiting.delete(call);
    call.current = undefined;
    const link = this.#parts.router.pick(call, now.monoMs);
    if (link === undefined) {
      this.#wait(call, now, out);
      return;
    }
    if (!link.can(capabilityOf(call.request))) {
      const message = `Node ${link.address} is of an earlier build, which cannot do that`;
      const applied = call.isWrite ? ({ applied: "no" } as const) : {};
      this.#settle(call, new CacheError("ERR_UNSUPPORTED", message, applied), now, out);
      return;
    }
    // What is given back waits for nobody: it lets others go on.
    if (call.request.kind !== "release" && !link.hasRoom(link.weightOf(call.request))) {
      if (
        call.phase === "waiting" &&
        !call.isPatient &&
        this.#parts.queues.isStanding(link, call.deadlineMs, now.monoMs)
      ) {
        this.#settle(call, call.overloaded(link.address, RETRY_AFTER_MS), now, out);
        return;
      }
      call.phase = "queued";
      call.queuedOn = link;
      call.queuedSinceMs = now.monoMs;
      call.queuedAfter = this.#parts.queues.frames;
      call.queuedMs = now.monoMs;
      link.queue.add(call);
      this.#arm(call, now.monoMs + link.attemptMs(requestBytes(call.request), this.#links));
      return;
    }
    this.#parts.attempts.send(call, link, now, out);
  }

  #wait(call: Call, now: Now, out: ClientEffect[]): void {
    if (call.target === "" && this.#links.up.length > 0) {
      const { roundBackoffMsMin, roundBackoffMsMax } = this.#parts.timing;
      const backoffMs = Math.min(roundBackoffMsMax, roundBackoffMsMin * 2 ** Math.min(10, call.rounds));
      call.phase = "backoff";
      this.#arm(call, now.monoMs + backoffMs * (1 + this.#parts.prng.float() / 2));
      return;
    }
    call.phase = "waiting";
    this.#waiting.add(call);
    this.#links.dialSoon(now, out);
    this.#outage.enter(call.allowedMs, now.monoMs);
    this.#arm(call, Math.min(now.monoMs + WAKE_MS_MAX, this.#outage.endsMs(call.allowedMs)));
  }

  /** What the calls without a link wait for may be over sooner now. */
  hastenWaiting(): void {
    if (this.#links.up.length > 0) return;
    for (const call of this.#waiting)
      this.#arm(call, Math.min(call.alarmMs, this.#outage.endsMs(call.allowedMs)));
  }

  // ---- time

  /** Its time has come: the deadline, the end of an attempt, of a pause, or just a look around. */
  wake(call: Call, now: Now, out: ClientEffect[]): void {
    if (now.monoMs >= call.deadlineMs) {
      this.#expire(call, now, out);
      return;
    }
    switch (call.phase) {
      case "sent":
        if (now.monoMs < call.attemptEndsMs) this.#hedge(call, now, out);
        else this.#attemptTimedOut(call, now, out);
        break;
      case "backoff":
        this.#nextRound(call, now, out);
        break;
      case "queued":
        this.#queuedTooLong(call, now, out);
        break;
      case "waiting":
        if (now.monoMs >= this.#outage.endsMs(call.allowedMs)) this.#expire(call, now, out);
        else this.#attempt(call, now, out);
        break;
    }
  }

  /**
   * Asks a second replica, and leaves the first attempt as it is. That it takes so long is remembered: its
   * answer may not be waited for.
   */
  #hedge(call: Call, now: Now, out: ClientEffect[]): void {
    if (call.current !== undefined) call.current.link.meanLatency.sample(now.monoMs - call.current.sentMs);
    const link = this.#parts.router.another(call, now.monoMs);
    if (link?.hasRoom(link.weightOf(call.request)) === true && this.#parts.hedges.take(now.monoMs))
      this.#parts.attempts.send(call, link, now, out, true);
    this.#arm(call, call.attemptEndsMs);
  }

  /**
   * Stays where the node is at work on what came before; leaves a silent node's queue for the next candidate.
   */
  #queuedTooLong(call: Call, now: Now, out: ClientEffect[]): void {
    const link = call.queuedOn;
    if (link === undefined) return;
    // Heartbeats come through where calls do not.
    const mayLeave = call.target === "" && this.#links.isEjected(link, now.monoMs);
    if (link.lastHeardMs > call.queuedMs && !mayLeave) {
      call.queuedMs = now.monoMs;
      this.#arm(call, now.monoMs + link.attemptMs(requestBytes(call.request), this.#links));
      return;
    }
    this.unqueue(call);
    call.tried(link);
    this.#attempt(call, now, out);
  }

  #attemptTimedOut(call: Call, now: Now, out: ClientEffect[]): void {
    const attempt = call.current;
    if (attempt === undefined) return;
    const { link, sentMs } = attempt;
    if (call.target !== "") {
      if (link.lastHeardMs <= sentMs) link.isResponsive = false;
      this.#arm(call, now.monoMs + WAKE_MS_MAX);
      return;
    }
    this.missed(link, { sentMs, isItsFault: isFaultOfNode(attempt) }, now, out);
    if (this.#parts.budget.take(now.monoMs)) this.#attempt(call, now, out);
    else this.#arm(call, now.monoMs + BUDGET_RETRY_MS);
  }

  /** A node has not answered what was sent to it in its time. */
  missed(
    link: NodeLink,
    { sentMs, isItsFault }: { readonly sentMs: number; readonly isItsFault: boolean },
    now: Now,
    out: ClientEffect[],
  ): void {
    // Anything heard since it was sent says that the node is not gone, only slow with this one.
    if (link.lastHeardMs <= sentMs) link.isResponsive = false;
    link.took(now.monoMs - sentMs);
    // When this process stood still, the answer may lie unread.
    if (sentMs > this.#stalledMs && isItsFault) link.circuitBreaker.missed(sentMs, now.monoMs);
    if (link.queue.size > 0 && this.#links.isEjected(link, now.monoMs)) {
      for (const waiting of link.queue.takeAll()) this.#attempt(waiting, now, out);
    }
    link.window.timedOut(sentMs, now.monoMs);
  }

  #nextRound(call: Call, now: Now, out: ClientEffect[]): void {
    call.beginRound();
    // A round in which nothing was sent costs nothing, nor does one with nobody to ask (all of them owe this
    // call an answer).
    const hasCost =
      call.attemptCount > call.attemptsBefore && this.#parts.router.pick(call, now.monoMs) !== undefined;
    if (hasCost && !call.isPaid && !this.#parts.budget.take(now.monoMs)) {
      this.#arm(call, now.monoMs + this.#parts.timing.roundBackoffMsMax);
      return;
    }
    call.isPaid = false;
    call.rounds += 1;
    call.attemptsBefore = call.attemptCount;
    this.#attempt(call, now, out);
  }

  // ---- what nodes say

  /**
   * A frame was received.
   *
   * @param ownMs how much of the round trips that end with it may have been this process's own
   */
  received(ownMs: number): void {
    this.#ownMs = ownMs;
    this.#parts.queues.frames++;
  }

  /** This process has just stood still: answers may lie unread. */
  stalled(now: Now): void {
    this.#stalledMs = now.monoMs;
  }

  replied(
    link: NodeLink,
    message: Exclude<ClientReply, { kind: "pong" | "topology" | "topologyNews" | "overloaded" }>,
    now: Now,
    out: ClientEffect[],
  ): void {
    const trip = { now, ownMs: this.#ownMs };
    if (message.kind === "replicated" || message.kind === "failed") {
      if (this.#parts.direct.replied(link, message, trip, out) || message.kind === "replicated") return;
    }
    if (message.kind === "got" && this.#parts.attempts.readAnswered(link, message, trip, out)) return;
    // None: the answer to an attempt of a call that is settled, or of a connection before this one.
    const attempt = this.#parts.attempts.on(link, message.id);
    if (attempt === undefined || attempt.call.isSettled) giveBack(link, message, out);
    if (attempt === undefined) return;
    const { call } = attempt;
    if (message.kind === "failed") {
      this.#parts.attempts.end(attempt, now, out);
      this.#failed(attempt, message, now, out);
    } else if (isOvertakenRefusal(attempt, message)) {
      this.#parts.attempts.end(attempt, now, out);
    } else if (isReplyTo(call.request, message)) {
      // What waits for other clients says nothing of the node.
      const isWaiting = message.kind === "claimed" || message.kind === "queued";
      if (call.target === "" && !isWaiting) link.answered(attempt.sentMs, now, this.#ownMs);
      if (message.kind === "got") link.answerBytes.sample(message.value.length);
      const result = message.kind === "claimed" ? { ...message, address: link.address } : message;
      this.#settle(call, result, now, out, link.address);
    } else {
      const failure: Failure = {
        kind: "failed",
        id: message.id,
        code: "ERR_PROTOCOL",
        message: `${link.address} answered a ${call.request.kind} with "${message.kind}"`,
        applied: "maybe",
        elsewhere: false,
      };
      this.#parts.attempts.end(attempt, now, out);
      this.#failed(attempt, failure, now, out);
    }
  }

  #failed(attempt: Attempt, failure: Failure, now: Now, out: ClientEffect[]): void {
    const { call, link } = attempt;
    if (call.isSettled) return;
    call.note(link.address, `${failure.code} ${failure.message}`, failure.applied);
    if (!failure.elsewhere || call.target !== "") {
      this.#settle(call, call.refused(failure), now, out);
      return;
    }
    call.lastFailure = failure;
    call.refusedBy = "";
    // An older attempt's failure changes nothing while a newer one is under way.
    if (call.current === attempt) this.#attempt(call, now, out);
  }

  /**
   * The node begins none of these attempts. They are repeated after a pause while there are tokens for it;
   * without, their callers are told.
   */
  overloaded(link: NodeLink, { ids, retryAfterMs }: Overloaded, now: Now, out: ClientEffect[]): void {
    for (const id of ids) {
      if (this.#parts.direct.overloaded(link, { id, retryAfterMs }, now, out)) continue;
      const attempt = this.#parts.attempts.on(link, id);
      if (attempt === undefined) continue;
      const { call } = attempt;
      // First, so that the room that this attempt leaves is no longer there.
      link.window.refused(attempt.sentMs, now.monoMs);
      this.#parts.attempts.end(attempt, now, out);
      if (call.isSettled) continue;
      call.note(link.address, "ERR_OVERLOADED", "no");
      call.refusedBy = link.address;
      if (call.current === attempt) this.#retryLater(call, link, retryAfterMs, now, out);
    }
  }

  #retryLater(call: Call, link: NodeLink, retryAfterMs: number, now: Now, out: ClientEffect[]): void {
    // Half to one and a half of the pause: those that were refused together do not come back together.
    const atMs = now.monoMs + retryAfterMs * (0.5 + this.#parts.prng.float());
    const isAllowed = call.isPatient || this.#parts.budget.take(now.monoMs);
    if (atMs >= call.deadlineMs || !isAllowed) {
      this.#settle(call, call.overloaded(link.address, retryAfterMs), now, out);
      return;
    }
    call.current = undefined;
    call.isPaid = true;
    call.phase = "backoff";
    this.#arm(call, atMs);
  }

  linkUp(link: NodeLink, now: Now, out: ClientEffect[]): void {
    for (const call of [...this.#waiting]) {
      if (call.isSettled) continue;
      if (call.target === "" || call.target === link.address) this.#attempt(call, now, out);
    }
  }

  linkDown(link: NodeLink, now: Now, out: ClientEffect[]): void {
    const reason = link.failure?.reason ?? "connection lost";
    const broken = this.#parts.attempts.allOn(link);
    const queued = link.queue.takeAll();
    this.#parts.direct.linkDown(link, now, out);
    for (const attempt of broken) this.#broken(attempt, reason, now, out);
    for (const call of queued) if (!call.isSettled && call.phase === "queued") this.#attempt(call, now, out);
  }

  /** An attempt whose link is gone: its write may have arrived. Moving on is free. */
  #broken(attempt: Attempt, reason: string, now: Now, out: ClientEffect[]): void {
    const { call, link } = attempt;
    this.#parts.attempts.end(attempt, now, out);
    if (call.isSettled) return;
    call.note(link.address, reason, "maybe");
    if (call.target !== "")
      this.#settle(call, call.unreachable([{ address: link.address, reason }]), now, out);
    else if (call.current === attempt) this.#attempt(call, now, out);
  }

  // ---- ends

  #expire(call: Call, now: Now, out: ClientEffect[]): void {
    const isCutOff =
      call.target === "" ? this.#links.up.length === 0 : this.#links.get(call.target)?.phase !== "up";
    const failures = this.#links.failures.filter(
      ({ address }) => call.target === "" || address === call.target,
    );
    if (this.#links.up.length === 0 && now.monoMs >= call.deadlineMs && this.#outage.prove())
      this.hastenWaiting();
    if (isCutOff) this.#settle(call, call.unreachable(failures), now, out);
    else if (call.refusedBy !== "" && !call.isUnanswered)
      this.#settle(call, call.overloaded(call.refusedBy, RETRY_AFTER_MS), now, out);
    else this.#settle(call, call.timedOut(), now, out);
  }

  #settle(call: Call, result: CallReply | CacheError, now: Now, out: ClientEffect[], address = ""): void {
    out.push({ kind: "settle", callId: call.id, result, address });
    this.finish(call, now, out);
  }

  /** Nobody waits for the call any more. */
  finish(call: Call, now: Now, out: ClientEffect[]): void {
    call.isSettled = true;
    this.#parts.over(call);
    this.#waiting.delete(call);
    this.unqueue(call);
    this.#parts.alarms.clear(call);
    for (let attempt = call.anyAttempt(); attempt !== undefined; attempt = call.anyAttempt()) {
      this.#parts.attempts.end(attempt, now, out);
    }
  }

  /** Gives up its place in the queue for a link, if it has one. */
  unqueue(call: Call): void {
    call.queuedOn?.queue.delete(call);
  }

  #arm(call: Call, atMs: number): void {
    this.#parts.alarms.set(call, Math.min(atMs, call.deadlineMs));
  }
}

/**
 * "Nothing was done" from an attempt that a later one followed. Nodes keep no record of doing nothing, so the
 * later attempt may yet do it: only its own answer tells how the call ended.
 */
function isOvertakenRefusal({ call, number }: Attempt, message: ClientReply): boolean {
  return message.kind === "written" && message.outcome === false && number < call.attemptCount;
}

/**
 * What others have not answered either waits for something else, and a write that depends on what is there
 * may wait for those before it.
 */
function isFaultOfNode({ call, number }: Attempt): boolean {
  return number === 1 && !isDependent(call.request);
}

/** The right to load that came too late: nobody will use it, and others wait for it. */
function giveBack({ address }: NodeLink, message: ClientReply, out: ClientEffect[]): void {
  if (message.kind !== "claimed" || message.status !== "yours") return;
  const { key, version } = message;
  out.push({ kind: "send", address, message: { kind: "release", id: 0, key, version, restMs: 0 } });
}
