// Remembered shapes change no result, stay within their bound, and compile only harmless code. The fuzz at
// the end compares a decoder that has learned its samples' shapes with msgpackr itself.

import { execFileSync } from "node:child_process";
import { inspect } from "node:util";
import fc from "fast-check";
import { Packr, Unpackr } from "msgpackr";
import { afterEach, describe, expect, test, vi } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { FastMsgpackDecoder, NOT_PLAIN } from "../../../../src/client/values/fast-msgpack-decoder.ts";
import { FastMsgpackEncoder } from "../../../../src/client/values/fast-msgpack-encoder.ts";
import { packGeneral } from "../../../../src/client/values/full-msgpack-codec.ts";
import { COMPILED_NAMES_MAX, SHAPES_MAX, Shapes } from "../../../../src/client/values/shapes.ts";
import { findSurrogate } from "../../../../src/client/values/wtf8.ts";
import { budget, IS_QUICK_TIER } from "../../../support/budget.ts";
import { mutate } from "../../../support/fuzz/mutate.ts";
import { heapBytes } from "../../../support/heap-bytes.ts";
import { plainValue, wide } from "./arbitraries.ts";

/** Enough objects for a shape of a few names to be remembered and compiled. */
const OFTEN = 300;

const shown = (value: unknown) =>
  inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null, compact: true });
const hexOf = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");
const times = (count: number, value: unknown) => new Array(count).fill(value);

function newCodec() {
  const shapes = new Shapes();
  const [writer, reader] = [new FastMsgpackEncoder(shapes), new FastMsgpackDecoder(shapes)];
  const roundTrip = (value: unknown, useRecords = false) => reader.read(writer.write(value, useRecords)!);
  return { shapes, writer, reader, roundTrip };
}

/** Returns the bodies of the functions that are compiled from now on. */
function watchCompiling(): string[] {
  const bodies: string[] = [];
  const construct = (target: FunctionConstructor, parts: string[]) => {
    bodies.push(parts.at(-1)!);
    return new target(...parts);
  };
  vi.stubGlobal("Function", new Proxy(Function, { construct }));
  return bodies;
}

afterEach(() => {
  vi.unstubAllGlobals();
});

