// Sends the requests that the keys of one `getOrSetMany` make together as one bulk call. They then pace
// themselves, leave room for the client's other calls, and are answered together.
//
// Long polls for another client's load are outside the links' windows, so the keys take turns. Thousands at
// once would be answered so late that their keys would be loaded without a lease.

import type { CallReply } from "../../core/contract/state-machine-types.ts";
import type { Step } from "../../core/order/step.ts";
import { type CallResult, SingleWaiter, type Waiter } from "../../driver/waiters.ts";
import { inSlices } from "./slices.ts";

/** The most long polls of one list. When the awaited load ends, the other keys follow without a wait. */
const POLLS_MAX = 256;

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
  /** For each place of a long poll, the end of the last turn that was given out. */
  readonly #turns: Promise<void>[] = [];
  #pollCount = 0;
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

  /** Resolves when a key may send a long poll, to the function that it must call afterwards. */
  async turnToPoll(): Promise<() => void> {
    const place = this.#pollCount++ % POLLS_MAX;
    const before = this.#turns[place];
    let end!: () => void;
    this.#turns[place] = new Promise((resolve) => {
      end = resolve;
    });
    await before;
    return end;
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
    await inSlices(results, (result, index) => waiters[index]!.settle(result));
  }
}
