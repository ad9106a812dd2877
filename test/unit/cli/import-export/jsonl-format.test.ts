// Tests the JSON Lines format of exported entries: round trips and invalid lines.

import fc from "fast-check";
import { expect, test } from "vitest";
import { lineOf, parseLine } from "../../../../src/cli/import-export/jsonl-format.ts";

test("an entry comes back as what it was, whatever its value is", () => {
  const value = fc.oneof(
    fc.jsonValue(),
    fc.uint8Array(),
    fc.bigInt(),
    fc.constantFrom(
      new Map([[1, new Date(5)]]),
      Number.NaN,
      new Set(["a"]),
      { at: new Date(0) },
      [-0],
      [2 ** 53],
    ),
  );
  const expiresAt = fc.option(fc.integer({ min: 0, max: 4e12 }), { nil: undefined });
  const tags = fc.option(fc.array(fc.string()), { nil: undefined });

  fc.assert(
    fc.property(fc.record({ key: fc.string({ minLength: 1 }), value, expiresAt, tags }), (entry) => {
      const line = lineOf(entry);

      expect(line).not.toContain("\n");
      expect(parseLine(line)).toEqual(entry);
    }),
  );
});

test("a line can be written by hand", () => {
  expect(
    parseLine('{ "key": "id", "value": 9007199254740993, "expiresAt": "2027-01-01T00:00:00Z" }'),
  ).toEqual({
    key: "id",
    value: 9007199254740993n,
    expiresAt: Date.UTC(2027, 0, 1),
    tags: undefined,
  });
});

test.each([
  ["nonsense", "not valid JSON"],
  ["[", "convert the file to one object per line"],
  ["[1]", "a JSON array, not an object"],
  ['{"value":1}', '"key" must be a non-empty string'],
  ['{"key":"a"}', 'must have exactly one of "value"'],
  ['{"key":"a","value":1,"bytes":""}', 'must have exactly one of "value"'],
  ['{"key":"a","bytes":"?"}', '"bytes" is not valid base64'],
  ['{"key":"a","packed":"AAAA"}', '"packed" is damaged'],
  ['{"key":"a","value":1,"expiresAt":"soon"}', '"expiresAt" is neither'],
  ['{"key":"a","bytes":"AAAAA"}', '"bytes" is not valid base64'],
  ['{"key":"a","packed":"CQ==","packedFormat":2}', '"packed" is damaged'],
  ['{"key":"a","packed":"AAAA","packedFormat":3}', '"packedFormat" 3 is unknown'],
  ['{"key":"a","value":1e400}', "a number that is too large"],
  ['{"key":"a","value":1,"tags":"b"}', '"tags" must be an array of strings'],
])("%s is refused with the reason", (line, reason) => {
  expect(() => parseLine(line)).toThrow(reason);
});

test("errors keep their properties, wherever they stand", () => {
  const error = Object.assign(new TypeError("gone"), { code: "E_GONE", status: 410 });

  const { value } = parseLine(lineOf({ key: "a", value: new Map([["failure", error]]) }));

  const copy = (value as Map<string, unknown>).get("failure");
  expect(copy).toBeInstanceOf(TypeError);
  expect(copy).toMatchObject({ message: "gone", code: "E_GONE", status: 410 });
});

test("a line of packedFormat 2 stays readable", () => {
  expect(
    parseLine(
      '{"key":"a","packed":"ANRlAJalRXJyb3KkZ29uZdQAAKVFcnJvcoGkY29kZaZFX0dPTkXUAAA=","packedFormat":2}',
    ).value,
  ).toMatchObject({ message: "gone", code: "E_GONE" });
});

test("other values are packed as earlier releases read them", () => {
  expect(Object.keys(JSON.parse(lineOf({ key: "a", value: new Set([1n]) })))).toEqual(["key", "packed"]);
});

test("bytes and text of 8 MiB come back", () => {
  const bytes = Buffer.alloc(8 * 1024 * 1024, "any");
  const text = '"\\'.repeat(4 * 1024 * 1024);

  const [sameBytes, sameText] = [bytes, text].map((value) => parseLine(lineOf({ key: "a", value })).value);

  expect(bytes.equals(sameBytes as Uint8Array)).toBe(true);
  expect(sameText === text).toBe(true);
});

test("a line holds nothing that another reader takes for a line end", () => {
  expect(lineOf({ key: "\u2028", value: "\u2029\u0085" })).toBe('{"key":"\\u2028","value":"\\u2029\\u0085"}');
});
