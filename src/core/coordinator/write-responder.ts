// Replies to the writes that this node coordinates. A client's retry that arrives while an earlier attempt is
// in flight here does not run: it waits for the result of that attempt.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { areInvariantsChecked, invariant } from "../../base/invariants.ts";
import type { WriteRequest } from "../messages/requests.ts";
import { BEGUN_UNKNOWN } from "../messages/special-values.ts";
import { type Change, wantsExpiry } from "../messages/values.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import type { ReplyTo } from "../quorum/replies.ts";
import { OUT_OF_TOUCH, type RequestContext } from "../quorum/request-context.ts";
import { isUnapplied } from "../replica/compute-write-effect.ts";
import { tagsIn } from "../replica/derived-writes.ts";
import { UNPROPOSED } from "../replica/kept-results.ts";
import { freshUntil } from "../shared/entry-metadata.ts";
import type { Now } from "../state-machine.ts";
import { isLive, isPrepared } from "../store/entry.ts";
import { HEAD } from "../store/value-head.ts";
import { AllReplicasCheck, needsAllReplicasCheck } from "../write/all-replicas-check.ts";
import { InFlightWrites, type RunningWrite } from "../write/in-flight-writes.ts";
import { failure, REASONS, type WriteResult } from "../write/write-result.ts";
import type { WriteRunner } from "./write-runner.ts";

/** The most client retries that may wait for the result of one in-flight write. More are rejected. */
const REPEATS_MAX = 64;

/** The error for a write during which this node lost contact with the cluster. It may have been applied. */
const LEASE_OUTLIVED = Object.freeze(failure("ERR_TIMEOUT", OUT_OF_TOUCH, true));

const NOT_ON_ALL = Object.freeze(failure("ERR_TIMEOUT", REASONS.notAcknowledged, true));

const RESULTS_LOST = Object.freeze({
  ...failure(
    "ERR_TIMEOUT",
    "The write may have been applied, and the replicas that had its result are gone",
    true,
  ),
  elsewhere: false,
});

/** Tracks each write from its start to its reply, and joins retries to it. */
export class WriteResponder {
  readonly #context: TaskContext;
  readonly #requestContext: RequestContext;
  readonly #runner: WriteRunner;
  /** In-flight writes by operation ID, so that retries that arrive at the same node can join them. */
  readonly #running = new InFlightWrites();
  /** When this node adopted its current ring. */
  #ringSinceMs = Number.NEGATIVE_INFINITY;

  constructor(requestContext: RequestContext, runner: WriteRunner) {
    this.#context = requestContext.context;
    this.#requestContext = requestContext;
    this.#runner = runner;
  }

  /** Runs the write, or joins it to its attempt in flight, and replies when that has ended. */
  coordinate(request: WriteRequest, slot: Slot, replyTo: ReplyTo, now: Now): void {
    const { opClient, opSeq, notAfter } = request;
    const known = this.#running.find(opClient, opSeq);
    if (known !== undefined) {
      known.repeats ??= [];
      if (known.repeats.length >= REPEATS_MAX) {
        this.#requestContext.replies.refuse(replyTo, this.#requestContext.total);
        return;
      }
      known.repeats.push({ request, replyTo });
      known.notAfter = Math.max(known.notAfter, notAfter);
      return;
    }
    const deadlineMs = now.monoMs + this.#context.options.requestMsMax;
    const running: RunningWrite = {
      request,
      slot,
      replyTo,
      notAfter,
      deadlineMs,
      repeats: undefined,
      next: undefined,
      wasSent: request.begunAt !== BEGUN_UNKNOWN && request.begunAt < this.#ringSinceMs,
      answer: (result, at) => this.#complete(running, result, at),
    };
    this.#running.add(running);
    const { change } = request;
    if (change.type !== "list") this.#noteTags(running, change);
    else for (const call of change.calls) this.#noteTags(running, call.change);
    this.#runner.run(running, now);
  }

