// Sends the requests that the keys of one `getOrSetMany` make together as one bulk call. They then pace
// themselves, leave room for the client's other calls, and are answered in the same turn of the event loop.

import type { CallReply } from "../../core/contract/state-machine-types.ts";
import type { Step } from "../../core/order/step.ts";
import { type CallResult, SingleWaiter, type Waiter } from "../../driver/waiters.ts";

/** Makes calls as one bulk call (`features/bulk`), and resolves to their results in order. */
export interface BulkRunner {
  run(
    steps: readonly Step[],
    limits: { timeoutMs: number; isTotalTimeout: boolean; signal: AbortSignal | undefined },
  ): Promise<readonly CallResult[]>;
}

interface Limits {
  readonly timeoutMs: number;
  /** Whether the timeout starts again with each reply. */
  readonly isPatient?: boolean | undefined;
}

interface Group extends Limits {
  readonly steps: Step[];
  readonly waiters: Waiter[];
}

export class BulkRequests {
  readonly #runner: BulkRunner;
  readonly #unsent: Group[] = [];
  /** Resolves when all requests so far have ended. */
  answered: Promise<unknown> = Promise.resolve();

  constructor(runner: BulkRunner) {
    this.#runner = runner;
  }

  /** The request takes its place in the client's order before any code that awaits this microtask goes on. */
  call(step: Step, { timeoutMs, isPatient }: Limits): Promise<CallReply> {
    let group = this.#unsent.findLast((each) => each.timeoutMs === timeoutMs && each.isPatient === isPatient);
    if (group === undefined) {
      group = { timeoutMs, isPatient, steps: [], waiters: [] };
      this.#unsent.push(group);
      this.answered = Promise.all([this.answered, this.#send(group)]);
    }
    const { steps, waiters } = group;
    steps.push(step);
    return new Promise((resolve, reject) => waiters.push(new SingleWaiter(resolve, reject)));
  }

  async #send({ timeoutMs, isPatient, steps, waiters }: Group): Promise<void> {
    // The other keys add their requests first.
    await undefined;
    this.#unsent.shift();
    const results = await this.#runner.run(steps, {
      timeoutMs,
      isTotalTimeout: !isPatient,
      signal: undefined,
    });
    for (const [index, result] of results.entries()) waiters[index]!.settle(result);
  }
}
