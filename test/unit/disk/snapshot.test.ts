// Tests snapshot files: a store survives a round trip, and damage to a file is detected.

import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import fc from "fast-check";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { SnapshotReader } from "../../../src/disk/snapshot-reader.ts";
import { budget, IS_QUICK_TIER } from "../../support/budget.ts";
import { FIXTURE_HEAD, FIXTURE_RULES, fixtureStore } from "../../support/fixtures/snapshot-1.ts";
import { contentOf, entry, fill, HEAD, newFolder, newStore, WALL_MS, write } from "./fixture.ts";

/** Loads a snapshot file into a new store, and closes the file. */
async function load(file: string) {
  const reader = await SnapshotReader.open(file);
  try {
    const store = newStore();
    return { store, loaded: await reader.load(store) };
  } finally {
    await reader.close();
  }
}

const anyEntry: fc.Arbitrary<Entry> = fc.record({
  key: fc.oneof(fc.string({ unit: "binary", minLength: 1, maxLength: 40 }), fc.constantFrom("{a}1", "{a}2")),
  version: fc.integer({ min: 1, max: 2 ** 50 }),
  origin: fc.nat({ max: 2 ** 32 - 1 }),
  expiresAt: fc.constantFrom(0, WALL_MS + 1, WALL_MS + 86_400_000),
  format: fc.constantFrom(0, 1, 2, 3),
  value: fc.option(fc.uint8Array({ maxLength: 200 }), { nil: undefined }),
  opClient: fc.nat({ max: 2 ** 32 }),
  opSeq: fc.integer({ min: 0, max: 2 ** 53 - 1 }),
  opAttempt: fc.nat({ max: 2 ** 32 - 1 }),
});

test("a snapshot brings back every entry, delete, floor and clear", async () => {
  const file = join(await newFolder(), "any");
  const cleared = fc.array(fc.tuple(fc.constantFrom("{a}", "b"), fc.integer({ min: 1, max: 2 ** 50 })), {
    maxLength: 2,
  });

  await fc.assert(
    fc.asyncProperty(fc.array(anyEntry, { maxLength: 30 }), cleared, async (entries, clears) => {
      const store = newStore();
      fill(store, entries);
      for (const [key, version] of clears) store.clear(slotOfKey(key), version);
      await write(file, store);

      const { store: copy, loaded } = await load(file);

      expect(contentOf(copy)).toEqual(contentOf(store));
      expect(loaded).toMatchObject({
        head: HEAD,
        slotsDamaged: 0,
        entries: store.stats().entries + store.stats().tombstones,
      });
    }),
    { numRuns: budget(20) },
  );
});

