import fc from "fast-check";
import { expect, test } from "vitest";
import { utf8Bytes } from "../../../../src/base/text/utf8.ts";
import { resultOf } from "../../../../src/client/calls/rate-limit.ts";
import {
  type Current,
  currentFor,
  decide,
  isUnapplied,
} from "../../../../src/core/replica/compute-write-effect.ts";
import { EVICTED_LAST_HEADER } from "../../../../src/core/shared/entry-metadata.ts";
import type { BucketRule } from "../../../../src/core/shared/token-bucket.ts";
import { budget } from "../../../support/budget.ts";

const START_MS = 1_800_000_000_000;
const HOUR_MS = 3_600_000;

/** One key, and a function that makes a call on it some milliseconds after the start. */
function bucket(held?: Current) {
  const key = { held };
  const take = (rule: BucketRule, ms: number, cost = 1) => {
    const change = { type: "rateLimit", ...rule, costs: [cost], metadata: EVICTED_LAST_HEADER } as const;
    const decision = decide(change, currentFor(change, key.held, START_MS + ms), START_MS + ms);
    if (decision.type === "refuse") throw new Error(decision.code);
    if (decision.type === "write") key.held = { ...decision, version: 1 };
    const result = resultOf(rule, { level: Number(decision.outcome), cost });
    expect(isUnapplied(change, decision.outcome)).toBe(!result.allowed || cost === 0);
    return result;
  };
  return { key, take };
}

test("a bucket gives the results and the expiry of GCRA in exact arithmetic", () => {
  const rule = fc.record({
    limit: fc.integer({ min: 1, max: 40 }),
    perMs: fc.oneof(fc.integer({ min: 1, max: 3_000 }), fc.constant(720 * HOUR_MS)),
    burst: fc.integer({ min: 1, max: 12 }),
  });
  const calls = fc.array(fc.tuple(fc.oneof(fc.constant(0), fc.nat(400)), fc.nat(5)), { minLength: 30 });
  const property = fc.property(rule, calls, (rule, calls) => {
    const { key, take } = bucket();
    const [limit, interval, burst] = [BigInt(rule.limit), BigInt(rule.perMs), BigInt(rule.burst)];
    const ceilMs = (time: bigint) => Number((time + limit - 1n) / limit);
    // The theoretical arrival time. All times are multiplied by the limit.
    let [arrival, ms] = [0n, 0];
    for (const [pauseMs, cost] of calls) {
      ms += pauseMs;
      const now = BigInt(ms) * limit;
      if (arrival < now) arrival = now;
      const wait = arrival + (BigInt(cost) - burst) * interval - now;
      if (wait <= 0n) arrival += BigInt(cost) * interval;
      const remaining = Number((burst * interval - (arrival - now)) / interval);
      const retryAfterMs = cost > rule.burst ? Number.POSITIVE_INFINITY : wait > 0n ? ceilMs(wait) : 0;

      expect(take(rule, ms + 0.5, cost)).toEqual({ allowed: wait <= 0n, remaining, retryAfterMs });
      if (arrival > now) expect(key.held?.expiresAt).toBe(START_MS + ceilMs(arrival));
    }
  });
  fc.assert(property, { numRuns: budget(300) });
});

test.each([
  [2 ** 40 + 1, 720 * HOUR_MS],
  [Number.MAX_SAFE_INTEGER, 2 ** 48],
  [1e15, 1],
])("a bucket of %d tokens in %d ms gives exactly that many", (limit, perMs) => {
  const [{ take }, rule] = [bucket(), { limit, perMs, burst: limit }];

  expect(take(rule, 0, limit - 7)).toEqual({ allowed: true, remaining: 7, retryAfterMs: 0 });
  expect(take(rule, 0, 7)).toEqual({ allowed: true, remaining: 0, retryAfterMs: 0 });
  expect(take(rule, 0)).toEqual({ allowed: false, remaining: 0, retryAfterMs: 1 });
  expect(take(rule, 1).allowed).toBe(true);
  expect(take(rule, perMs + 2, 0).remaining).toBe(limit);
});

test("a bucket that takes millions of years to fill has an expiry that the wire can carry", () => {
  const { key, take } = bucket();

  take({ limit: 1, perMs: 2 ** 48, burst: 2 ** 50 }, 0, 2 ** 50);

  expect(key.held?.expiresAt).toBe(START_MS + 2 ** 48);
});

test.each([
  ["a higher limit", { limit: 1_000, perMs: HOUR_MS, burst: 1_000 }, { allowed: true, remaining: 939 }],
  ["another period", { limit: 100, perMs: 7, burst: 100 }, { allowed: true, remaining: 39 }],
  ["a lower limit", { limit: 10, perMs: 1_000, burst: 10 }, { allowed: false, retryAfterMs: 100 }],
])("the tokens that were taken stay taken under %s", (_, rule, expected) => {
  const { take } = bucket();
  take({ limit: 100, perMs: HOUR_MS, burst: 100 }, 0, 60);

  expect(take(rule, 0)).toMatchObject(expected);
});

test("a clock that is a little behind does not refill a bucket twice", () => {
  const [{ take }, rule] = [bucket(), { limit: 10, perMs: 1_000, burst: 10 }];

  const remaining = [500, 0, 500, 0, 600].map((ms) => take(rule, ms).remaining);

  expect(remaining).toEqual([9, 8, 7, 6, 6]);
});

test("an empty bucket refills at its rate after the clock is set back by an hour", () => {
  const [{ take }, rule] = [bucket(), { limit: 1, perMs: 1_000, burst: 1 }];
  take(rule, HOUR_MS);

  expect([0, 999, 1_000].map((ms) => take(rule, ms).retryAfterMs)).toEqual([1_000, 1, 0]);
});

test.each(["5", "", "bucket:1/0@1", "bucket:1/1@1 ", "x".repeat(200_000)].map((text) => [text.length, text]))(
  "a rate limit refuses another value of %i characters",
  (_, text) => {
    const { take } = bucket({ format: 1, value: utf8Bytes(text), expiresAt: 0, version: 1 });

    expect(() => take({ limit: 1, perMs: 1, burst: 1 }, 0)).toThrow("ERR_WRONG_TYPE");
  },
);
