// The latest release and the current sources read each other's values, and write the same bytes.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { inspect } from "node:util";
import { build } from "esbuild";
import fc from "fast-check";
import { beforeAll, describe, expect, test } from "vitest";
import * as current from "../../../src/client/values/value-codec.ts";
import { mixedValue, plainValue } from "../../unit/client/values/arbitraries.ts";
import { releasedPackage } from "./released.ts";

type Codec = typeof current;

let released: Codec;

beforeAll(async () => {
  const folder = await releasedPackage("0.7.0");
  // A bundle has its own msgpackr, so the two codecs share no extensions.
  const outfile = join(folder, "value-codec.cjs");
  const entryPoints = [join(folder, "src", "client", "values", "value-codec.ts")];
  await build({ entryPoints, outfile, bundle: true, platform: "node" });
  released = await import(pathToFileURL(outfile).href);
}, 600_000);

/** Formats a value for comparison, including prototypes, property order, -0 and invalid dates. */
const shown = (value: unknown) =>
  inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null, compact: true })
    // The stacks of errors.
    .replaceAll(/\n +at .*/g, "");

function encoded(codec: Codec, value: unknown, useRecords: boolean): current.EncodedValue | Error {
  try {
    const { format, bytes } = codec.encodeValue(value, Number.POSITIVE_INFINITY, useRecords);
    return { format, bytes: Buffer.from(bytes) };
  } catch (error) {
    return error as Error;
  }
}

describe.each([false, true])("With records: %s, release 0.7.0 and the current codec", (useRecords) => {
  test("write the same bytes and read the same values, also of shapes that recur", () => {
    const values = fc.oneof(plainValue, mixedValue, fc.jsonValue());
    let compared = 0;
    const property = fc.property(values, fc.constantFrom(1, 80), (one, count) => {
      const value = count === 1 ? one : new Array(count).fill(one);
      const [theirs, ours] = [encoded(released, value, useRecords), encoded(current, value, useRecords)];
      if (theirs instanceof Error) {
        if (!/surrogate|Unicode/.test(theirs.message)) expect(String(ours)).toBe(String(theirs));
        return;
      }
      const { format, bytes } = ours as current.EncodedValue;
      compared++;

      expect([format, Buffer.compare(bytes, theirs.bytes)]).toEqual([theirs.format, 0]);
      expect(shown(current.decodeValue(format, bytes))).toBe(shown(released.decodeValue(format, bytes)));
    });

    fc.assert(property, { numRuns: 500 });
    expect(compared).toBeGreaterThan(200);
  });

  test("differ for text that was cut within an emoji only in that the release reads U+FFFD", () => {
    const text = fc.string({ unit: fc.constantFrom("a", "é", "🎉", "\ud83d", "\udf89"), maxLength: 300 });
    const wrap = fc.constantFrom<(text: string) => unknown>(
      (one) => one,
      (one) => [{ teaser: one }, { teaser: one }],
      (one) => ({ [one]: 1 }),
      (one) => [new Map([[one, { [one]: one }]])],
    );
    const property = fc.property(text, wrap, (one, wrapped) => {
      const { format, bytes } = current.encodeValue(wrapped(one), Number.POSITIVE_INFINITY, useRecords);
      const replaced = one.replaceAll(/[\ud800-\udfff]/gu, "\ufffd\ufffd\ufffd");
      const collapsed = (value: unknown) => shown(value).replaceAll(/\ufffd+/g, "\ufffd");

      expect(current.decodeValue(format, bytes)).toStrictEqual(wrapped(one));
      expect(collapsed(released.decodeValue(format, bytes))).toBe(collapsed(wrapped(replaced)));
    });

    fc.assert(property, { numRuns: 1_000 });
  });
});
