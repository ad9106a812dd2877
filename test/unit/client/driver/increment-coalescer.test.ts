import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { CacheError } from "../../../../src/base/errors.ts";
import {
  IncrementCoalescer,
  type IncrementRequest,
} from "../../../../src/client/driver/increment-coalescer.ts";
import type { CallResult, Waiter } from "../../../../src/client/driver/waiters.ts";

/** A fake counter that applies increments as a node does. */
class Counter {
  number: number;
  /** The amount that each write added, in order. */
  readonly writes: number[] = [];

  constructor(number = 0) {
    this.number = number;
  }

  readonly start = (request: IncrementRequest, _timeoutMs: number, waiter: Waiter): void => {
    const { by } = request.change;
    this.writes.push(by);
    const sum = this.number + by;
    if (Number.isInteger(sum) && !Number.isSafeInteger(sum)) {
      waiter.settle(new CacheError("ERR_NOT_A_NUMBER", "too large", { applied: "no" }));
      return;
    }
    this.number = sum;
    waiter.settle({ kind: "written", id: 0, outcome: sum });
  };
}

const increment = (by: number, over: Partial<IncrementRequest> = {}): IncrementRequest => ({
  kind: "write",
  key: "hits",
  change: { type: "increment", by, ttlMs: 0 },
  ...over,
});

function numberIn(result: CallResult): unknown {
  return result instanceof Error ? result.code : result.kind === "written" && result.outcome;
}

/** Submits all increments at once, and returns the result that each caller received. */
function addAll(counter: Counter, requests: readonly IncrementRequest[]): readonly unknown[] {
  const told: unknown[] = [];
  const increments = new IncrementCoalescer(
    counter.start as ConstructorParameters<typeof IncrementCoalescer>[0],
  );
  for (const [index, request] of requests.entries()) {
    increments.add(request, 1_000, {
      settle: (result) => {
        told[index] = numberIn(result);
      },
    });
  }
  increments.flush();
  return told;
}

describe("increments of one moment", () => {
  test("go as one write, and are told the numbers of their turns", () => {
    const counter = new Counter(10);

    expect(addAll(counter, [increment(1), increment(1), increment(5)])).toEqual([11, 12, 17]);
    expect(counter.writes).toEqual([7]);
  });

  test("are sent separately when their options prevent combining them", () => {
    const counter = new Counter();
    const short = increment(1, { change: { type: "increment", by: 1, ttlMs: 50 } });

    expect(addAll(counter, [increment(1), short, increment(1, { write: "async" })])).toEqual([1, 2, 3]);
    expect(counter.writes).toEqual([1, 1, 1]);
  });

  test("are tried one by one where their sum is too much", () => {
    const counter = new Counter(Number.MAX_SAFE_INTEGER - 2);

    const told = addAll(counter, [increment(1), increment(1), increment(1)]);

    expect(told).toEqual([Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER, "ERR_NOT_A_NUMBER"]);
  });

  test("end as one write does when that fails", () => {
    const failure = new CacheError("ERR_TIMEOUT", "no answer", { applied: "maybe" });
    const counter = new Counter();
    Object.assign(counter, {
      start: (_request: unknown, _timeoutMs: unknown, waiter: Waiter) => waiter.settle(failure),
    });

    expect(addAll(counter, [increment(1), increment(1)])).toEqual(["ERR_TIMEOUT", "ERR_TIMEOUT"]);
  });

  test("go at the end of the task", async () => {
    const counter = new Counter();
    const increments = new IncrementCoalescer(
      counter.start as ConstructorParameters<typeof IncrementCoalescer>[0],
    );
    increments.add(increment(2), 1_000, { settle: () => {} });

    expect(counter.writes).toEqual([]);
    await Promise.resolve();
    expect(counter.writes).toEqual([2]);
  });

  test("return the stored value to the last caller when the counter holds a fraction", () => {
    const counter = new Counter(1 / 3);

    const told = addAll(counter, [increment(1), increment(1)]);

    expect(told).toEqual([counter.number - 1, counter.number]);
  });

  test("are told what one after the other would have been, whatever is added to whatever", () => {
    const amount = fc.oneof(fc.integer({ min: -50, max: 50 }), fc.constantFrom(0.5, -0.25, 2 ** 53 - 1));
    const start = fc.constantFrom(0, 7, -3, 0.1, 2 ** 53 - 30);
    fc.assert(
      fc.property(start, fc.array(amount, { minLength: 1, maxLength: 8 }), (number, amounts) => {
        const together = new Counter(number);
        const alone = new Counter(number);
        const told = addAll(
          together,
          amounts.map((by) => increment(by)),
        );
        const expected = amounts.flatMap((by) => addAll(alone, [increment(by)]));
        for (const [index, each] of expected.entries()) {
          if (typeof each === "number") expect(told[index]).toBeCloseTo(each, 9);
          else expect(told[index]).toBe(each);
        }
        expect(together.number).toBeCloseTo(alone.number, 9);
      }),
      { numRuns: 300, seed: 1 },
    );
  });
});