  /** A proposer lists the tags of a conditional write, whose base it knows. */
  #noteTags(running: RunningWrite, change: Change | undefined): void {
    if ((change?.type === "set" || change?.type === "put") && change.condition === "none")
      this.#context.tagChanges.began(running, tagsIn(change));
  }

  /**
   * After a ring change, marks all in-flight writes as possibly applied already. The client may have
   * completed a write through another node, and a newly added replica would have no record of that.
   */
  ringChanged(now: Now): void {
    this.#ringSinceMs = now.monoMs;
    for (const running of this.#running.all()) running.wasSent = true;
  }

  #complete(running: RunningWrite, result: WriteResult, now: Now): void {
    const { request, slot } = running;
    this.#context.tagChanges.ended(running, now);
    if (needsAllReplicasCheck(request, result)) {
      // A large commit outlasts the deadline of its request.
      const deadlineMs = now.monoMs + this.#context.options.requestMsMax;
      const checked = (isOnAll: boolean, at: Now): void =>
        this.#answer(running, isOnAll ? result : NOT_ON_ALL, at);
      new AllReplicasCheck(this.#context, { key: request.key, slot, deadlineMs }, checked).start(now);
    } else {
      this.#answer(running, result, now);
    }
  }

  #answer(running: RunningWrite, written: WriteResult, now: Now): void {
    const needsLease = written.status === "ok" && running.request.write !== "async";
    const isOutlived = needsLease && !this.#requestContext.state.hasLease(now);
    const result = isOutlived ? LEASE_OUTLIVED : this.#withResults(running.request, written);
    if (areInvariantsChecked()) {
      const { opClient, opSeq } = running.request;
      invariant(this.#running.find(opClient, opSeq) === running, "a write to be answered once");
    }
    this.#requestContext.pending--;
    this.#running.delete(running);
    this.#sendResult(running, result, now);
    const { repeats, slot } = running;
    if (result.status === "ok") this.#context.slots.noteWritten(slot, now.monoMs);
    if (repeats === undefined) return;
    // Client retries that arrived during this attempt get its result. But if this attempt wrote nothing, the
    // latest retry runs. Another node may have applied the write meanwhile, so "nothing written" may be
    // wrong.
    const latest = repeats.reduce((a, b) => (b.request.attempt > a.request.attempt ? b : a));
    const isNothingDone =
      result.status === "ok"
        ? isUnapplied(running.request.change, result.outcome)
        : result.applied === "no" && !result.elsewhere;
    const isOpen = isNothingDone && latest.request.attempt > running.request.attempt;
    for (const repeat of repeats) if (!isOpen || repeat !== latest) this.#sendResult(repeat, result, now);
    if (isOpen) this.coordinate(latest.request, slot, latest.replyTo, now);
  }

  /** Adds the results of a list that an earlier attempt has applied, or that needed no proposal. */
  #withResults(request: WriteRequest, written: WriteResult): WriteResult {
    const { change } = request;
    if (change.type !== "list" || written.status !== "ok" || written.results !== undefined) return written;
    const kept = this.#context.replica.results;
    const results = kept.find(request, Number(written.outcome)) ?? kept.find(request, UNPROPOSED);
    return results === undefined ? RESULTS_LOST : { ...written, outcome: true, results };
  }

  /** When the local copy of a counter expires; `undefined` if it is not live. */
  #expiryOf(key: string, now: Now): number | undefined {
    const held = this.#context.store.peek(slotOfKey(key), key, HEAD);
    return held !== undefined && !isPrepared(held) && isLive(held, now.wallMs) ? freshUntil(held) : undefined;
  }

  #sendResult(
    { request, replyTo }: Pick<RunningWrite, "request" | "replyTo">,
    result: WriteResult,
    now: Now,
  ): void {
    const { replies } = this.#requestContext;
    if (result.status === "ok") {
      const { id } = replyTo;
      const { outcome, results } = result;
      const expiresAt = wantsExpiry(request.change) ? this.#expiryOf(request.key, now) : undefined;
      replies.send(
        replyTo,
        results !== undefined
          ? { kind: "written", id, outcome, results }
          : expiresAt === undefined
            ? { kind: "written", id, outcome }
            : { kind: "written", id, outcome, expiresAt },
      );
      return;
    }
    if (result.code === "ERR_NO_QUORUM") this.#context.outbox.event({ type: "noQuorum", write: true });
    replies.fail(replyTo, result.code, result.message, result);
  }
}
