import fc from "fast-check";
import { expect, test } from "vitest";
import { asciiText, utf8Bytes } from "../../../../src/base/text/utf8.ts";
import { resultOf } from "../../../../src/client/calls/rate-limit.ts";
import { VALUE_FORMAT } from "../../../../src/core/messages/values.ts";
import {
  type Current,
  currentFor,
  decide,
  isUnapplied,
} from "../../../../src/core/replica/compute-write-effect.ts";
import {
  bareValue,
  EVICTED_LAST_HEADER,
  withAppendix,
  withMetadataOf,
} from "../../../../src/core/shared/entry-metadata.ts";
import { type BucketRule, PERIODS_MAX } from "../../../../src/core/shared/token-bucket.ts";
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
  ["a lower burst", { limit: 100, perMs: HOUR_MS, burst: 10 }, { remaining: 0, retryAfterMs: 51 * 36_000 }],
  ["a lower limit", { limit: 50, perMs: HOUR_MS, burst: 50 }, { remaining: 0, retryAfterMs: 11 * 72_000 }],
  [
    "a far lower limit",
    { limit: 2, perMs: HOUR_MS, burst: 2 },
    { remaining: 0, retryAfterMs: 1.5 * HOUR_MS },
  ],
])("the tokens that were taken stay taken under %s", (_, rule, expected) => {
  const { take } = bucket();
  take({ limit: 100, perMs: HOUR_MS, burst: 100 }, 0, 60);

  expect(take(rule, 0)).toMatchObject(expected);
});

const ruleOf = (limit: number, perMs: number, burst = limit): BucketRule => ({ limit, perMs, burst });

/** Calls that pick one of the rules, and a cost, after a pause. */
function callsOf(rules: fc.Arbitrary<readonly BucketRule[]>) {
  const call = fc.tuple(fc.nat(), fc.oneof(fc.nat(2), fc.nat(30)), fc.oneof(fc.constant(0), fc.nat(300)));
  return fc.tuple(rules, fc.array(call, { minLength: 60, maxLength: 200 })).map(([rules, calls]) => {
    let ms = 0;
    return calls.map(([pick, cost, pauseMs]) => {
      ms += pauseMs;
      return { rule: rules[pick % rules.length]!, cost, ms };
    });
  });
}

const rulesOf = (maxLength: number, perMs: fc.Arbitrary<number> = fc.constant(1_000)) =>
  fc.array(
    fc.record({ limit: fc.integer({ min: 1, max: 60 }), perMs, burst: fc.integer({ min: 1, max: 60 }) }),
    { minLength: 2, maxLength, size: "max" },
  );

/** Returns a function that counts granted tokens, and fails if they ever exceed the rule. */
function meterOf({ limit, perMs, burst }: BucketRule) {
  let [missing, atMs] = [0, 0];
  return (cost: number, ms: number) => {
    missing = Math.max(0, missing - (ms - atMs) * limit) + cost * perMs;
    atMs = ms;
    expect(missing).toBeLessThanOrEqual(burst * perMs);
  };
}

const SEEDED = { seed: 20_270_108, numRuns: budget(400) };

test.each([3, 12])(
  "up to %i rules of one period grant no more than their highest limit and burst",
  (count) => {
    const property = fc.property(callsOf(rulesOf(count)), (calls) => {
      const { take } = bucket();
      const most = (name: "limit" | "burst") => Math.max(...calls.map(({ rule }) => rule[name]));
      const meter = meterOf(ruleOf(most("limit"), 1_000, most("burst")));
      for (const { rule, cost, ms } of calls) if (take(rule, ms, cost).allowed) meter(cost, ms);
    });
    fc.assert(property, SEEDED);
  },
);

test("the calls of one rule keep to it, whatever other rules of its period do in between", () => {
  const property = fc.property(callsOf(rulesOf(4)), (calls) => {
    const { take } = bucket();
    const meters = new Map(calls.map(({ rule }) => [rule, meterOf(rule)]));
    for (const { rule, cost, ms } of calls) if (take(rule, ms, cost).allowed) meters.get(rule)!(cost, ms);
  });
  fc.assert(property, SEEDED);
});

test("a denied call is allowed after exactly the wait that it announces, whichever rules came before", () => {
  const property = fc.property(callsOf(rulesOf(12, fc.constantFrom(70, 1_000))), (calls) => {
    const { key, take } = bucket();
    for (const { rule, cost, ms } of calls) {
      const { retryAfterMs } = take(rule, ms, cost);
      if (retryAfterMs === 0 || cost > rule.burst) continue;
      expect(bucket(key.held).take(rule, ms + retryAfterMs - 1, cost).retryAfterMs).toBe(1);
      expect(bucket(key.held).take(rule, ms + retryAfterMs, cost).allowed).toBe(true);
    }
  });
  fc.assert(property, { ...SEEDED, numRuns: budget(300) });
});

