import { runInNewContext } from "node:vm";
import fc from "fast-check";
import { Packr } from "msgpackr";
import { describe, expect, test } from "vitest";
import { decodeValue, encodeValue } from "../../../../src/client/values/value-codec.ts";
import type { ValueFormat } from "../../../../src/core/messages/values.ts";
import { budget, IS_QUICK_TIER } from "../../../support/budget.ts";

const LIMIT = 8 * 1024 * 1024;

function roundTrip(value: unknown): unknown {
  const { format, bytes } = encodeValue(value, LIMIT);
  // Decode from a view into a larger buffer, because that is how values arrive from the network.
  const frame = new Uint8Array(bytes.length + 7);
  frame.set(bytes, 3);
  return decodeValue(format, Buffer.from(frame.buffer, 3, bytes.length));
}

class Point {
  readonly x: number;
  constructor(x: number) {
    this.x = x;
  }
  double(): number {
    return 2 * this.x;
  }
}

describe("encodeValue and decodeValue", () => {
  test.each([1_025, 349_525, 349_526])(
    "keep a text of %i characters when another is encoded next",
    (length) => {
      const text = "€".repeat(length);

      const { format, bytes } = encodeValue(text, LIMIT);
      encodeValue("x".repeat(length), LIMIT);

      expect(decodeValue(format, bytes) === text).toBe(true);
    },
  );

  test.each([
    ["a text", "grüße 🎉", 1],
    ["an empty text", "", 1],
    ["a text with a byte order mark", "\ufeffx", 1],
    ["bytes", Buffer.of(0, 1, 255), 2],
    ["no bytes", Buffer.alloc(0), 2],
    ["an integer", 42, 3],
    ["a fraction", -0.1, 3],
    ["the largest number", Number.MAX_VALUE, 3],
    ["the smallest number", Number.MIN_VALUE, 3],
    ["negative zero", -0, 0],
    ["not a number", Number.NaN, 0],
    ["infinity", Number.NEGATIVE_INFINITY, 0],
    ["null", null, 0],
    ["a boolean", false, 0],
    ["a big integer", -(2n ** 63n), 0],
    ["a larger big integer", 2n ** 200n, 0],
    ["a date", new Date("1969-07-20T20:17:40.123Z"), 0],
    ["a date out of range", new Date(Number.NaN), 0],
    ["an object", { name: "Ada", tags: ["a", { b: [null] }], empty: {} }, 0],
    ["an object with undefined in it", { a: undefined, b: [undefined] }, 0],
    ["an object with the names of built-in methods", { constructor: 1, hasOwnProperty: 2, valueOf: 3 }, 0],
    [
      "a Map",
      new Map<unknown, unknown>([
        ["k", new Map([[1, { deep: -0 }]])],
        [{ a: 1 }, new Set([1, "x"])],
      ]),
      0,
    ],
    ["a Set", new Set(["a", new Map([["b", 1]])]), 0],
    [
      "typed arrays",
      { f: new Float64Array([1.5, -0]), b: new BigInt64Array([1n]), u: new Uint8Array([7]) },
      0,
    ],
    ["a regular expression", /a+b/gi, 0],
    ["a text that was cut within an emoji", "Well done 🎉".slice(0, -1), 0],
    ["long cut texts and names", { "\udc00": [`${"é🎉".repeat(99)}\ud83d`, "\ufeff\udf89\ud83d"] }, 0],
    ["cut texts beside a Map", [new Map([["\ud83d", `${"x".repeat(300)}\ud83d`]]), { "a\udc00": 1 }], 0],
    ["bytes that look like a cut text", [Uint8Array.of(0xed, 0xa0, 0x80), "한"], 0],
    ["long texts with a byte order mark", [`\ufeff${"x".repeat(100)}`, { t: "\ufeff" }], 0],
  ])("encodeValue keeps %s", (_, value, format) => {
    expect(encodeValue(value, LIMIT).format).toBe(format);
    expect(roundTrip(value)).toStrictEqual(value);
  });

  test("decodeValue returns whatever encodeValue was given", () => {
    const anything = fc.anything({
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
      maxDepth: 5,
      key: fc.string({ unit: "grapheme" }).filter((key) => key !== "__proto__"),
      values: [
        fc.string({ unit: "binary" }),
        fc.string({
          unit: fc.constantFrom("a", "\ud83d", "\udf89", "\ufffd", "\ufeff", "한"),
          maxLength: 80,
        }),
        fc.double(),
        fc.integer(),
        fc.bigInt(),
        fc.boolean(),
        fc.date(),
        fc.constantFrom(null, -0, "\ufeff"),
      ],
    });
    fc.assert(
      fc.property(
        anything.filter((value) => value !== undefined),
        (value) => {
          expect(roundTrip(value)).toStrictEqual(value instanceof Uint8Array ? Buffer.from(value) : value);
        },
      ),
      { numRuns: budget(500) },
    );
  });

  test("decodeValue returns a Buffer with memory of its own, also inside other values", () => {
    const buffer = Buffer.from("abc");
    const encoded = encodeValue(buffer, LIMIT);
    buffer.fill(0);

    const value = decodeValue(encoded.format, encoded.bytes);
    encoded.bytes.fill(0);

    expect(value).toStrictEqual(Buffer.from("abc"));
    expect((value as Buffer).buffer.byteLength).toBe(3);
    for (const beside of [1, new Map([[1, Buffer.of(1)]])]) {
      const nested = { buffer: Buffer.from("abc"), array: Uint8Array.of(1), beside };
      expect(roundTrip(nested)).toStrictEqual(nested);
      expect((roundTrip(nested) as typeof nested).buffer.buffer.byteLength).toBe(3);
    }
  });

  test("encodeValue stores an instance without fields, getters or methods as an empty object", () => {
    class Filter {}

    expect(roundTrip([new Filter(), runInNewContext("({})")])).toStrictEqual([{}, {}]);
  });

  test("encodeValue copies bytes, so that the caller may change its own at once", () => {
    const mine = new Uint8Array([1, 2, 3]);
    const { bytes } = encodeValue(mine, LIMIT);
    mine.fill(9);

    expect(bytes).toEqual(new Uint8Array([1, 2, 3]));
  });

  test("encodeValue makes plain objects of others, and honours toJSON", () => {
    const url = { toJSON: () => ({ href: "x", map: new Map([[1, 2]]) }) };

    expect(roundTrip(new Point(3))).toStrictEqual({ x: 3 });
    expect(roundTrip({ url })).toStrictEqual({ url: { href: "x", map: new Map([[1, 2]]) } });
    expect(roundTrip(Object.assign(Object.create(null), { a: 1 }))).toStrictEqual({ a: 1 });
    expect(roundTrip([Object.create(null), new (class Filter {})()])).toStrictEqual([{}, {}]);
    expect(roundTrip(new (class Rows extends Array<number> {})(1, 2, 3))).toStrictEqual([1, 2, 3]);
  });

  test.each([
    ["a date", "new Date(5)", new Date(5)],
    ["a Map", "new Map([['k', new Date(5)]])", new Map([["k", new Date(5)]])],
    ["a Set", "new Set([1])", new Set([1])],
    ["a regular expression", "/a+b/gi", /a+b/gi],
    ["bytes", "Uint8Array.of(1, 2)", Uint8Array.of(1, 2)],
    ["a typed array", "Float64Array.of(0.5)", Float64Array.of(0.5)],
    ["a part of a typed array", "Int16Array.of(1, 2, 3).subarray(1)", Int16Array.of(2, 3)],
    ["a DataView", "new DataView(new ArrayBuffer(2))", new DataView(new ArrayBuffer(2))],
    ["an ArrayBuffer", "Uint8Array.of(1, 2).buffer", Uint8Array.of(1, 2).buffer],
    ["an error", "new TypeError('no', { cause: 1 })", new TypeError("no", { cause: 1 })],
    ["an object", "({ a: [1, null] })", { a: [1, null] }],
  ])("encodeValue keeps %s of another realm", (_, code, expected) => {
    const foreign: unknown = runInNewContext(code);

    expect(roundTrip(foreign)).toStrictEqual(
      expected instanceof Uint8Array ? Buffer.from(expected) : expected,
    );
    expect(roundTrip({ inside: [foreign] })).toStrictEqual({ inside: [expected] });
  });

  test.each([
    ["a promise", "Promise.resolve(1)", "is a promise (is an await missing?)"],
    ["a boxed number", "Object(3)", "is a Number object"],
    ["a WeakMap", "new WeakMap()", "is a WeakMap"],
    ["a function", "() => 1", "is a function"],
  ])("encodeValue refuses %s of another realm", (_, code, problem) => {
    expect(() => encodeValue([runInNewContext(code)], LIMIT)).toThrowError(
      expect.objectContaining({
        code: "ERR_INVALID_ARGUMENT",
        message: expect.stringContaining(`value[0] ${problem}`),
      }),
    );
  });

  test("encodeValue keeps an error's class, name, message, cause and properties", () => {
    class HttpError extends RangeError {
      override readonly name = "HttpError";
      readonly status = 404;
      readonly headers = new Map([["age", "1"]]);
    }
    const aborted = new DOMException("gone", "AbortError");

    const error = roundTrip(new HttpError("too far", { cause: { limit: 3 } })) as HttpError;

    expect(error).toBeInstanceOf(RangeError);
    expect(error).toMatchObject({ name: "HttpError", message: "too far", cause: { limit: 3 } });
    expect(Object.entries(error)).toEqual(Object.entries(new HttpError()));
    expect(roundTrip(new Error("a"))).toStrictEqual(new Error("a"));
    expect(roundTrip({ aborted })).toMatchObject({ aborted: { name: "AbortError", message: "gone" } });
    expect(Object.keys(roundTrip(aborted) as Error)).toEqual([]);
  });

  test("encodeValue keeps the errors of an AggregateError, as Promise.any throws it", async () => {
    const lost = Object.assign(new Error("lost"), { code: "ECONNRESET" });
    const failure: unknown = await Promise.any([Promise.reject(lost), Promise.reject(2)]).catch(
      (error) => error,
    );

    const error = roundTrip(failure) as AggregateError;

    expect(error).toBeInstanceOf(AggregateError);
    expect(error).toMatchObject({
      message: "All promises were rejected",
      errors: [{ code: "ECONNRESET" }, 2],
    });
  });

  test("encodeValue leaves out what cannot be stored of an error's own properties, and nothing else", () => {
    const error = Object.assign(new Error("a") as Error & Record<string, unknown>, {
      code: "X",
      retry: () => 1,
    });
    error.request = { url: "/", socket: { on: () => 1 } };
    error.self = [error];
    error.clone = { toJSON: () => encodeValue(undefined, 0) };
    error.status = 500;
    class Own extends Error {
      on = () => 1;
    }

    const back = roundTrip([error, new Own("b"), { status: 1 }]);

    expect(back).toStrictEqual([
      Object.assign(new Error("a"), { code: "X", status: 500 }),
      new Error("b"),
      { status: 1 },
    ]);
    expect(() => encodeValue(new Error("a", { cause: () => 1 }), LIMIT)).toThrow("value.cause is a function");
  });

  test("decodeValue takes back errors nested as deep as encodeValue lets them be", () => {
    let error = new Error("0");
    for (let depth = 1; depth < 128; depth++) error = Object.assign(new Error(`${depth}`), { inner: error });

    expect(roundTrip(error)).toStrictEqual(error);
  });

  test("encodeValue stores an error's name, message and cause first", () => {
    const plain = encodeValue([new Error("a")], LIMIT).bytes;
    const more = encodeValue([Object.assign(new Error("a"), { code: "X" })], LIMIT).bytes;

    // The bytes are a one-element array, the msgpack extension "e" with its filler byte, and an inner array.
    // `parts` is the start of the inner array: "Error", "a" and undefined.
    const parts = "a54572726f72a161d40000";
    expect(Buffer.from(plain).toString("hex")).toBe(`91d4650093${parts}`);
    expect(Buffer.from(more).toString("hex")).toMatch(new RegExp(`^91d4650096${parts}`));
  });

  test("encodeValue takes a value that is used twice within another", () => {
    const shared = { a: 1 };

    expect(roundTrip([shared, shared])).toStrictEqual([shared, shared]);
  });
});

