import { describe, expect, test } from "vitest";
import type { QueuedCall } from "../../../../../src/client/core/flow-control/call-queue.ts";
import { LoadShedding } from "../../../../../src/client/core/flow-control/load-shedding.ts";

/** The calls that the node serves in each millisecond. */
const CAPACITY = 10;

interface Load {
  /** New calls in each millisecond. */
  readonly rate?: number;
  /** Callers that call again when their call has ended: at once, or `pauseMs` after a refusal. */
  readonly callers?: number;
  readonly pauseMs?: number;
  readonly timeoutMs?: number;
  /** The timeout of one call in a hundred. These are not counted. */
  readonly rareTimeoutMs?: number;
}

/** A queue in front of a node, in steps of a millisecond. */
class Queue {
  readonly #shedding = new LoadShedding();
  readonly #sinceMs: number[] = [];
  #head = 0;
  nowMs = 0;

  run(ms: number, { rate = 0, callers = 0, pauseMs = 1, timeoutMs = 1_000, rareTimeoutMs }: Load) {
    const returning = new Map([[this.nowMs, callers]]);
    const waitsMs: number[] = [];
    let [shed, lastShedMs] = [0, 0];
    for (let step = 0; step < ms; step++, this.nowMs++) {
      for (let count = rate + (returning.get(this.nowMs) ?? 0); count > 0; count--)
        this.#sinceMs.push(this.nowMs);
      for (let served = 0; served < CAPACITY && this.#head < this.#sinceMs.length; ) {
        const backlog = this.#sinceMs.length - this.#head;
        const call = { queuedSinceMs: this.#sinceMs[this.#head++]!, timeoutMs } as QueuedCall;
        if (rareTimeoutMs !== undefined && this.#head % 100 === 0)
          this.#shedding.maybeShed({ ...call, timeoutMs: rareTimeoutMs }, backlog, this.nowMs);
        const isShed = this.#shedding.maybeShed(call, backlog, this.nowMs);
        if (isShed) [shed, lastShedMs] = [shed + 1, step];
        else served = Math.min(served + 1, waitsMs.push(this.nowMs - call.queuedSinceMs));
        const backMs = this.nowMs + (isShed ? pauseMs : 1);
        if (callers > 0) returning.set(backMs, (returning.get(backMs) ?? 0) + 1);
      }
    }
    const medianMs = waitsMs.sort((a, b) => a - b)[waitsMs.length >> 1];
    return { shed, lastShedMs, medianMs, served: waitsMs.length / (ms * CAPACITY) };
  }
}

describe("LoadShedding.maybeShed", () => {
  test.each([12, 20, 30])(
    "keeps the median wait short and the node busy at %i calls for every 10",
    (rate) => {
      const { medianMs, served } = new Queue().run(10_000, { rate });

      expect(medianMs).toBeLessThanOrEqual(40);
      expect(served).toBe(1);
    },
  );

  test.each([1_024, 9_000])("sheds none of %i callers that await their results", (callers) => {
    expect(new Queue().run(10_000, { callers }).shed).toBe(0);
  });

  test("sheds nothing of a burst that takes most of the timeout", () => {
    const queue = new Queue();

    const periods = [queue.run(1, { rate: 9_000 }), queue.run(2_000, { rate: 1 })];

    expect(periods.map(({ shed }) => shed)).toEqual([0, 0]);
  });

  test("sheds nothing of a surge that keeps calls waiting for less than half of the timeout", () => {
    const queue = new Queue();

    const periods = [queue.run(2_000, { rate: 12 }), queue.run(2_000, { rate: 5 })];

    expect(periods.map(({ shed }) => shed)).toEqual([0, 0]);
  });

  test("sheds nothing in five seconds of overload when the timeout is a minute", () => {
    expect(new Queue().run(5_000, { rate: 20, timeoutMs: 60_000 }).shed).toBe(0);
  });

  test("sheds no call with a timeout of 20 s because a few with one of a second are late", () => {
    expect(new Queue().run(5_000, { rate: 20, timeoutMs: 20_000, rareTimeoutMs: 1_000 }).shed).toBe(0);
  });

  test("keeps the median wait short in an overload when a few calls have a timeout of 100 ms", () => {
    expect(new Queue().run(10_000, { rate: 20, rareTimeoutMs: 100 }).medianMs).toBeLessThanOrEqual(40);
  });

  test.each([1, 100])("stops shedding when callers that retry after %i ms follow an overload", (pauseMs) => {
    const queue = new Queue();
    queue.run(1_300, { rate: 20 });

    const { shed, lastShedMs } = queue.run(10_000, { callers: 4_000, pauseMs });

    expect(shed).toBeGreaterThan(0);
    expect(lastShedMs).toBeLessThan(1_500);
  });
});
