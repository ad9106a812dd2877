// Values for the tests of the one-pass codec, with many at the sizes where msgpack changes its encoding.

import { runInNewContext } from "node:vm";
import fc from "fast-check";

const around = (edges: readonly number[]): number[] => edges.flatMap((edge) => [edge - 1, edge, edge + 1]);

const EDGES = [0x20, 0x40, 0x80, 0x100, 0x8000, 0x1_0000, 2 ** 31, 2 ** 32, 2 ** 53];
const NUMBERS = around([0, ...EDGES, ...EDGES.map((edge) => -edge)]);
const BIGINTS = [0n, -1n, 2n ** 63n - 1n, 2n ** 63n, 2n ** 64n - 1n, -(2n ** 63n)];
const TIMES = around([0, 1_000, -1_000, 2 ** 32 * 1_000, 8.64e15 - 1, 1 - 8.64e15]);
const UNITS = ["x", "\x7f", "\x80", "ü", "\u07ff", "\u0800", "€", "\ufffd", "🎉", "x\ufeff", "x\ud83d"];

const text = fc.oneof(
  fc.string(),
  fc.string({ unit: "binary" }).filter((one) => !one.startsWith("\ufeff")),
  fc
    .tuple(fc.constantFrom(...UNITS), fc.constantFrom(...around([11, 16, 24, 32, 64, 85, 96, 128, 256])))
    .map(([unit, count]) => unit.repeat(count)),
);

/** Property names come from a small set, so that many objects have the same shape. */
const name = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom("id", "name", "é", "", "7", "constructor", "toString") },
  { weight: 1, arbitrary: text.filter((one) => one !== "__proto__" && one !== "toJSON") },
);

const plainLeaf = fc.oneof(
  text,
  fc.constantFrom(...NUMBERS),
  fc.double().filter((number) => !Object.is(number, -0)),
  fc.array(fc.double({ noInteger: true }), { maxLength: 3 }),
  fc.constantFrom(...BIGINTS),
  fc.constantFrom(...TIMES).map((time) => new Date(time)),
  fc.date({ noInvalidDate: true }),
  fc.constantFrom(null, undefined, true, false),
);

class Row {
  readonly id = 1;
}
const cycle: unknown[] = [];
cycle.push({ cycle });

/** Values that the codec stores in a special way, or rejects. */
export const UNUSUAL: readonly unknown[] = [
  ...[-0, "\ufeffx", "\ud800", `${"x".repeat(70)}\udc00`, 2n ** 64n, -(2n ** 63n) - 1n, () => 1, Symbol("x")],
  ...[new Date(Number.NaN), new (class extends Date {})(5), Object.create(Date.prototype), /a/g, cycle],
  ...[new Map([[1, 2]]), new Set([1]), new Map().keys(), new Error("a"), Promise.resolve(), Object(1)],
  ...[Buffer.from("ab"), Uint8Array.of(1), new Row(), new (class extends Array {})(), new Array(2)],
  ...[{ toJSON: () => 1 }, { toJSON: 1 }, Object.assign([1], { toJSON: () => 2 }), Object.create({ a: 1 })],
  ...[Object.defineProperty({}, "toJSON", { value: () => 1 }), Object.setPrototypeOf(new Date(5), null)],
  ...[JSON.parse('{"__proto__":1}'), { "\ud800": 1 }, { "\ufeff": 1 }, { [Symbol("x")]: 1 }],
  ...[runInNewContext("({ a: [new Date(5)] })"), new Proxy({ a: 1 }, {}), new Proxy([1], {})],
  {
    get broken(): never {
      throw new Error("no");
    },
  },
];

function treesOf(leaf: fc.Arbitrary<unknown>): fc.Arbitrary<unknown> {
  const containersOf = (part: fc.Arbitrary<unknown>, size: number) =>
    fc.oneof(
      fc.array(part, { maxLength: size, size: "max" }),
      fc.dictionary(name, part, { maxKeys: Math.min(size, 4) }),
    );
  return containersOf(fc.oneof(leaf, containersOf(fc.oneof(leaf, containersOf(leaf, 3)), 4)), 18);
}

/** Arrays and objects that the one-pass codec must handle itself. */
export const plainValue = treesOf(plainLeaf);

/** Generates arrays and objects, many of which contain a value from {@link UNUSUAL}. */
export const mixedValue = treesOf(
  fc.oneof({ weight: 8, arbitrary: plainLeaf }, { weight: 1, arbitrary: fc.constantFrom(...UNUSUAL) }),
);

export function nested(depth: number, wrap: (inner: unknown) => unknown): unknown {
  let value: unknown = 1;
  for (let left = depth; left > 0; left--) value = wrap(value);
  return value;
}

/** Returns an object with `count` properties. */
export function wide(count: number): Record<string, number> {
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [`p${index}`, index]));
}
