import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { count, POSITIVE, SIZE, seconds } from "../../../src/benchmarks/flags.ts";

test("the parsers of benchmark flags return the same value with and without a unit", () => {
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 999 }), (n) => {
      for (const text of [`${n}000`, `${n}k`, `${n} K`, `${n}_000`, `${n},000`, `${n}e3`])
        expect(count().parse(text)).toBe(n * 1_000);
      for (const text of [`${n * 1024}`, `${n}kb`, `${n} KiB`]) expect(SIZE.parse(text)).toBe(n * 1024);
      for (const text of [`${n * 60}`, `${n * 60}s`, `${n}m`]) expect(seconds().parse(text)).toBe(n * 60_000);
    }),
  );
});

test.each(["", "0", "-1", "3x", "k", "Infinity", "4,8", "5,10,50", "1000,2000", "1,5k", "0,500", "5,"])(
  "the parsers of benchmark flags refuse %j and say what they expect",
  (text) => {
    for (const { parse } of [POSITIVE, count(), SIZE, seconds()])
      expect(() => parse(text)).toThrow(/^It must be/);
  },
);

test("count says how it reads a count that may be a list, and only then", () => {
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());

  const counts = ["64,128", "1,000,000", "64128"].map((text) => count().parse(text));

  expect(counts).toEqual([64_128, 1_000_000, 64_128]);
  expect(write.mock.calls).toEqual([["note: 64,128 is read as the one number 64128, not as a list\n"]]);
});

test.each(["10,100", "65"])("count refuses %s above its maximum", (text) => {
  expect(() => count(64).parse(text)).toThrow("from 1 to 64");
});
