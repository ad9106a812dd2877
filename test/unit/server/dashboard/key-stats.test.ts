import { describe, expect, test } from "vitest";
import type { Slot } from "../../../../src/base/ids.ts";
import { LARGEST_VALUES_MAX } from "../../../../src/core/store/largest-values.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import type { EntryHead, Store } from "../../../../src/core/store/store.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { sampleKeyStats } from "../../../../src/server/dashboard/key-stats.ts";

function storeOf(slots: readonly (readonly (readonly [key: string, size: number | undefined])[])[]): {
  readonly store: Pick<Store, "heads" | "count" | "largestHeads">;
  readonly owned: readonly Slot[];
  looked: number;
} {
  const found = {
    looked: 0,
    owned: slots.map((_, slot) => slot as Slot),
    store: {
      largestHeads: () => [],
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

describe("sampleKeyStats on a real store", async () => {
  const hashes = await loadHashes();
  const OWNED = Array.from({ length: 1_000 }, (_, slot) => slot as Slot);
  const MB = 1_000_000;

  function newStore() {
    const store = new SegmentStore({ bytesMax: 200 * MB }, hashes);
    let version = 0;
    const put = (slot: number, key: string, size?: number): void => {
      const value = size === undefined ? undefined : new Uint8Array(size);
      const fields = { origin: 1, expiresAt: 0, format: 1, opClient: 0, opSeq: 0, opAttempt: 1 } as const;
      expect(store.merge(slot as Slot, { key, value, version: ++version, ...fields }, 0).status).toBe(
        "stored",
      );
    };
    return { store, put };
  }

  test.each([0, 0.5])("counts five large values once each, when the sample begins at %d", (drawn) => {
    const { store, put } = newStore();
    for (let id = 0; id < 10_000; id++) put(id % 1_000, `user:${id}`, 200);
    for (let id = 0; id < 5; id++) put(7, `report:${id}`, 4 * MB);
    put(1_000, "report:of another owner", 5 * MB);

    const { prefixes, largest } = sampleKeyStats(OWNED, store, () => drawn);

    expect(prefixes).toEqual([
      { prefix: "report:", keys: 5, bytes: 20 * MB },
      { prefix: "user:", keys: 10_000, bytes: 2 * MB },
    ]);
    expect(largest.slice(0, 6).map(([, size]) => size)).toEqual([...Array(5).fill(4 * MB), 200]);
  });

  test("finds the largest value among more large ones than the store remembers", () => {
    const { store, put } = newStore();
    for (let id = 0; id < 4_000; id++) put(7, `page:${id}`, id === 3_000 ? MB : 20_000);

    expect(sampleKeyStats(OWNED, store, () => 0.5).largest[0]).toEqual(["page:3000", MB]);
    expect(store.largestHeads(new Set(OWNED)).length).toBeLessThanOrEqual(LARGEST_VALUES_MAX);
  });

  test.each(["deleted", "shrunk", "dropped"])("finds smaller values after the largest were %s", (how) => {
    const { store, put } = newStore();
    for (let id = 0; id < 4_000; id++) put(7, `old:${id}`, 20_000);
    if (how === "dropped") store.drop(7 as Slot);
    else for (let id = 0; id < 4_000; id++) put(7, `old:${id}`, how === "shrunk" ? 1 : undefined);

    for (let id = 0; id < 10; id++) put(8, `new:${id}`, 19_000);

    expect(sampleKeyStats(OWNED, store, () => 0.5).prefixes).toEqual([
      { prefix: "new:", keys: 10, bytes: 190_000 },
    ]);
  });
});
