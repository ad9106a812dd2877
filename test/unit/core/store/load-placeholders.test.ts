// Tests which load placeholders a full store keeps.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { loadPlaceholder, PLACEHOLDER_TTL_MS } from "../../../../src/core/shared/entry-metadata.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";
import { T0, TEST_HASHES, value } from "../../../support/contract/store-contract.ts";

const PLACEHOLDER = { format: 0, value: loadPlaceholder(1), expiresAt: T0 + PLACEHOLDER_TTL_MS } as const;
/** It has a placeholder's TTL. */
const ROW = { value: new Uint8Array(900), expiresAt: PLACEHOLDER.expiresAt };

function startStore(bytesMax: number) {
  const store = new SegmentStore({ bytesMax }, TEST_HASHES);
  let version = 0;
  /** Writes new keys. Every write must succeed. */
  const write = (count: number, content: Partial<Entry>, wallMs = T0): readonly string[] =>
    Array.from({ length: count }, () => {
      const key = `key:${++version}`;
      expect(store.merge(slotOfKey(key), value(key, version, content), wallMs).status).toBe("stored");
      return key;
    });
  const countKept = (keys: readonly string[]): number =>
    keys.filter((key) => store.peek(slotOfKey(key), key) !== undefined).length;
  const read = (keys: readonly string[]): void => {
    for (const key of keys) store.get(slotOfKey(key), key, T0);
  };
  return { write, read, countKept };
}

test.each([
  [200, 9_000],
  [0, 11_000],
])("a full store keeps %i of 200 placeholders that are %i ms old, and no unread value", (count, ageMs) => {
  const { write, countKept } = startStore(1_000_000);
  const [placeholders, rows] = [write(200, PLACEHOLDER), write(200, ROW)];

  write(3_000, ROW, T0 + ageMs);

  expect([countKept(placeholders), countKept(rows)]).toEqual([count, 0]);
});

test.each([100_000, 1_000_000])(
  "a store of %i bytes takes every write of a flood of placeholders",
  (bytes) => {
    const { write, countKept } = startStore(bytes);

    const placeholders = write(bytes / 70, PLACEHOLDER);

    expect(countKept(placeholders)).toBeLessThan(placeholders.length);
    expect(countKept(write(1, ROW))).toBe(1);
  },
);

test("a flood of placeholders evicts neither the values that were read nor those just written", {
  skip: IS_QUICK_TIER,
}, () => {
  const { write, read, countKept } = startStore(1_000_000);
  write(2_000, ROW);
  const popular = write(400, ROW);
  read(popular);
  read(popular);

  write(20_000, PLACEHOLDER);
  const recent = write(50, ROW);

  expect([countKept(popular), countKept(recent)]).toEqual([400, 50]);
});
