// Values that a client with the option `records` stores: round trips, the frozen format, and hostile bytes.

import { inspect } from "node:util";
import fc from "fast-check";
import { Unpackr } from "msgpackr";
import { afterEach, describe, expect, test, vi } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { unpackGeneral } from "../../../../src/client/values/full-msgpack-codec.ts";
import { hasRecords } from "../../../../src/client/values/msgpack-record-format.ts";
import { decodeValue, encodeValue } from "../../../../src/client/values/value-codec.ts";
import { findSurrogate } from "../../../../src/client/values/wtf8.ts";
import { mutate } from "../../../support/fuzz/mutate.ts";
import { mixedValue, nested, plainValue, wide } from "./arbitraries.ts";

const LIMIT = 8 * 1024 * 1024;
const MARKER = "d45201";
const ROWS = Array.from({ length: 300 }, (_, id) => ({ id, title: `Row ${id}`, seller: { rating: 4 } }));

const withRecords = (value: unknown) => encodeValue(value, LIMIT, true).bytes;
const withoutRecords = (value: unknown) => encodeValue(value, LIMIT).bytes;
const bytesOf = (hex: string) => Buffer.from(hex.replaceAll(" ", ""), "hex");
const hexOf = (bytes: Uint8Array | string) => Buffer.from(bytes).toString("hex");

/** Round-trips a value, and returns the result re-encoded without `records`, or the encoder's error. */
function outcomeOf(encode: (value: unknown) => Uint8Array, value: unknown): string {
  let bytes: Uint8Array;
  try {
    bytes = encode(value);
  } catch (error) {
    return String(error);
  }
  return hexOf(withoutRecords(decodeValue(0, bytes)));
}

function expectSameValue(value: unknown): void {
  expect(outcomeOf(withRecords, value)).toBe(outcomeOf(withoutRecords, value));
}

afterEach(() => {
  vi.unstubAllGlobals();
});

describe("encodeValue with records", () => {
  test("writes the documented format", () => {
    const bytes = withRecords([{ a: 1 }, { a: 64 }, { b: { a: {} } }]);

    expect(hexOf(bytes)).toBe(hexOf(bytesOf(`${MARKER} 93 d47240 91a161 01 40 cc40 d47241 91a162 40 80`)));
  });

  test("stores the same values, and rejects the same ones, as without records", () => {
    fc.assert(fc.property(fc.oneof(plainValue, mixedValue), expectSameValue), { numRuns: 300 });
  });

  test.each([
    ["more structures than there are IDs", Array.from({ length: 140 }, (_, at) => ({ [`p${at % 70}`]: at }))],
    ["many properties", [wide(16), wide(16), wide(0x1_0000)]],
    ["names at the limit of their length", [{ ["x".repeat(64)]: 1 }, { ["x".repeat(65)]: 1 }]],
    ["the greatest depth", nested(128, (inner) => ({ inner }))],
  ])("keeps a value with %s", (_, value) => {
    const bytes = withRecords(value);

    expect(hasRecords(bytes)).toBe(true);
    expect(JSON.stringify(decodeValue(0, bytes))).toBe(JSON.stringify(value));
  });

  test("halves the size of rows, also of class instances and results of toJSON", () => {
    class Entity {}
    const bytes = withRecords(ROWS);

    expect(bytes.length).toBeLessThan(withoutRecords(ROWS).length / 2);
    expect(withRecords(ROWS.map((row) => Object.assign(new Entity(), row)))).toEqual(bytes);
    expect(withRecords(ROWS.map((row) => ({ toJSON: () => row })))).toEqual(bytes);
  });

  test.each([[null], [[1, 100, "a", {}]], [{ map: new Map([[1, { a: 100 }]]) }]])(
    "leaves %o readable by a decoder that knows no records",
    (value) => {
      expect(unpackGeneral(withRecords(value))).toEqual(value);
    },
  );

  test("makes a decoder that knows no records fail, and never return another value", () => {
    expect(() => unpackGeneral(withRecords(ROWS))).toThrow("cannot be decoded: an unknown extension");
    fc.assert(
      fc.property(plainValue, (value) => {
        const bytes = withRecords(value);
        if (hasRecords(bytes)) expect(() => unpackGeneral(bytes)).toThrow("an unknown extension");
        else expect(unpackGeneral(bytes)).toEqual(unpackGeneral(withoutRecords(value)));
      }),
    );
  });

  test("writes records that msgpackr reads, as the dashboard needs", () => {
    const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });

    expect(unpackr.unpack(withRecords(ROWS).subarray(MARKER.length / 2))).toEqual(ROWS);
  });
});