describe("The one-pass codec", () => {
  test("gives the same bytes and values before, while and after it learns a value's shapes", () => {
    const { writer, reader } = newCodec();
    const property = fc.property(plainValue, (value) => {
      const bytes = packGeneral(times(OFTEN, value));
      const list = reader.read(bytes) as unknown[];

      expect(Buffer.compare(writer.write(times(OFTEN, value), false)!, bytes)).toBe(0);
      expect(Buffer.compare(packGeneral(list), bytes)).toBe(0);
      expect(shown(list.at(-1))).toBe(shown(list[0]));
    });

    fc.assert(property, { numRuns: budget(100) });
  });

  test("tells apart names that differ in one character, at every length and place", () => {
    const { roundTrip } = newCodec();
    for (let length = 1; length <= 66; length++) {
      const name = "n".repeat(length);
      const others = Array.from(name, (_, at) => `${name.slice(0, at)}m${name.slice(at + 1)}`);
      const rows = [...times(8, name), ...others.flatMap((other) => [other, name])].map((one) => ({
        [one]: 1,
      }));

      expect(JSON.stringify(roundTrip(rows))).toBe(JSON.stringify(rows));
    }
  });

  test.each([15, 16, 127, 128])("keeps recurring objects with %i properties, also as records", (count) => {
    const { roundTrip } = newCodec();
    const rows = [...times(700, wide(count)), wide(count - 1), wide(count + 1), { ...wide(9), other: 1 }];

    expect(JSON.stringify(roundTrip(rows))).toBe(JSON.stringify(rows));
    expect(JSON.stringify(roundTrip(rows, true))).toBe(JSON.stringify(rows));
  });

  test.each([false, true])("omits inherited names in one pass, with records: %s", (useRecords) => {
    const row: unknown = Object.assign(Object.create({ inherited: 1 }), { own: 2 });

    expect(newCodec().roundTrip(times(9, row), useRecords)).toStrictEqual(times(9, { own: 2 }));
  });

  test("does not complete a truncated value with the bytes of the previous one", () => {
    const { reader } = newCodec();
    const bytes = packGeneral(times(8, { name: "text", numbers: [0.5, 1.5], at: new Date(5) }));

    for (let size = 0; size < bytes.length; size++) {
      reader.read(bytes);
      expect(reader.read(bytes.subarray(0, size))).toBe(NOT_PLAIN);
    }
  });

  test.each([12, 13, 40])(
    "returns a string of %i characters that retains no other part of its value",
    { skip: IS_QUICK_TIER },
    (length) => {
      const { reader } = newCodec();
      const bytes = packGeneral(["x".repeat(length), "y".repeat(4_000)]);
      const kept = Array.from({ length: 50_000 }, () => (reader.read(bytes) as string[])[0]);

      const keptBytes = heapBytes();
      kept.fill(undefined);

      expect((keptBytes - heapBytes()) / kept.length).toBeLessThan(200);
    },
  );

  test.each([
    ["may not compile code", ["--disallow-code-generation-from-strings"], ""],
    ["has frozen Object.prototype", [], "Object.freeze(Object.prototype);"],
  ])("keeps values in a process that %s", { skip: IS_QUICK_TIER }, (_, flags, preparation) => {
    const rows = times(OFTEN, { id: 1, constructor: "c", toString: { "value-of": [2], valueOf: 3 } });
    const codec = new URL("../../../../src/client/values/value-codec.ts", import.meta.url).href;
    const program = `import { decodeValue, encodeValue } from "${codec}"; ${preparation}
      console.log(JSON.stringify(decodeValue(0, encodeValue(${JSON.stringify(rows)}, 1e6).bytes)));`;

    const output = execFileSync(process.execPath, [
      ...flags,
      "--import=tsx",
      "--input-type=module",
      "-e",
      program,
    ]);

    expect(JSON.parse(output.toString())).toEqual(rows);
  });
});