describe("encodeValue refusing", () => {
  const cycle: Record<string, unknown> = { list: [] };
  (cycle.list as unknown[]).push({ back: cycle });
  let deep: unknown = 1;
  for (let depth = 0; depth < 200; depth++) deep = [deep];

  test.each([
    ["undefined", undefined, "must not be undefined"],
    ["a function", () => 1, "value is a function"],
    ["a symbol", Symbol("x"), "value is a symbol"],
    ["a class", Point, "value is a function"],
    ["a function inside", { user: { save() {} } }, "value.user.save is a function"],
    ["a function in an array", [1, { "a b": [() => 1] }], 'value[1]["a b"][0] is a function'],
    ["a function in a Map", new Map([["k", { f: () => 1 }]]), 'value.get("k").f is a function'],
    ["a symbol in a Set", new Set([Symbol("x")]), "value.<element> is a symbol"],
    ["an object with its own methods", { name: "x", go: () => 1 }, "value.go is a function"],
    ["a cycle", cycle, "value.list[0].back is a reference back"],
    ["a promise", { user: Promise.resolve(1) }, "value.user is a promise (is an await missing?)"],
    ["a WeakMap", new WeakMap(), "value is a WeakMap"],
    ["a boxed number", { n: Object(3) }, "value.n is a Number object (store the number itself)"],
    ["a boxed text", Object("ab"), "value is a String object"],
    ["a boxed boolean", [Object(false)], "value[0] is a Boolean object"],
    ["URLSearchParams", { q: new URLSearchParams("a=1") }, "value.q is a URLSearchParams, which would come"],
    ["a Blob", new Blob(["a"]), "value is a Blob, which would come back empty"],
    [
      "an instance whose state is all private",
      new (class {
        #cents = 1;
        get cents(): number {
          return this.#cents;
        }
      })(),
      "value is an instance without public fields",
    ],
    ["an iterator", new Map([[1, 2]]).keys(), "value is a Map Iterator, which would come back empty"],
    ["a property named __proto__", JSON.parse('{"__proto__": 1}'), "a property named __proto__"],
    ["too deep", deep, "nested more than 128 deep"],
    [
      "an object that turns itself into nothing",
      { toJSON: () => undefined },
      "value is an object whose toJSON returns undefined",
    ],
  ])("encodeValue refuses %s and says where it is", (_, value, message) => {
    expect(() => encodeValue(value, LIMIT)).toThrowError(
      expect.objectContaining({
        code: "ERR_INVALID_ARGUMENT",
        applied: "no",
        message: expect.stringContaining(message),
      }),
    );
  });

  test.each([
    ["text", "x".repeat(101)],
    ["text of wide characters", "ü".repeat(51)],
    ["bytes", new Uint8Array(101)],
    ["an object", { a: "x".repeat(101) }],
  ])("encodeValue refuses %s beyond the limit", (_, value) => {
    expect(() => encodeValue(value, 100)).toThrowError(expect.objectContaining({ code: "ERR_TOO_LARGE" }));
  });

  test.each([
    ["text", "x".repeat(1_000)],
    ["bytes", new Uint8Array(1_000)],
    ["a Map", new Map([[1, "x".repeat(1_000)]])],
    ["a long name", { ["x".repeat(1_000)]: 1 }],
    ["fractions", Array.from({ length: 111 }, () => 0.5)],
    ["holes", new Array(333)],
    ["an error's property", Object.assign(new Error(), { body: "x".repeat(1_000) })],
  ])("encodeValue stops early when 2,000 rows share %s", (_, shared) => {
    for (const useRecords of [false, true]) {
      let reads = 0;
      const row = Object.defineProperty({}, "shared", { enumerable: true, get: () => ++reads && shared });
      const value = [new Set(), ...new Array(2_000).fill(row)];
      const details = { bytes: expect.toSatisfy((bytes) => bytes > 50_000), bytesMax: 50_000 };

      expect(() => encodeValue(value, 50_000, useRecords)).toThrowError(
        expect.objectContaining({ code: "ERR_TOO_LARGE", applied: "no", details }),
      );
      expect(reads).toBeLessThan(100);
    }
  });

  test("encodeValue stops early when 300 plain rows share a string of 1 MiB", () => {
    const logo = "x".repeat(2 ** 20);
    const rows = Array.from({ length: 300 }, (_, id) => ({ id, logo }));

    expect(() => encodeValue(rows, LIMIT)).toThrow(/received at least 12\d{6}$/);
  });

  test("encodeValue reads no item of an array that is far longer than the limit", {
    skip: IS_QUICK_TIER,
  }, () => {
    const sparse = Object.defineProperty(new Array(30_000_000), 0, { get: () => expect.unreachable() });

    expect(() => encodeValue(sparse, LIMIT)).toThrow("received at least 30000000");
  });

  test("encodeValue gives the exact size of a value that is a little too large", () => {
    expect(() => encodeValue([new Uint8Array(120)], 100)).toThrow("received 125");
  });

  test("encodeValue does not count a large property of an error that is left out", () => {
    const error = Object.assign(new Error("failed"), { response: { body: "x".repeat(1_000), end() {} } });

    expect(encodeValue(error, 100).bytes).toEqual(encodeValue(new Error("failed"), 100).bytes);
  });

  test("encodeValue takes every value whose size equals the limit", () => {
    const rows = Array.from(
      { length: 50 },
      () =>
        new (class Row {
          "a long name of a column" = 1;
        })(),
    );
    const fits = (value: unknown, useRecords: boolean): void => {
      const { bytes } = encodeValue([value], LIMIT, useRecords);
      expect(encodeValue([value], bytes.length, useRecords).bytes).toEqual(bytes);
    };

    fits(rows, true);
    fc.assert(
      fc.property(
        fc.anything({ withMap: true, withSet: true, withTypedArray: true, key: fc.lorem() }),
        fc.boolean(),
        fits,
      ),
      { numRuns: budget(1_000) },
    );
  });

  test("encodeValue takes what just fits", () => {
    expect(encodeValue("x".repeat(100), 100).bytes).toHaveLength(100);
    expect(encodeValue(new Uint8Array(100), 100).bytes).toHaveLength(100);
  });

  test("encodeValue ends on a value that grows while it is walked", { skip: IS_QUICK_TIER }, () => {
    const wide = Array.from({ length: 1_100 }, () => Array.from({ length: 1_000 }, () => ({})));

    expect(() => encodeValue(wide, LIMIT)).toThrowError(expect.objectContaining({ code: "ERR_TOO_LARGE" }));
  });
});

