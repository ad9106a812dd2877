// Hands the requests of ordered calls to the driver, in the cheapest way that each allows.

import { assert } from "../../base/assert.ts";
import type { CallRequest } from "../core/contract/state-machine-types.ts";
import type { GetStep, Step } from "../core/order/step.ts";
import { isSameRead } from "../driver/batches.ts";
import type { ClientDriver } from "../driver/client-driver.ts";
import type { OrderedCall } from "./ordered-call.ts";
import type { WaitingCalls } from "./waiting-calls.ts";

/** Reads of one bulk call or burst that start together. */
interface BulkReads {
  readonly get: GetStep["get"];
  readonly calls: OrderedCall[];
}

export class RequestSender {
  readonly #driver: ClientDriver;
  readonly #waiting: WaitingCalls;
  #bulkReads: BulkReads | undefined;

  constructor(driver: ClientDriver, waiting: WaitingCalls) {
    this.#driver = driver;
    this.#waiting = waiting;
  }

  /** Sends the step's request for the call. The reads of a bulk call wait for {@link maybeFlush}. */
  send(call: OrderedCall, step: Step): void {
    const isPlainRead = step.kind === "get" && step.select === undefined;
    if (isPlainRead && call.limit === undefined) {
      call.callId = this.#driver.batchRead(step.key, step.get, call.timeoutMs, call);
      return;
    }
    this.#waiting.delete(call);
    if (!isPlainRead || call.priority !== "bulk") {
      call.callId = this.#driver.start(requestOf(step), this.#waiting.deadlineOf(call), call);
      return;
    }
    const open = this.#bulkReads;
    if (open !== undefined && (open.calls[0]!.set !== call.set || !isSameRead(open.get, step.get)))
      this.maybeFlush();
    this.#bulkReads ??= { get: step.get, calls: [] };
    this.#bulkReads.calls.push(call);
  }

  /** Sends the reads of a bulk call. Returns whether there were any. */
  maybeFlush(): boolean {
    if (this.#bulkReads === undefined) return false;
    const { get, calls: all } = this.#bulkReads;
    this.#bulkReads = undefined;
    const first = all[0]!; // it was created for a call
    const calls = all.filter(({ isSettled }) => !isSettled);
    const keys = calls.map(({ ticket }) => ticket.key);
    const deadlineMs = this.#waiting.deadlineOf(first);
    let callId = this.#driver.startGets({ keys, get, deadlineMs, isPatient: first.isPatient }, calls);
    for (const call of calls) call.callId = callId++;
    return true;
  }
}

function requestOf(step: Step): CallRequest {
  if (step.kind === "write") return step;
  if ("request" in step) return step.request;
  assert(step.kind === "get", "a call without a task to be a request");
  return { kind: "get", key: step.key, ...step.get, ...(step.select && { select: step.select }) };
}
