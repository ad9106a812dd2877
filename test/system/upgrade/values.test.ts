// The previous release and the current sources read each other's values, and write the same bytes.

import { inspect } from "node:util";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import * as current from "../../../src/client/values/value-codec.ts";
import { mixedValue, plainValue } from "../../unit/client/values/arbitraries.ts";
import { previousModule } from "./released.ts";

type Codec = typeof current;

const released = await previousModule<Codec>("client/values/value-codec.ts");

/** Formats a value for comparison, including prototypes, property order, -0 and invalid dates. */
const shown = (value: unknown) =>
  inspect(value, {
    depth: null,
    maxArrayLength: null,
    maxStringLength: null,
    compact: true,
    breakLength: Number.POSITIVE_INFINITY,
    customInspect: false,
  })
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

describe.each([false, true])("With records: %s, the previous release and the current codec", (useRecords) => {
  test("write the same bytes and read the same values, also of shapes that recur", () => {
    const values = fc.oneof(plainValue, mixedValue, fc.jsonValue());
    let compared = 0;
    const property = fc.property(values, fc.constantFrom(1, 80), (one, count) => {
      const value = count === 1 ? one : new Array(count).fill(one);
      const [theirs, ours] = [encoded(released, value, useRecords), encoded(current, value, useRecords)];
      if (theirs instanceof Error) {
        // The previous release also refuses an empty instance within a value.
        if (!/value\S.* is an instance without public fields/s.test(theirs.message))
          expect(ours).toBeInstanceOf(Error);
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
});