describe("decodeValue on hostile bytes", () => {
  const packed = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, "hex"));
  const records = new Packr({ useRecords: true }).pack([{ a: 1 }, { a: 2 }]);

  test.each<[string, ValueFormat, Uint8Array]>([
    ["nothing at all", 0, packed("")],
    ["an array that announces 32 million items", 0, packed("dd01ffffff")],
    ["a map that announces 65,535 entries", 0, packed("deffff")],
    ["text that is cut short", 0, packed("d9ff61")],
    ["bytes after the end", 0, packed("c0c0")],
    ["the unused type", 0, packed("c1")],
    ["a record definition", 0, new Uint8Array(records)],
    ["a pointer", 0, packed("d67000000001")],
    ["bundled strings", 0, packed("d66200000001c0")],
    ["an unknown extension", 0, packed("d40500")],
    ["a typed array of no known type", 0, packed("c7037499aabb")],
    ["a typed array of half an element", 0, packed("c704740101")],
    ["a Set of a number", 0, packed("d4730005")],
    ["a Map of a number", 0, packed("d46d0005")],
    ["a regular expression that is none", 0, packed("d4780092a128a0")],
    ["arrays 1,000 deep", 0, new Uint8Array(1_000).fill(0x91)],
    ["text that is no UTF-8", 1, packed("ff")],
    ["a number that is none", 3, Buffer.from("12abc")],
    ["an empty number", 3, packed("")],
    ["a number too large", 3, Buffer.from("1e999")],
    ["a number in another notation", 3, Buffer.from("0x10")],
  ])("decodeValue refuses %s", (_, format, bytes) => {
    expect(() => decodeValue(format, bytes)).toThrowError(expect.objectContaining({ code: "ERR_PROTOCOL" }));
  });

  test("decodeValue never pollutes a prototype", () => {
    const evil = packed(
      `81a9${Buffer.from("__proto__").toString("hex")}81a8${Buffer.from("polluted").toString("hex")}c3`,
    );

    const value = decodeValue(0, evil) as object;

    expect(Object.getPrototypeOf(value)).toBe(Object.prototype);
    expect(({} as { polluted?: boolean }).polluted).toBeUndefined();
    expect((value as { polluted?: boolean }).polluted).toBeUndefined();
  });

  test("decodeValue either returns or throws ERR_PROTOCOL, whatever the bytes are", () => {
    fc.assert(
      fc.property(
        fc.uint8Array({ maxLength: 200 }),
        fc.constantFrom<ValueFormat>(0, 1, 2, 3),
        (bytes, format) => {
          try {
            decodeValue(format, bytes);
          } catch (error) {
            expect(error).toMatchObject({ name: "CacheError", code: "ERR_PROTOCOL" });
          }
        },
      ),
      { numRuns: budget(3_000) },
    );
  });

  test("encodeValue keeps a Map, and a negative zero, in the cause of an error", () => {
    const cause = { seen: new Map([["a", 1]]), zero: -0 };
    const { format, bytes } = encodeValue([new Error("no", { cause })], 1_000);

    expect((decodeValue(format, bytes) as Error[])[0]!.cause).toStrictEqual(cause);
  });

  test("decodeValue survives the corruption of an honest value at every byte", () => {
    const { bytes } = encodeValue(
      { m: new Map([["a", new Set([1n, -0])]]), d: new Date(), t: new Float32Array(2) },
      LIMIT,
    );
    for (let index = 0; index < bytes.length; index++) {
      for (const mask of [0x01, 0x10, 0x40, 0x80, 0xff]) {
        const broken = new Uint8Array(bytes);
        broken[index]! ^= mask;
        try {
          decodeValue(0, broken);
        } catch (error) {
          expect(error).toMatchObject({ name: "CacheError", code: "ERR_PROTOCOL" });
        }
      }
    }
  });
});

