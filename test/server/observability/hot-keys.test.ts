import { describe, expect, test } from "vitest";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { HotKeys } from "../../../src/server/observability/hot-keys.ts";
import { MetricWriter } from "../../../src/server/observability/metric-writer.ts";

describe("HotKeys", () => {
  test("top returns the most-read keys and their shares among 100,000 others", () => {
    const keys = new HotKeys();
    const prng = new Prng(1);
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

  test("top drops a key that is no longer read", () => {
    const keys = new HotKeys();
    for (let read = 0; read < 100_000; read++) keys.read("before");
    for (let read = 0; read < 5_000_000; read++) keys.read("now");

    expect(keys.top().map(([key]) => key)).toEqual(["now"]);
  });

  test("write escapes quotes and line breaks in keys", () => {
    const keys = new HotKeys();
    const writer = new MetricWriter();
    for (let read = 0; read < 64; read++) keys.read('a"b\n');

    keys.write(writer);

    expect(writer.toString()).toContain('ringhold_hot_key_share{key="a\\"b\\n"} 1\n');
  });
});
