// Measures the heap that a near cache retains, for values that grow most when they are decoded.

import { expect, test } from "vitest";
import { NearCache } from "../../../../../src/client/features/near/near-cache.ts";
import { encodeValue } from "../../../../../src/client/values/value-codec.ts";
import { TEST_HASHES } from "../../../../support/contract/store-contract.ts";
import { heapBytes } from "../../../../support/heap-bytes.ts";

const BYTES_MAX = 1024 * 1024;

test.each<[string, (id: number) => unknown]>([
  ["rows", (id) => ({ id, name: `row ${id}`, price: id / 7 })],
  ["pairs of numbers", (id) => [id % 100, 1]],
  ["empty objects", () => ({})],
  ["objects with names of their own", (id) => ({ [`name of property ${id}`]: 1 })],
  ["objects with an integer name", (id) => ({ 200: `${id}`.padEnd(30) })],
  ["long texts", (id) => `${id}`.padEnd(200)],
  ["pairs of fractions", (id) => [id + 0.5, 0.25]],
  ["text outside Latin-1", (id) => `€ ${id}`.padEnd(30)],
])("A full NearCache retains under twice its limit for lists of %s", (_, itemOf) => {
  let nowMs = 0;
  const near = new NearCache({ bytesMax: BYTES_MAX, staleMs: 1e9 }, TEST_HASHES.hash32, () => nowMs++);
  let count = 0;
  for (; near.sizeOf("").bytes < 0.99 * BYTES_MAX; count++) {
    const list = Array.from({ length: 100 }, (_, index) => itemOf(100 * count + index));
    const { format, bytes: value } = encodeValue(list, BYTES_MAX);
    while (near.value(`k${count}`) === undefined)
      near
        .reading(`k${count}`, { want: "entry" }, { settle: () => {} })
        .settle({ kind: "got", id: 0, found: true, format, value, version: 1, expiresAt: 0 });
  }
  expect(near.sizeOf("").entries).toBe(count);

  const fullBytes = heapBytes();
  near.clear();

  expect(fullBytes - heapBytes()).toBeLessThan(2 * BYTES_MAX);
});