describe.each([false, true])("encodeValue with records: %s", (useRecords) => {
  const stored = (value: unknown): unknown => decodeValue(0, encodeValue(value, LIMIT, useRecords).bytes);

  test.each([2, 200])("keeps each of %i values under its name when a proxy reorders the names", (count) => {
    const names = Array.from({ length: count }, (_, index) => `name${index}`);
    const row = Object.fromEntries(names.map((name) => [name, name]));

    expect(stored(new Proxy(row, { ownKeys: () => names.reverse() }))).toEqual(row);
  });

  test("keeps each value under its name when a getter hides one name and shows another", () => {
    const row = {
      get a(): number {
        Reflect.deleteProperty(this, "b");
        Object.defineProperty(this, "d", { enumerable: true });
        return 1;
      },
      b: 2,
      c: 3,
    };
    Object.defineProperty(row, "d", { value: 4, configurable: true });

    expect(stored(row)).toStrictEqual({ a: 1, c: 3, d: 4 });
  });

  test("stores a proxy that throws for names that it does not have", () => {
    const get = (target: object, name: string): unknown =>
      name === "toJSON" || Object.hasOwn(target, name) ? Reflect.get(target, name) : expect.unreachable();

    expect(stored(new Proxy({ PORT: 80 }, { get }))).toEqual({ PORT: 80 });
  });

  test.each(["", "\ufffd", "\ufffd\ufffd\ufffd", "\ud83d"])("keeps Korean text that ends in %j", (end) => {
    const text = "한국 호텔 ".repeat(50) + end;

    for (const value of [[text], new Map([[text, Uint8Array.of(0xed, 0xa0, 0x80)]])])
      expect(stored(value)).toEqual(value);
  });
});

test("decodeValue refuses the extension for cut text around other text", () => {
  const bytes = Buffer.from(`81c70977${Buffer.from("__proto__").toString("hex")}81a17801`, "hex");

  expect(() => decodeValue(0, bytes)).toThrow("an unknown extension");
});

test.each([false, true])(
  "encodeValue stores an empty instance within a value as JSON does, with records: %s",
  (useRecords) => {
    class Interval {
      toPostgres(): string {
        return "0";
      }
    }
    const rows = [{ id: 1, took: new Interval() }];

    const { format, bytes } = encodeValue(rows, LIMIT, useRecords);

    expect(decodeValue(format, bytes)).toStrictEqual(JSON.parse(JSON.stringify(rows)));
  },
);
