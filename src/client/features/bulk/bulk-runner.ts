// Runs a bulk call as many single calls, which all take their place in the client's order at once, and are
// then paced (`order/paced-calls.ts`).

import { filledArray } from "../../../base/structures/filled-array.ts";
import { listenForAbort } from "../../../io/time/abort-signals.ts";
import type { Step } from "../../core/order/step.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import type { CallResult, Waiter } from "../../driver/waiters.ts";
import type { OrderedCall } from "../../order/ordered-call.ts";
import type { OrderedCalls } from "../../order/ordered-calls.ts";
import { PacedCalls, type PacingLimits } from "../../order/paced-calls.ts";

export interface BulkLimits extends Pick<PacingLimits, "timeoutMs" | "isTotalTimeout"> {
  readonly signal: AbortSignal | undefined;
}

export interface BulkPlan extends BulkLimits, Pick<PacingLimits, "callsMax"> {
  /** Whether the first error cancels the other calls, and rejects. Otherwise it is that call's result. */
  readonly isAllOrNothing?: boolean;
}

/** The bulk calls of one client. */
export class BulkRunner {
  readonly driver: ClientDriver;
  readonly order: OrderedCalls;

  constructor(driver: ClientDriver, order: OrderedCalls) {
    this.driver = driver;
    this.order = order;
  }

  /** Makes the calls, and resolves to their results in order. */
  run(steps: readonly Step[], plan: BulkPlan): Promise<readonly CallResult[]> {
    const { signal } = plan;
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    if (steps.length === 0) return Promise.resolve([]);
    let stopListening: (() => void) | undefined;
    const result = new Promise<readonly CallResult[]>((resolve, reject) => {
      const paced = new PacedCalls(this.order.pacer, plan, this.driver.nowMs());
      const many = new BulkCall(this.order, steps, { plan, resolve, reject });
      for (const call of many.calls) paced.hold(call);
      if (signal !== undefined) stopListening = listenForAbort(signal, () => many.fail(signal.reason));
      paced.start();
    });
    return signal === undefined ? result : result.finally(stopListening);
  }
}

interface BulkCaller {
  readonly plan: BulkPlan;
  resolve(results: readonly CallResult[]): void;
  reject(error: unknown): void;
}

class BulkCall {
  readonly calls: readonly OrderedCall[];
  readonly #order: OrderedCalls;
  readonly #caller: BulkCaller;
  readonly #results: CallResult[];
  #settled = 0;

  constructor(order: OrderedCalls, steps: readonly Step[], caller: BulkCaller) {
    const limits = { timeoutMs: caller.plan.timeoutMs, hasDefaultTimeout: !caller.plan.isTotalTimeout };
    this.#order = order;
    this.#caller = caller;
    this.#results = filledArray<CallResult>(steps.length);
    this.calls = steps.map((step, index) => order.reserve(step, limits, new BulkWaiter(this, index)));
  }

  settle(index: number, result: CallResult): void {
    this.#results[index] = result;
    if (this.#caller.plan.isAllOrNothing === true && result instanceof Error) this.fail(result);
    else if (++this.#settled === this.calls.length) this.#caller.resolve(this.#results);
  }

  /** Cancels the calls and rejects the bulk call. */
  fail(error: unknown): void {
    this.#order.cancel(this.calls);
    this.#caller.reject(error);
  }
}

class BulkWaiter implements Waiter {
  readonly priority = "bulk";
  readonly #many: BulkCall;
  readonly #index: number;

  constructor(many: BulkCall, index: number) {
    this.#many = many;
    this.#index = index;
  }

  settle(result: CallResult): void {
    this.#many.settle(this.#index, result);
  }
}
