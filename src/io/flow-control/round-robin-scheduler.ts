// Round-robin scheduling of work that could starve the event loop.
//
// In each turn of the loop, waiting steps run in FIFO order until a time budget is spent; the rest run in the
// next turn. So a hundred heavy connections delay other clients no more than one does. The budget is as long
// as the rest of the loop's turn took, so that a crowd of light connections leaves the heavy ones half the
// time. It grows only with that crowd: heavy connections cause long turns too.

import { monotonicMs } from "../time/clock.ts";
import { setImmediate, setTimeout } from "../time/real-timers.ts";

/** The least budget of one turn. A turn's own cost, a poll and a frame to each peer, is a tenth of it. */
export const TURN_MS = 1;
/** The most budget, as after a pause of the process. Clients retry a call that waits much longer. */
const TURN_MS_MAX = 50;
/** Time alone is no limit for steps whose work is done later, such as replies that come from other nodes. */
const TURN_STEPS_MAX = 64;
/** While only blocked steps wait, the scheduler looks again at this interval. */
const BLOCKED_POLL_MS = 25;

export interface Step {
  run(): void;
  /** Whether the step must wait for now, as when reply buffers are full. */
  isBlocked?(): boolean;
}

export class RoundRobinScheduler {
  readonly nowMs: () => number;
  readonly #stepsMax: number;
  readonly #waiting = new Set<Step>();
  #isDue = false;
  /** When the next turn was scheduled, and how many connections were served at once since. */
  #scheduledMs = 0;
  #servedCount = 0;
  #poll: NodeJS.Timeout | undefined;

  constructor({ stepsMax = TURN_STEPS_MAX, nowMs = monotonicMs } = {}) {
    this.#stepsMax = stepsMax;
    this.nowMs = nowMs;
  }

  /** Queues a step for a later event loop turn. Does nothing if it is already queued. */
  next(step: Step): void {
    this.#waiting.add(step);
    this.#schedule();
  }

  leave(step: Step): void {
    this.#waiting.delete(step);
  }

  /** Notes that a connection was served without waiting for a turn. */
  noteServed(): void {
    this.#servedCount++;
  }

  /** Looks at the blocked steps in the next turn, because what blocked them may have ended. */
  wake(): void {
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isDue || this.#waiting.size === 0) return;
    this.#isDue = true;
    this.#scheduledMs = this.nowMs();
    this.#servedCount = 0;
    // When called from a `setImmediate` callback, this runs in the next event loop turn, not the current one.
    setImmediate(this.#onTurn);
  }

  readonly #onTurn = (): void => {
    const startMs = this.nowMs();
    const othersMs = Math.min(startMs - this.#scheduledMs, this.#servedCount * TURN_MS);
    const budgetMs = Math.min(TURN_MS_MAX, Math.max(TURN_MS, othersMs));
    const stepsMax = (this.#stepsMax * budgetMs) / TURN_MS;
    let steps = 0;
    // A step that queues itself again is added at the end of this set, so the others run first.
    for (const step of this.#waiting) {
      if (step.isBlocked?.() === true) continue;
      this.#waiting.delete(step);
      step.run();
      if (++steps >= stepsMax || this.nowMs() >= startMs + budgetMs) break;
    }
    this.#isDue = false;
    if (steps > 0) this.#schedule();
    else if (this.#waiting.size > 0) this.#poll ??= setTimeout(this.#onPoll, BLOCKED_POLL_MS).unref();
  };

  readonly #onPoll = (): void => {
    this.#poll = undefined;
    this.#schedule();
  };
}