test("rules with different periods give the same results on one key as on a key each", () => {
  const rules = rulesOf(PERIODS_MAX).map((each) =>
    each.map((rule, index) => ({ ...rule, perMs: 3 ** index * 9 })),
  );
  const property = fc.property(callsOf(rules), (calls) => {
    const [shared, apart] = [bucket(), new Map(calls.map(({ rule }) => [rule, bucket()]))];
    for (const { rule, cost, ms } of calls)
      expect(shared.take(rule, ms, cost)).toEqual(apart.get(rule)!.take(rule, ms, cost));
  });
  fc.assert(property, { ...SEEDED, numRuns: budget(300) });
});

test("calls with ever new limits and bursts return no tokens, and keep the entry small", () => {
  const [{ key, take }, usual] = [bucket(), ruleOf(1_000, HOUR_MS)];
  take(usual, 0, 1_000);

  for (let n = 1; n <= 50; n++) take(n % 2 === 0 ? ruleOf(1e9 + n, HOUR_MS) : ruleOf(n, HOUR_MS, 1), n, 0);

  expect(take(usual, 1_000).allowed).toBe(false);
  expect(key.held!.value!.length).toBeLessThan(400);
});

test("a limit that changes with every call grants at least as much as its lowest value", () => {
  const { take } = bucket();
  let granted = 0;

  for (let ms = 0; ms < 20_000; ms += 2) granted += Number(take(ruleOf(50 + (ms % 101), 1_000), ms).allowed);

  expect(granted).toBeGreaterThan(50 * 20);
  expect(granted).toBeLessThanOrEqual(150 * 21);
});

test("a raised limit refills at its rate at once, and the former rule leaves the entry", () => {
  const [{ key, take }, raised] = [bucket(), ruleOf(100, 1_000, 10)];
  take(ruleOf(10, 1_000), 0, 10);
  const size = key.held!.value!.length;

  for (let ms = 0; ms <= 1_100; ms += 10) expect(take(raised, ms).allowed).toBe(ms > 0);

  expect(key.held!.value!.length).toBe(size + 1);
});

test("a call with a further period is refused until one of the key's periods is full again", () => {
  const { take } = bucket();
  for (let n = 1; n <= PERIODS_MAX; n++) take(ruleOf(1, n * 1_000), 0);

  expect(() => take(ruleOf(1, HOUR_MS), 999)).toThrow("ERR_TOO_LARGE");
  expect(take(ruleOf(2, 2_000), 999).allowed).toBe(true);
  expect(take(ruleOf(1, HOUR_MS), 1_000).allowed).toBe(true);
});

test.each([
  ["its own rule", []],
  ["a rule with another period", [ruleOf(20, 1_000)]],
])("a bucket that release 0.11.0 stored still counts when %s comes first", (_, others) => {
  const value = utf8Bytes(`bucket:${4 * 900_000}/900000@${START_MS}`);
  const { take } = bucket({ format: 1, value, expiresAt: START_MS + 720_000, version: 1 });

  for (const rule of others) expect(take(rule, 0).remaining).toBe(19);

  expect(take(ruleOf(5, 900_000), 180_000, 3)).toEqual({
    allowed: false,
    remaining: 2,
    retryAfterMs: 180_000,
  });
});

test("release 0.11.0 can read the value of several buckets, and what it takes counts afterwards", () => {
  const [{ key, take }, short, long] = [bucket(), ruleOf(20, 1_000), ruleOf(5, 900_000)];
  take(long, 0);
  take(short, 0);
  expect(asciiText(bareValue(key.held!).value!)).toBe(`bucket:900000/900000@${START_MS}`);

  const value = utf8Bytes(`bucket:1800000/900000@${START_MS}`);
  key.held = { ...key.held!, ...withMetadataOf(key.held!, { format: 1, value }) };

  expect([take(long, 0).remaining, take(short, 0).remaining]).toEqual([2, 18]);
});

test.each(
  ["x", "0,0,0,0", "1,1e99,1,0;NaN;1,1,-1,0,5,5", ";".repeat(60_000)].map((text) => [
    text.slice(0, 30),
    text,
  ]),
)("a bucket counts although its header ends in %j", (_, text) => {
  const header = {
    format: VALUE_FORMAT.msgpack,
    value: withAppendix(EVICTED_LAST_HEADER, utf8Bytes(text)),
  } as const;
  const content = withMetadataOf(header, { format: 1, value: utf8Bytes(`bucket:1000/1000@${START_MS}`) });

  expect(bucket({ ...content, expiresAt: 0, version: 1 }).take(ruleOf(5, 1_000), 0).remaining).toBe(3);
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
