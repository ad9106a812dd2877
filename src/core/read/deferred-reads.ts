// Default reads that wait for the catch-up after a stall (`repair/missed-write-catch-up.ts`).
//
// A node that resumes has a backlog of reads, and may answer none alone until its peers have said what it has
// missed. That usually takes one round trip, and so would a quorum read. But a quorum read for each would
// multiply the work at the moment when the node has the most.

import type { Registration, Task, TaskContext } from "../quorum/in-flight-tasks.ts";
import { CATCH_UP_WAIT_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";

const POLL_MS = 2;

export class DeferredReads implements Task {
  registration: Registration | undefined;
  readonly #context: TaskContext;
  /** Bounded by the node's limit on requests in flight. */
  readonly #reads: ((now: Now) => void)[] = [];
  /** Reads wait only once for each stall, so a long catch-up does not delay them again and again. */
  #hasStalled = false;
  #untilMs = 0;

  constructor(context: TaskContext) {
    this.#context = context;
  }

  stalled(): void {
    this.#hasStalled = true;
  }

  get isDeferring(): boolean {
    return this.#hasStalled && this.#context.isBehind();
  }

  /** Calls `resume` when the node has caught up, or {@link CATCH_UP_WAIT_MS} after the first read. */
  add(resume: (now: Now) => void, now: Now): void {
    if (this.#reads.push(resume) > 1) return;
    this.#untilMs = now.monoMs + CATCH_UP_WAIT_MS;
    this.#context.register(this);
    this.#context.wake(this, now.monoMs + POLL_MS);
  }

  timer(now: Now): void {
    if (this.isDeferring && now.monoMs < this.#untilMs) {
      this.#context.wake(this, now.monoMs + POLL_MS);
      return;
    }
    this.#hasStalled = false;
    this.#context.forget(this);
    for (const resume of this.#reads.splice(0)) resume(now);
  }

  memberLost(): void {}

  ringChanged(): void {}
}
