// Compares the fast one-pass codec with the general path (validation, then msgpackr), which release 0.2.0
// uses for every value. Both must produce the same bytes, values and errors.

import { inspect } from "node:util";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { CacheError } from "../../../../src/base/errors.ts";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { FastMsgpackDecoder, NOT_PLAIN } from "../../../../src/client/values/fast-msgpack-decoder.ts";
import { FastMsgpackEncoder } from "../../../../src/client/values/fast-msgpack-encoder.ts";
import { packGeneral, unpackGeneral } from "../../../../src/client/values/full-msgpack-codec.ts";
import { VALUE_CONTAINERS_MAX } from "../../../../src/client/values/validate-value.ts";
import { decodeValue, encodeValue } from "../../../../src/client/values/value-codec.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";
import { mutate } from "../../../support/fuzz/mutate.ts";
import { mixedValue, nested, plainValue, UNUSUAL, wide } from "./arbitraries.ts";

const writer = new FastMsgpackEncoder();
const reader = new FastMsgpackDecoder();

const hexOf = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString("hex");
const encoded = (value: unknown) => encodeValue(value, Number.POSITIVE_INFINITY).bytes;

/** Formats a value for comparison, including prototypes, property order, -0 and invalid dates. */
const shown = (value: unknown) =>
  inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null, compact: true });

function outcomeOf(encode: () => Uint8Array): unknown {
  try {
    return hexOf(encode());
  } catch (error) {
    const { code, message, details, applied } = error as CacheError;
    return { code, message, details, applied };
  }
}

function expectAsGeneral(value: unknown): void {
  expect(outcomeOf(() => encoded(value))).toEqual(outcomeOf(() => packGeneral(value)));
}

function expectInOnePass(value: unknown): void {
  const bytes = packGeneral(value);

  expect(hexOf(writer.write(value, false))).toBe(hexOf(bytes));
  expect(shown(reader.read(bytes))).toBe(shown(unpackGeneral(bytes)));
}

describe("FastMsgpackEncoder and FastMsgpackDecoder", () => {
  test("convert plain data themselves, exactly as the general path does", () => {
    fc.assert(fc.property(plainValue, expectInOnePass), { numRuns: 300 });
  });

  test.each([15, 16, 0xffff, 0x1_0000])(
    "agree with the general path at a length of %i",
    { skip: IS_QUICK_TIER },
    (length) => {
      // Skip one large object, which is slow to build. The array covers the same choice of header.
      const object = wide(length === 0xffff ? 0 : length);
      const value = ["x".repeat(length), "ü".repeat(length / 2), new Array(length).fill(1), object];
      const bytes = packGeneral(value);

      expect(Buffer.compare(writer.write(value, false)!, bytes)).toBe(0);
      expect(JSON.stringify(reader.read(bytes))).toBe(JSON.stringify(value));
    },
  );

  test("agree with the general path wherever the end of a buffer or a window falls", () => {
    const tail = [new Date(-1), 0.5, "€".repeat(11), { name: "text" }, 1n, undefined];
    for (let filler = 0; filler < 100; filler++) {
      const value = ["a", new Array(4_050 + filler).fill(0), "b".repeat(20), new Array(4_030).fill(0), tail];
      const bytes = packGeneral(value);

      expect(hexOf(new FastMsgpackEncoder().write(value, false))).toBe(hexOf(bytes));
      expect(hexOf(packGeneral(reader.read(bytes)))).toBe(hexOf(bytes));
    }
  });

  test("take as many objects as a value may have, and no more", { skip: IS_QUICK_TIER }, () => {
    const most = new Array(VALUE_CONTAINERS_MAX - 1).fill([]);

    expect(reader.read(writer.write(most, false)!)).toHaveLength(most.length);
    expect(writer.write([most], false)).toBeUndefined();
    expect(reader.read(Buffer.concat([Uint8Array.of(0x91), writer.write(most, false)!]))).toBe(NOT_PLAIN);
  });
});

describe("encodeValue", () => {
  test("gives the bytes or the error of the general path for any value", () => {
    for (const value of UNUSUAL) expectAsGeneral({ first: 1, value });
    fc.assert(fc.property(mixedValue, expectAsGeneral), { numRuns: 300 });
  });

  test.each([127, 128, 129])("gives the result of the general path at a depth of %i", (depth) => {
    expectAsGeneral(nested(depth, (inner) => [inner]));
    expectAsGeneral(nested(depth, (inner) => ({ inner })));
  });

  test("stops copying a large circular value, and reports the cycle", () => {
    const value: Record<string, unknown> = { text: "x".repeat(2 ** 22) };
    let reads = 0;
    Object.defineProperty(value, "self", { enumerable: true, get: () => ++reads && value });

    expect(() => encoded(value)).toThrow("value.self is a reference back");
    expect(reads).toBeLessThan(10);
  });

  test("leaves out a property that was added to Object.prototype", () => {
    const expected = hexOf(encoded({ a: {} }));
    Object.defineProperty(Object.prototype, "added", { value: 1, enumerable: true, configurable: true });
    const outcome = outcomeOf(() => encoded({ a: {} }));
    Reflect.deleteProperty(Object.prototype, "added");

    expect(outcome).toBe(expected);
  });

  test("writes valid bytes when a getter deletes a later property", () => {
    const value: Record<string, unknown> = {
      get first() {
        return delete value.second;
      },
      second: 2,
    };

    expect(decodeValue(0, encoded(value))).toEqual({ first: true });
  });

  test("lets a getter encode another value", () => {
    const value = {
      before: "text",
      get inner() {
        return decodeValue(0, encoded({ other: [1, 2] }));
      },
    };

    expect(decodeValue(0, encoded(value))).toEqual({ before: "text", inner: { other: [1, 2] } });
  });

  test.each([1, 5_000])("returns bytes that the next call leaves alone, for %i items", (length) => {
    const first = encoded(new Array(length).fill(1));
    encoded(new Array(length).fill(2));

    expect(decodeValue(0, first)).toEqual(new Array(length).fill(1));
  });
});

describe("FastMsgpackDecoder", () => {
  test("reads valid and invalid UTF-8 as the general path does", () => {
    const edges = [0x41, 0x7f, 0x80, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xdf, 0xe0, 0xed, 0xef, 0xf0];
    const texts = edges.flatMap((a) => edges.flatMap((b) => [[a, b], ...edges.map((c) => [a, b, c])]));
    // The empty map after each text looks like a continuation byte.
    const samples = texts.map((text) => Uint8Array.of(0x92, 0xa0 + text.length, ...text, 0x80));

    expect(samples.map((bytes) => reader.read(bytes))).toEqual(samples.map(unpackGeneral));
  });

  test("accepts damaged bytes only if the general path returns the same value", () => {
    const prng = new Prng(Number(process.env.SEED ?? 1));
    const samples = fc.sample(plainValue, 200).map((value) => new Uint8Array(packGeneral(value)));
    let accepted = 0;

    for (let left = 4_000; left > 0; left--) {
      const bytes = mutate(prng.pick(samples)!, prng.pick(samples)!, prng);
      const value = reader.read(bytes);
      if (value === NOT_PLAIN) continue;
      accepted++;
      expect(shown(value), hexOf(bytes)).toBe(shown(unpackGeneral(bytes)));
    }

    expect(accepted).toBeGreaterThan(400);
  });
});
