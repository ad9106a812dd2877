import { describe, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { HotKeys } from "../../../../src/server/observability/hot-keys.ts";
import { type MetricsOptions, MetricWriter } from "../../../../src/server/observability/metric-writer.ts";

describe("HotKeys", () => {
  test("top returns the most-read keys and their shares among 100,000 others", () => {
    const prng = new Prng(1);
    const keys = new HotKeys(() => prng.float());
    for (let read = 0; read < 1_000_000; read++) {
      const drawn = prng.float();
      keys.read(drawn < 0.3 ? "first" : drawn < 0.4 ? "second" : `other${prng.below(100_000)}`);
    }

    const [first, second, ...others] = keys.top();

    expect([first?.[0], second?.[0]]).toEqual(["first", "second"]);
    expect(first![1]).toBeCloseTo(0.3, 1);
    expect(second![1]).toBeCloseTo(0.1, 1);
    expect(others).toEqual([]);
  });

  test.each([2, 3, 4, 8])("top gives equal shares to %i keys that are read in turn", (count) => {
    const prng = new Prng(count);
    const keys = new HotKeys(() => prng.float());

    for (let read = 0; read < 200_000; read++) keys.read(`key${read % count}`);

    expect(keys.top().map(([, share]) => share)).toEqual(Array(count).fill(expect.closeTo(1 / count, 1)));
  });

  test("top drops a key that has not been read for a minute", () => {
    const keys = keysAfter({ before: 6_400 });
    for (let nowMs = 0; nowMs <= 60_000; nowMs += 1_000) {
      for (let read = 0; read < 640; read++) keys.read("now");
      keys.decay(nowMs);
    }

    expect(keys.top().map(([key]) => key)).toEqual(["now"]);
  });

  test("top returns nothing after 10 s without a read", () => {
    const keys = keysAfter({ before: 1_000_000 });

    keys.decay(0);
    keys.decay(9_999);
    expect(keys.top()).toEqual([["before", 1]]);
    keys.decay(10_000);
    expect(keys.top()).toEqual([]);
  });

  test("write labels the hottest key of each prefix with the prefix alone", () => {
    const keys = keysAfter({ "sess:first": 256, "sess:second": 512, "page:/": 256 });

    expect(samplesOf(keys)).toEqual(['{key="sess:*"} 0.5', '{key="page:*"} 0.25']);
  });

  test.each([false, true])("write labels unreadable keys with * when hasWholeKeys is %s", (hasWholeKeys) => {
    const keys = keysAfter({ "sess:first": 256, "sess:second": 512, "page:/": 256 });
    const grants = { classes: ["admin"], prefixes: [""] } as const;

    expect(samplesOf(keys, { hasWholeKeys, grants })).toEqual(['{key="*"} 0.5']);
  });

  test("write omits keys that were sampled only a few times", () => {
    const keys = keysAfter(Object.fromEntries(Array.from({ length: 10 }, (_, n) => [`k:${n}`, 7])));

    expect(samplesOf(keys)).toEqual([]);
  });

  test("write escapes control characters and direction marks in whole keys, and repeats no label", () => {
    const keys = keysAfter({ "\x1b\r\u202e\u200f": 512, "\\u001b\r\u202e\u200f": 512 });

    expect(samplesOf(keys, { hasWholeKeys: true })).toEqual([
      String.raw`{key="\\u001b\\u000d\\u202e\\u200f"} 0.5`,
    ]);
  });

  test("write escapes quotes and line breaks in whole keys", () => {
    expect(samplesOf(keysAfter({ 'a"b\n': 512 }), { hasWholeKeys: true })).toEqual(['{key="a\\"b\\n"} 1']);
  });
});

function keysAfter(reads: Readonly<Record<string, number>>): HotKeys {
  // Every gap between samples has the mean length.
  const keys = new HotKeys(() => 0.5);
  for (const [key, count] of Object.entries(reads)) for (let read = 0; read < count; read++) keys.read(key);
  return keys;
}

function samplesOf(keys: HotKeys, options?: MetricsOptions): readonly string[] {
  const writer = new MetricWriter();
  keys.write(writer, options);
  return writer.toString().match(/\{.*/g) ?? [];
}