describe("decodeValue on hostile records", () => {
  const definitions = (count: number) =>
    Array.from({ length: count }, (_, index) => `d472${(0x40 + index).toString(16)} 91a161 01`).join("");

  test.each([
    ["nothing after the marker", ""],
    ["a second marker", `${MARKER} 01`],
    ["an ID without a definition", "92 d47240 91a161 01 41"],
    ["a definition out of order", "d47241 91a161 01"],
    ["a second definition of an ID", "92 d47240 91a161 01 d47240 91a162 01"],
    ["65 structures", `dc0041 ${definitions(65)}`],
    ["a structure without names", "d47240 90"],
    ["names that are no array", "d47240 a161 01"],
    ["a name that is no string", "d47240 9101 01"],
    ["the name __proto__", `d47240 91a9${hexOf("__proto__")} 80`],
    ["the name __proto__ with a long header", `d47240 91d909${hexOf("__proto__")} 80`],
    ["the name __proto__ in a map", `81a9${hexOf("__proto__")} 80`],
    ["a name of 65 characters", `d47240 91d941${"61".repeat(65)} 01`],
    ["four billion names", "d47240 ddffffffff a161"],
    ["four billion items", "ddffffffff 01"],
    ["four billion properties", "dfffffffff a161 01"],
    ["a missing value", "d47240 92a161a162 01"],
    ["bytes after the end", "d47240 91a161 01 01"],
    ["records 129 deep", `d47240 91a161 ${"40".repeat(128)} 01`],
    ["a pointer", "d47240 91a161 d67000000001"],
  ])("refuses %s", (_, hex) => {
    expect(() => decodeValue(0, bytesOf(MARKER + hex))).toThrowError(
      expect.objectContaining({ code: "ERR_PROTOCOL", message: expect.stringContaining("records") }),
    );
  });

  test("refuses another version of the format", () => {
    expect(() => decodeValue(0, bytesOf("d45202 d47240 91a161 01"))).toThrow("an unknown extension");
  });

  test("allocates no more array items than there are bytes", () => {
    const bytes = bytesOf(MARKER + "dc2000".repeat(100) + "01".repeat(0x2000));
    let items = 0;
    const construct = (_: unknown, [count]: number[]): unknown[] => {
      items += count!;
      return [];
    };
    vi.stubGlobal("Array", new Proxy(Array, { construct }));

    expect(() => decodeValue(0, bytes)).toThrow("malformed");
    expect(items).toBe(0x2000);
  });

  test("compiles no code from names that are not identifiers", () => {
    const rows = new Array(200).fill({ "a:r()});throw 1;({b": 1, '"]': 2, constructor: { prototype: 3 } });
    const bytes = withRecords(rows);
    const compile = vi.fn();
    vi.stubGlobal("Function", compile);

    const value = decodeValue(0, bytes);
    vi.unstubAllGlobals();

    expect(value).toEqual(rows);
    expect(compile).not.toHaveBeenCalled();
  });

  test("throws ERR_PROTOCOL for damaged bytes, or returns what msgpackr makes of them", () => {
    const prng = new Prng(Number(process.env.SEED ?? 1));
    const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });
    const shown = (value: unknown) => inspect(value, { depth: null, compact: true });
    const samples = fc.sample(plainValue, 200).map((value) => withRecords([{ id: 1 }, value]).slice(3));
    const inherited = Object.getOwnPropertyNames(Object.prototype);
    let accepted = 0;

    for (let left = 4_000; left > 0; left--) {
      const body = mutate(prng.pick(samples)!, prng.pick(samples)!, prng);
      let value: unknown;
      try {
        value = decodeValue(0, Buffer.concat([bytesOf(MARKER), body]));
      } catch (error) {
        expect((error as { code?: string }).code).toBe("ERR_PROTOCOL");
        continue;
      }
      // msgpackr reads half a surrogate pair as U+FFFD.
      if (findSurrogate(body, 0) >= 0) continue;
      accepted++;
      expect(shown(value), hexOf(body)).toBe(shown(unpackr.unpack(body)));
    }

    expect(accepted).toBeGreaterThan(400);
    expect(Object.getOwnPropertyNames(Object.prototype)).toEqual(inherited);
  });
});

test("encodeValue does not run `for in` on a record with integer names, which would slow it for all rows", () => {
  const ownKeys = vi.fn(Reflect.ownKeys);
  const counts = new Proxy({ 1: "a", 2: "b" }, { ownKeys });

  const bytes = withRecords([counts, counts]);

  expect(ownKeys).toHaveBeenCalledTimes(2);
  expect(hexOf(bytes)).toBe(hexOf(bytesOf(`${MARKER} 92 d47240 92 a131 a132 a161 a162 40 a161 a162`)));
});
