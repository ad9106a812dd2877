import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { SLOT_COUNT, type Slot } from "../../../../src/base/ids.ts";
import { LARGEST_VALUES_MAX } from "../../../../src/core/store/largest-values.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import type { EntryHead, Store } from "../../../../src/core/store/store.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { KeySampler } from "../../../../src/server/dashboard/key-stats.ts";

function storeOf(slots: readonly (readonly (readonly [key: string, size: number | undefined])[])[]): {
  readonly store: Pick<Store, "heads" | "count" | "largestHeads" | "hashOf">;
  readonly owned: readonly Slot[];
  looked: number;
} {
  const found = {
    looked: 0,
    owned: slots.map((_, slot) => slot as Slot),
    store: {
      largestHeads: () => [],
      hashOf: () => 0,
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

function firstSample(owned: readonly Slot[], store: Parameters<KeySampler["next"]>[1]) {
  return new KeySampler().next({ owned, others: [] }, store);
}

test("KeySampler groups keys by prefix, and omits deleted keys", () => {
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

  expect(firstSample(owned, store)).toEqual({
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

test.each([
  ["%ns/acme:user:1", ["%ns/acme:"]],
  ["%ns/acme/v%/eu:1", ["%ns/acme:", "%ns/acme/v%/eu:"]],
  ["app:%ns/a.b:1", ["app:", "app:%ns/a.b:"]],
  ["\0db:02:%ns/acme:1", ["\0db:02:%ns/acme:"]],
  ["\0db:02:user:1", ["\0db:02:user:"]],
  ["%ns/no colon", ["%ns/"]],
])("KeySampler counts %j under %j", (key, expected) => {
  const { store, owned } = storeOf([[[key, 1]]]);

  const { prefixes } = firstSample(owned, store);

  expect(new Set(prefixes.map(({ prefix }) => prefix))).toEqual(new Set(expected));
});

test("KeySampler lists all of 500 namespaces, and ten of 500 other prefixes", () => {
  const { store, owned } = storeOf(
    Array.from({ length: 600 }, (_, id) =>
      id < 500
        ? ([
            [`%ns/t${id}:a`, 1],
            [`p${id}:a`, 2],
          ] as const)
        : [],
    ),
  );

  expect(firstSample(owned, store).prefixes).toHaveLength(510);
});

test("KeySampler extrapolates from a sample when the store is large", () => {
  const slots = Array.from({ length: 20 }, (_, slot) =>
    Array.from({ length: 10_000 }, (_, index) => [`user:${slot}.${index}`, 10] as const),
  );
  const found = storeOf(slots);

  const { prefixes } = firstSample(found.owned, found.store);

  expect(prefixes).toEqual([{ prefix: "user:", keys: 200_000, bytes: 2_000_000 }]);
  expect(found.looked).toBeLessThan(5_000);
});

test("KeySampler returns empty lists when the node owns no slots", () => {
  expect(firstSample([], storeOf([]).store)).toEqual({ prefixes: [], largest: [] });
});

describe("KeySampler on a real store", async () => {
  const hashes = await loadHashes();
  const OWNED = Array.from({ length: 1_000 }, (_, slot) => slot as Slot);
  const ALL = Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot);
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

  test.each([7, 700])("counts five large values once each, when they are in slot %i", (slot) => {
    const { store, put } = newStore();
    for (let id = 0; id < 10_000; id++) put(id % 1_000, `user:${id}`, 200);
    for (let id = 0; id < 5; id++) put(slot, `report:${id}`, 4 * MB);
    put(1_000, "report:of another owner", 5 * MB);

    const { prefixes, largest } = firstSample(OWNED, store);

    expect(prefixes).toEqual([
      { prefix: "report:", keys: 5, bytes: 20 * MB },
      { prefix: "user:", keys: 10_000, bytes: 2 * MB },
    ]);
    expect(largest.slice(0, 6).map(([, size]) => size)).toEqual([...Array(5).fill(4 * MB), 200]);
  });

  test.each(["owned", "others"] as const)("finds the largest of a few keys at once, in %s slots", (part) => {
    const { store, put } = newStore();
    for (let id = 0; id < 10; id++) put(slotOfKey(`small:${id}`), `small:${id}`, 10);
    put(slotOfKey("large"), "large", 15_000);

    const { largest, prefixes } = new KeySampler().next({ owned: [], others: [], [part]: ALL }, store);

    expect(largest[0]).toEqual(["large", 15_000]);
    expect(prefixes.map(({ keys }) => keys)).toEqual(part === "owned" ? [1, 10] : []);
  });

  test("visits all slots in turn, and keeps the largest key until it is deleted", () => {
    const { store, put } = newStore();
    for (let id = 0; id < 10_000; id++) put(slotOfKey(`small:${id}`), `small:${id}`, 10);
    put(slotOfKey("large"), "large", 15_000);
    const sampler = new KeySampler();
    const top = () => sampler.next({ owned: ALL, others: [] }, store).largest[0]![0];

    expect(Array.from({ length: 10 }, top).slice(5)).toEqual(Array(5).fill("large"));
    put(slotOfKey("large"), "large");
    expect(top()).not.toBe("large");
  });

  test("finds the largest value among more large ones than the store remembers", () => {
    const { store, put } = newStore();
    for (let id = 0; id < 4_000; id++) put(7, `page:${id}`, id === 3_000 ? MB : 20_000);

    expect(firstSample(OWNED, store).largest[0]).toEqual(["page:3000", MB]);
    expect(store.largestHeads(new Set(OWNED)).length).toBeLessThanOrEqual(LARGEST_VALUES_MAX);
  });

  test.each(["deleted", "shrunk", "dropped"])("finds smaller values after the largest were %s", (how) => {
    const { store, put } = newStore();
    for (let id = 0; id < 4_000; id++) put(7, `old:${id}`, 20_000);
    if (how === "dropped") store.drop(7 as Slot);
    else for (let id = 0; id < 4_000; id++) put(7, `old:${id}`, how === "shrunk" ? 1 : undefined);

    for (let id = 0; id < 10; id++) put(8, `new:${id}`, 19_000);

    expect(firstSample(OWNED, store).prefixes).toEqual([
      { prefix: "new:", keys: 10, bytes: 190_000 },
      ...(how === "shrunk" ? [{ prefix: "old:", keys: 4_000, bytes: 4_000 }] : []),
    ]);
  });
});