describe("Shapes", () => {
  test("compiles one constructor for a shape that recurs, and none for a rare one", () => {
    const { roundTrip } = newCodec();
    const bodies = watchCompiling();

    roundTrip([times(10 * OFTEN, { id: 1, class: 2 }), times(20, { rare: 1 })]);

    expect(bodies).toEqual(["return { id: values[start + 0], class: values[start + 1] };"]);
  });

  test.each(["a-b", "a:1};throw 1;({b", "", "7", "é", "a\n", "x".repeat(65)])(
    "compiles nothing for the name %j",
    (name) => {
      const rows = times(OFTEN, { id: 1, [name]: 2 });
      const bodies = watchCompiling();

      expect(newCodec().roundTrip(rows)).toEqual(rows);
      expect(bodies).toEqual([]);
    },
  );

  test("never accepts the name __proto__, however often it comes", () => {
    const { reader, writer } = newCodec();
    const value: unknown = JSON.parse('{"__proto__":{}}');
    const bytes = Buffer.from(`81a9${Buffer.from("__proto__").toString("hex")}80`, "hex");

    for (let left = OFTEN; left > 0; left--) {
      expect(reader.read(bytes)).toBe(NOT_PLAIN);
      expect(writer.write(value, false)).toBeUndefined();
    }
  });

  test("remembers the rows of dictionaries, but not their keys", () => {
    const { shapes, roundTrip } = newCodec();

    for (let id = 0; id < 2 * SHAPES_MAX; id++) roundTrip({ [`user${id}`]: { age: 1 }, [`item${id}`]: 2 });

    expect(shapes.size).toBe(1);
  });

  test("compiles a bounded number of names for rows with optional columns, and others once those are unused", {
    skip: IS_QUICK_TIER,
  }, () => {
    const { roundTrip, reader } = newCodec();
    const columns = Object.fromEntries(Array.from({ length: 25 }, (_, index) => [`column${index}`, 1]));
    const late = packGeneral(times(1_000, { late: 1 }));
    const bodies = watchCompiling();

    for (let id = 0; id < 270; id++) roundTrip(times(OFTEN, { ...columns, [`optional${id}`]: 1 }));
    expect(bodies).toHaveLength(COMPILED_NAMES_MAX / 32);
    for (let left = 2_200; left > 0; left--) reader.read(late);

    expect(bodies.at(-1)).toContain("late");
  });

  test.each([1, 20])(
    "retains under 4 MB after many kinds of rows with %i columns",
    { skip: IS_QUICK_TIER },
    (count) => {
      const rows = Array.from({ length: 8_000 / count }, (_, kind) =>
        packGeneral(
          Object.fromEntries(Array.from({ length: count }, (_, at) => [`column_${kind}_${at}`, 1])),
        ),
      );
      const readers = [new FastMsgpackDecoder()];
      for (const row of rows) for (let left = 330; left > 0; left--) readers[0]!.read(row);

      const keptBytes = heapBytes();
      readers.pop();

      expect(keptBytes - heapBytes()).toBeLessThan(4 * 2 ** 20);
    },
  );

  test("is skipped by most rows with random optional columns, and serves regular rows after them", () => {
    const { shapes, roundTrip } = newCodec();
    const rows = fc
      .sample(fc.subarray([..."abcdefghijkl"]), { numRuns: 5_000, seed: 1, unbiased: true })
      .map((names) => Object.fromEntries(names.map((name) => [name, name])));
    const lookups = vi.spyOn(shapes, "extended");
    const bodies = watchCompiling();

    expect(JSON.stringify(roundTrip(rows))).toBe(JSON.stringify(rows));
    roundTrip(times(OFTEN, { id: 1, regular: 2 }));

    expect(lookups.mock.calls.length).toBeLessThan(rows.length / 2);
    expect(bodies).toEqual([expect.stringContaining("regular")]);
  });

  test("keeps the shapes in use, and learns new ones, while more than its limit come and go", () => {
    const { shapes, roundTrip } = newCodec();
    const bodies = watchCompiling();
    const sizes: number[] = [];

    for (let id = 0; id < 2.5 * SHAPES_MAX; id++) {
      roundTrip([{ steady: 1, row: 2 }, times(3, { [`passing${id}`]: 1 })]);
      sizes.push(shapes.size);
    }
    roundTrip(times(OFTEN, { late: 1 }));

    expect(Math.max(...sizes)).toBe(SHAPES_MAX);
    expect(bodies).toEqual([expect.stringContaining("steady"), expect.stringContaining("late")]);
  });
});

test("FastMsgpackDecoder refuses damaged bytes, or returns what msgpackr does, when it knows their shapes", () => {
  const prng = new Prng(Number(process.env.SEED ?? 1));
  const packr = new Packr({ useRecords: false, variableMapSize: true });
  const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });
  const { reader, roundTrip } = newCodec();
  const values = fc.sample(plainValue, { numRuns: 100, seed: Number(process.env.SEED ?? 1) });
  for (const value of values) roundTrip(times(OFTEN, value));
  const samples = values.map((value) => new Uint8Array(packr.pack(value)));
  const rounds = Number(process.env.ROUNDS ?? budget(20_000));
  let accepted = 0;

  for (let left = rounds; left > 0; left--) {
    const bytes = mutate(prng.pick(samples)!, prng.pick(samples)!, prng);
    const value = reader.read(bytes);
    // msgpackr reads half a surrogate pair as U+FFFD.
    if (value === NOT_PLAIN || findSurrogate(bytes, 0) >= 0) continue;
    accepted++;
    expect(shown(value), hexOf(bytes)).toBe(shown(unpackr.unpack(bytes)));
  }

  expect(accepted).toBeGreaterThan(rounds / 20);
});
