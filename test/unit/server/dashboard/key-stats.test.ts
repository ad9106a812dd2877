import { expect, test } from "vitest";
import type { Slot } from "../../../../src/base/ids.ts";
import type { EntryHead, Store } from "../../../../src/core/store/store.ts";
import { sampleKeyStats } from "../../../../src/server/dashboard/key-stats.ts";

function storeOf(slots: readonly (readonly (readonly [key: string, size: number | undefined])[])[]): {
  readonly store: Pick<Store, "heads" | "count">;
  readonly owned: readonly Slot[];
  looked: number;
} {
  const found = {
    looked: 0,
    owned: slots.map((_, slot) => slot as Slot),
    store: {
      count: (slot: Slot) => slots[slot]!.length,
      *heads(slot: Slot) {
        for (const [key, size] of slots[slot]!) {
          found.looked++;
          yield { key, size } as EntryHead;
        }
      },
    },
  };
  return found;
}

test("sampleKeyStats groups keys by prefix, and omits deleted keys", () => {
  const { store, owned } = storeOf([
    [
      ["user:1", 10],
      ["user:2", 20],
      ["gone:1", undefined],
    ],
    [
      ["page/1", 500],
      ["<b>", 1],
    ],
  ]);

  expect(sampleKeyStats(owned, store, () => 0.9)).toEqual({
    prefixes: [
      { prefix: "page/", keys: 1, bytes: 500 },
      { prefix: "user:", keys: 2, bytes: 30 },
      { prefix: "", keys: 1, bytes: 1 },
    ],
    largest: [
      ["page/1", 500],
      ["user:2", 20],
      ["user:1", 10],
      ["<b>", 1],
    ],
  });
});

test("sampleKeyStats extrapolates from a sample when the store is large", () => {
  const slots = Array.from({ length: 20 }, (_, slot) =>
    Array.from({ length: 10_000 }, (_, index) => [`user:${slot}.${index}`, 10] as const),
  );
  const found = storeOf(slots);

  const { prefixes } = sampleKeyStats(found.owned, found.store, () => 0);

  expect(prefixes).toEqual([{ prefix: "user:", keys: 200_000, bytes: 2_000_000 }]);
  expect(found.looked).toBeLessThan(5_000);
});

test("sampleKeyStats returns empty lists when the node owns no slots", () => {
  expect(sampleKeyStats([], storeOf([]).store, () => 0.5)).toEqual({ prefixes: [], largest: [] });
});