/** Turns off the store's fast path for loading (`mergePacked`), to force the general path. */
function generalOnly(store: Store): Store {
  return new Proxy(store, {
    get(target, name) {
      const value: unknown = name === "mergePacked" ? () => false : Reflect.get(target, name);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}

test("a snapshot loads into a store as its entries do one by one", async () => {
  const file = join(await newFolder(), "any");

  await fc.assert(
    fc.asyncProperty(fc.array(anyEntry, { maxLength: 30 }), async (entries) => {
      const store = newStore();
      fill(store, entries);
      await write(file, store);
      const reader = await SnapshotReader.open(file);
      const slow = newStore();
      await reader.load(generalOnly(slow));
      await reader.close();

      const { store: copy } = await load(file);

      expect(contentOf(copy)).toEqual(contentOf(slow));
    }),
    { numRuns: budget(20) },
  );
});

test("writing a snapshot rejects with the system's error when the disk is full", {
  tags: "linux",
}, async () => {
  const store = newStore();
  fill(store, [entry("a", 1)]);

  await expect(write("/dev/full", store)).rejects.toThrow("ENOSPC");
});

test("a snapshot of format 1, as the first release writes it, opens whole", async () => {
  const { store, loaded } = await load(
    join(import.meta.dirname, "../../support/fixtures/snapshot-1.ringhold"),
  );

  expect(loaded).toMatchObject({ entries: 6, slotsDamaged: 0, head: FIXTURE_HEAD });
  expect(loaded.rules).toEqual(FIXTURE_RULES.map((each) => ({ ...each, checksums: [], retiredVersion: 0 })));
  expect(contentOf(store)).toEqual(contentOf(fixtureStore()));
});

test("a slot larger than a piece, and a value larger than the buffer, come back whole", async () => {
  const file = join(await newFolder(), "large");
  const store = newStore(64 * 1024 * 1024);
  fill(store, [entry("{one}large", 1, { value: new Uint8Array(1_500_001).fill(7) })]);
  fill(
    store,
    Array.from({ length: 2_000 }, (_, index) =>
      entry(`{one}${index}`, index + 1, { value: new Uint8Array(100) }),
    ),
  );
  await write(file, store);

  const { store: copy } = await load(file);

  expect(contentOf(copy)).toEqual(contentOf(store));
});

test("a file of many megabytes comes back whole, and up to where it cannot be read on", {
  skip: IS_QUICK_TIER,
}, async () => {
  const file = join(await newFolder(), "long");
  const store = newStore(64 * 1024 * 1024);
  fill(
    store,
    Array.from({ length: 20_000 }, (_, index) =>
      entry(`key ${index}`, index + 1, { value: new Uint8Array(150).fill(index) }),
    ),
  );
  await write(file, store);

  const { store: copy, loaded } = await load(file);

  expect(loaded.bytes).toBeGreaterThan(4_000_000);
  expect(contentOf(copy)).toEqual(contentOf(store));

  const bytes = await readFile(file);
  bytes.fill(255, 2_500_000, 2_510_000);
  await writeFile(file, bytes);

  const { store: part, loaded: some } = await load(file);

  const [before, after] = [contentOf(store), contentOf(part)];
  expect(some.slotsDamaged).toBeGreaterThan(1_000);
  expect(after.length).toBeGreaterThan(1_000);
  expect(after).toEqual(before.slice(0, after.length));
});

test("a store that is smaller than the snapshot takes what fits", async () => {
  const file = join(await newFolder(), "much");
  const store = newStore();
  fill(
    store,
    Array.from({ length: 20_000 }, (_, index) => entry(`key ${index}`, index + 1)),
  );
  await write(file, store);
  const small = newStore(1024 * 1024);
  const reader = await SnapshotReader.open(file);

  const { entries, slotsDamaged } = await reader.load(small);
  await reader.close();

  const { entries: held, bytes, bytesMax } = small.stats();
  expect({ entries, slotsDamaged }).toEqual({ entries: 20_000, slotsDamaged: 0 });
  expect(held).toBeGreaterThan(2_000);
  expect(bytes).toBeLessThanOrEqual(bytesMax);
});

test("loading a snapshot applies its invalidations before any entry", async () => {
  const file = join(await newFolder(), "rules");
  const store = newStore();
  fill(store, [entry("user:1", 10), entry("user:2", 30)]);
  store.invalidate({
    tags: [[77, 12]],
    prefixes: [["user:", 20]],
    taggedVersion: 3,
    checksums: [9],
    retiredVersion: 2,
  });
  await write(file, store);

  const { store: copy, loaded } = await load(file);

  expect(loaded.rules).toEqual([
    { tags: [[77, 12]], prefixes: [["user:", 20]], taggedVersion: 3, checksums: [9], retiredVersion: 2 },
  ]);
  expect(copy.get(slotOfKey("user:1"), "user:1", WALL_MS)).toBeUndefined();
  expect(copy.get(slotOfKey("user:2"), "user:2", WALL_MS)?.version).toBe(30);
});

test("loading a snapshot keeps expired entries until the clock has been checked", async () => {
  const file = join(await newFolder(), "expiring");
  const store = newStore();
  fill(store, [entry("soon", 1, { expiresAt: WALL_MS + 5 })]);
  await write(file, store);

  const { store: copy } = await load(file);

  expect(copy.get(slotOfKey("soon"), "soon", WALL_MS + 4)).toBeDefined();
  expect(copy.get(slotOfKey("soon"), "soon", WALL_MS + 5)).toBeUndefined();
});

/** Writes a snapshot of a few hundred hash slots, and returns its bytes. */
async function sample(file: string) {
  const store = newStore();
  fill(
    store,
    Array.from({ length: 300 }, (_, index) => entry(`key ${index}`, index + 1)),
  );
  await write(file, store);
  return {
    bytes: await readFile(file),
    before: new Map(contentOf(store).map((slot) => [JSON.stringify(slot), slot])),
  };
}

test("a file that was cut short is refused, wherever it was cut", async () => {
  const file = join(await newFolder(), "short");
  const { bytes } = await sample(file);

  await fc.assert(
    fc.asyncProperty(fc.nat({ max: bytes.length - 1 }), async (length) => {
      await writeFile(file, bytes.subarray(0, length));

      await expect(SnapshotReader.open(file)).rejects.toThrow(/^is (truncated|not a snapshot|empty)$/);
    }),
    { numRuns: budget(50), examples: [[0], [bytes.length - 1], [bytes.length - 40]] },
  );
});

test("loading a snapshot with a damaged byte drops its slot or fails, and never yields wrong data", async () => {
  const file = join(await newFolder(), "damaged");
  const { bytes, before } = await sample(file);

  await fc.assert(
    fc.asyncProperty(
      fc.nat({ max: bytes.length - 1 }),
      fc.integer({ min: 1, max: 255 }),
      async (at, change) => {
        const damaged = Buffer.from(bytes);
        damaged[at]! ^= change;
        await writeFile(file, damaged);

        const result = await load(file).catch((error: Error) => error);

        if (result instanceof Error) {
          expect(result.message).toMatch(
            /^(is (damaged|truncated|not a snapshot)|was written by a newer release)/,
          );
          return;
        }
        const slots = contentOf(result.store).map((slot) => JSON.stringify(slot));
        expect(slots.filter((slot) => !before.has(slot))).toEqual([]);
        expect(slots.length + result.loaded.slotsDamaged).toBeGreaterThanOrEqual(before.size);
      },
    ),
    { numRuns: budget(100) },
  );
});
