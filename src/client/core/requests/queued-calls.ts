// What becomes of a call that waits in a link's queue: it is sent, refused, or given more time.

import { type CacheError, cacheErrorWithoutStack } from "../../../base/errors.ts";
import { RETRY_AFTER_MS } from "../../../core/shared/failover-timing.ts";
import { LoadShedding } from "../flow-control/load-shedding.ts";
import type { NodeLink } from "../links/node-link.ts";
import { type Call, FEWER_CALLS_ADVICE } from "./call.ts";

/** With fewer calls at a node and in its queue, a late call holds up no other. */
const COMPETING_CALLS_MIN = 16;
/** A call is sent only with twice the node's latency left, and this much for the lag of this process. */
const MARGIN_MS = 50;
/** A patient call waits for this long at most. */
const PATIENT_MS_MAX = 10_000;
/** A quarter of the default timeout. Shorter pauses of the process count against a patient call. */
export const BLOCKED_MS = 250;
/** An overload lasts until no call has been refused for this long, even if its backlog no longer grows. */
const OVERLOAD_MS = 1_000;

export class QueuedCalls {
  readonly shedding = new LoadShedding();
  readonly #calls: { readonly pending: number };
  /** Each caller gets a copy anyway, so the calls of one link share these errors. */
  readonly #refusals = new WeakMap<NodeLink, Readonly<Record<"read" | "write", CacheError>>>();
  #resumedMs = Number.NEGATIVE_INFINITY;
  #overloadedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(calls: { readonly pending: number }) {
    this.#calls = calls;
  }

  isOverloaded(nowMs: number): boolean {
    return nowMs < this.#overloadedUntilMs || this.shedding.stateAt(nowMs) !== "calm";
  }

  /** Returns ERR_OVERLOADED if a call that is leaving the link's queue must not be sent. */
  leave(call: Call, link: NodeLink, nowMs: number): CacheError | undefined {
    call.queuedMs += nowMs - call.queuedSinceMs;
    this.maybeRestart(call, nowMs);
    if (!mayBeShed(call)) return undefined;
    // The caller of a claim would not try again, but query its database.
    const isShed = this.shedding.maybeShed(call, this.#calls.pending, nowMs) && call.request.kind !== "claim";
    return isShed || isTooLate(call, link, nowMs) ? this.#refusal(call, link, nowMs) : undefined;
  }

  /** Returns ERR_OVERLOADED if the call's time has run out only because of this client's other calls. */
  expire(call: Call, link: NodeLink, nowMs: number): CacheError | undefined {
    return mayBeShed(call) && link.load.isMoving(nowMs) ? this.#refusal(call, link, nowMs) : undefined;
  }

  /** Starts the timeout of a patient call again, if it has only waited for this client's other calls. */
  maybeRestart(call: Call, nowMs: number): void {
    const { isPatient, startMs, timeoutMs, deadlineMs } = call;
    if (!isPatient || this.isOverloaded(nowMs)) return;
    const isQueued =
      call.phase === "queued" && call.attemptCount === 0 && call.queuedOn?.load.isMoving(nowMs);
    const fromMs = isQueued ? nowMs : this.#resumedMs;
    call.deadlineMs = Math.max(deadlineMs, Math.min(fromMs + timeoutMs, startMs + PATIENT_MS_MAX));
  }

  /** Notes that this process's event loop was blocked, as it is when thousands of callers go on at once. */
  paused(ms: number, nowMs: number): void {
    if (ms >= BLOCKED_MS) this.#resumedMs = nowMs;
  }

  #refusal({ isWrite }: Call, link: NodeLink, nowMs: number): CacheError {
    if (this.isOverloaded(nowMs)) this.#overloadedUntilMs = nowMs + OVERLOAD_MS;
    let errors = this.#refusals.get(link);
    if (errors === undefined) {
      const problem = `Too many calls are queued for ${link.address}`;
      const details = { attempts: 0, addresses: Object.freeze([link.address]) };
      errors = { read: tooManyCalls(problem, false, details), write: tooManyCalls(problem, true, details) };
      this.#refusals.set(link, errors);
    }
    return isWrite ? errors.write : errors.read;
  }
}

/** Builds the ERR_OVERLOADED of a call that this client has not sent. */
export function tooManyCalls(problem: string, isWrite: boolean, more: object = {}): CacheError {
  const advice = `try again after ${RETRY_AFTER_MS} ms, ${FEWER_CALLS_ADVICE}`;
  const details = { retryAfterMs: RETRY_AFTER_MS, ...more };
  return cacheErrorWithoutStack(
    "ERR_OVERLOADED",
    `${problem}; ${advice}`,
    isWrite ? { details, applied: "no" } : { details },
  );
}

function mayBeShed({ priority, attemptCount, applied }: Call): boolean {
  return priority === "single" && attemptCount === 0 && applied !== "maybe";
}

/**
 * Whether a reply is unlikely in the time that the call has left, while a later call can use its place. The
 * calls of one burst are equally late, so all are sent.
 */
function isTooLate({ timeoutMs, deadlineMs }: Call, { load }: NodeLink, nowMs: number): boolean {
  if (load.inFlight + load.queue.size < COMPETING_CALLS_MIN) return false;
  const neededMs = Math.min(2 * load.latency.value + MARGIN_MS, timeoutMs / 2);
  const latestMs = load.queue.newestSingle?.deadlineMs ?? deadlineMs;
  return nowMs >= deadlineMs || (deadlineMs <= nowMs + neededMs && latestMs > deadlineMs + neededMs);
}
