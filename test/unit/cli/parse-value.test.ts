// Tests how the CLI parses numbers and JSON from the command line into values.

import fc from "fast-check";
import { afterEach, describe, expect, test, vi } from "vitest";
import { parseJson, parseNumber } from "../../../src/cli/parse-value.ts";

afterEach(() => {
  vi.restoreAllMocks();
});

describe("parseNumber", () => {
  test.each<[string, number | bigint]>([
    ["42", 42],
    ["-0.5", -0.5],
    ["1e21", 1e21],
    ["9007199254740991", 9007199254740991],
    ["12345678901234567890", 12345678901234567890n],
    [" +9007199254740993\r\n", 9007199254740993n],
    ["-9007199254740993", -9007199254740993n],
  ])("takes %j whole", (text, value) => {
    const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);

    expect(parseNumber(text)).toBe(value);
    expect(stderr).not.toHaveBeenCalled();
  });

  test("prints a note when it rounds a fraction with too many digits", () => {
    const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);

    expect(parseNumber("1234567890123456.78")).toBe(1234567890123456.8);
    expect(stderr.mock.calls.join()).toContain("VALUE was rounded to 1234567890123456.8");
  });

  test("refuses what is no number", () => {
    expect(() => parseNumber("12 apples")).toThrow('VALUE is not a number: "12 apples"');
  });
});

describe("parseJson", () => {
  test("parses large integers as bigint at any depth, and leaves numeric strings unchanged", () => {
    const text =
      '{ "id": 12345678901234567890, "ids": [-9007199254740993, 1.5], "text": "12345678901234567890 \\" 1" }';

    expect(parseJson(text)).toEqual({
      id: 12345678901234567890n,
      ids: [-9007199254740993n, 1.5],
      text: '12345678901234567890 " 1',
    });
  });

  test("gives what JSON.parse gives where no integer is large", () => {
    fc.assert(
      fc.property(fc.json(), (text) => {
        const isSmall = !/\d{16}/.test(text);
        if (isSmall) expect(parseJson(text)).toEqual(JSON.parse(text));
      }),
      { seed: 1 },
    );
  });

  test.each(["{", "012345678901234567890", "-", '{"a":12345678901234567890,}'])("refuses %j", (text) => {
    expect(() => parseJson(text)).toThrow("VALUE is not valid JSON");
  });
});
