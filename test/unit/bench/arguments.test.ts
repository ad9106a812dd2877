import fc from "fast-check";
import { expect, test } from "vitest";
import { parsePositiveInteger, parseSecondsAsMs, parseSize } from "../../../src/benchmarks/arguments.ts";

test("the parsers of benchmark flags return the same value with and without a unit", () => {
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 999 }), (n) => {
      for (const text of [`${n}000`, `${n}k`, `${n} K`, `${n}_000`, `${n},000`, `${n}e3`])
        expect(parsePositiveInteger("keys", text)).toBe(n * 1_000);
      for (const text of [`${n * 1024}`, `${n}kb`, `${n} KiB`])
        expect(parseSize("value-bytes", text)).toBe(n * 1024);
      for (const text of [`${n * 60}`, `${n * 60}s`, `${n}m`])
        expect(parseSecondsAsMs("seconds", text)).toBe(n * 60_000);
    }),
  );
});

test.each(["", "0", "-1", "3x", "k", "Infinity"])(
  "the parsers of benchmark flags refuse %j by the flag's name",
  (text) => {
    for (const parse of [parsePositiveInteger, parseSize, parseSecondsAsMs])
      expect(() => parse("flag", text)).toThrow(/^--flag must be/);
  },
);
