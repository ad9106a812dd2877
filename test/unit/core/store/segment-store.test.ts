// Tests the off-heap store. The contract of all stores comes first, then its own hard cases: records that
// span tiny segments, compaction and eviction of live data, slots that are dropped faster than their memory
// is reclaimed, and corrupted headers.

import { isDeepStrictEqual } from "node:util";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { AssertionError } from "../../../../src/base/assert.ts";
import type { Slot } from "../../../../src/base/ids.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { invalidatedEntryOf } from "../../../../src/core/store/entry.ts";
import { KeyBuffer } from "../../../../src/core/store/key-buffer.ts";
import { RecordTable } from "../../../../src/core/store/record-table.ts";
import { SMALL } from "../../../../src/core/store/segment-log.ts";
import { ARENA_SEGMENTS, SegmentPool } from "../../../../src/core/store/segment-pool.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import type { Store, StoreWatch } from "../../../../src/core/store/store.ts";
import { budget, IS_QUICK_TIER } from "../../../support/budget.ts";
import { type BasicStore, ModelStore } from "../../../support/contract/model-store.ts";
import {
  describeStore,
  SLOT,
  T0,
  TEST_HASHES,
  TOMBSTONE_TTL_MS,
  tombstone,
  value,
} from "../../../support/contract/store-contract.ts";

describeStore("SegmentStore", (options, hashes) => new SegmentStore(options, hashes));
describeStore(
  "SegmentStore with tiny segments",
  (options, hashes) => new SegmentStore({ ...options, segmentBytes: 1024 }, hashes),
);

/** Returns bytes that depend on their position, so that a misplaced chunk is detected. */
function bytesOf(seed: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let index = 0; index < length; index++) bytes[index] = seed * 31 + index * 7 + (index >> 8);
  return bytes;
}

const KEYS = Array.from({ length: 24 }, (_, index) => `${"k".repeat(1 + ((index * 7) % 60))}${index}`);
KEYS.push("schlüssel", "鍵", "🗝", "🗝".repeat(20), "lone\ud800", "lone\ufffd", "");
const slotOf = (key: string): Slot => (3 + (key.length % 3)) as Slot;
const SLOTS = [3, 4, 5] as Slot[];

const key = fc.constantFrom(...KEYS);
const size = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 0, max: 60 }) },
  { weight: 2, arbitrary: fc.integer({ min: 0, max: 700 }) },
  { weight: 1, arbitrary: fc.integer({ min: 0, max: 9_000 }) },
);
const command = fc.oneof(
  {
    weight: 20,
    arbitrary: fc.record({
      type: fc.constant("merge" as const),
      key,
      size: fc.option(size, { nil: undefined, freq: 6 }),
      ttlMs: fc.option(fc.integer({ min: 1, max: 400 }), { nil: undefined }),
      attempt: fc.constantFrom(1, 1, 1, 2047, 2048, 2 ** 32 - 1),
      opSeq: fc.constantFrom(7, 2 ** 33, 2 ** 43 - 1, 2 ** 43, 2 ** 53 - 1),
      cold: fc.boolean(),
      tags: fc.option(fc.subarray([1, 2, 3]), { nil: undefined }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      type: fc.constant("invalidate" as const),
      tag: fc.constantFrom(1, 2, 3),
      prefix: fc.constantFrom(undefined, "kkk", "🗝"),
      back: fc.integer({ min: 0, max: 12 }),
    }),
  },
  { weight: 8, arbitrary: fc.record({ type: fc.constant("get" as const), key }) },
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constant("sweep" as const),
      ms: fc.integer({ min: 0, max: 200 }),
      budget: fc.integer({ min: 0, max: 50 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      type: fc.constant("clear" as const),
      slot: fc.constantFrom(...SLOTS),
      back: fc.integer({ min: 0, max: 12 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ type: fc.constant("drop" as const), slot: fc.constantFrom(...SLOTS) }),
  },
);
type Command = typeof command extends fc.Arbitrary<infer T> ? T : never;

const ARENA_BYTES = ARENA_SEGMENTS * 512;

/** A fake allocator that grants a store only a limited amount of memory. */
class Giver {
  bytes: number;
  asked = 0;

  constructor(bytes: number) {
    this.bytes = bytes;
  }

  readonly give = (bytes: number): ArrayBuffer | undefined => {
    this.asked++;
    if (bytes > this.bytes) return undefined;
    this.bytes -= bytes;
    return new ArrayBuffer(bytes);
  };
}

/** Applies each command to several stores, with rising versions, and returns their results. */
class Player {
  version = 10;
  wallMs = T0;
  readonly #stores: readonly BasicStore[];

  constructor(stores: readonly BasicStore[]) {
    this.#stores = stores;
  }

  play(step: Command): unknown[] {
    if (step.type === "merge") {
      this.version++;
      const { ttlMs, attempt: opAttempt, opSeq } = step;
      const content = step.size === undefined ? undefined : bytesOf(this.version, step.size);
      const tags = step.tags?.map((hash) => ({ hash, text: new Uint8Array([hash]) }));
      const expiresAt = content === undefined || ttlMs === undefined ? 0 : this.wallMs + ttlMs;
      const entry =
        content === undefined
          ? tombstone(step.key, this.version, { opAttempt, opSeq })
          : value(step.key, this.version, {
              ...(tags === undefined
                ? { value: content }
                : { format: 0, value: withMetadata(content, 2, { staleMs: 0, loadMs: 0, tags }) }),
              ...{ expiresAt, opAttempt, opSeq },
            });
      return this.#stores.map((store) =>
        store.merge(slotOf(step.key), entry, this.wallMs, { cold: step.cold }),
      );
    }
    if (step.type === "get")
      return this.#stores.map((store) => store.get(slotOf(step.key), step.key, this.wallMs));
    if (step.type === "clear")
      return this.#stores.map((store) => store.clear(step.slot, this.version - step.back));
    if (step.type === "invalidate") {
      const version = this.version - step.back;
      const prefixes = step.prefix === undefined ? [] : [[step.prefix, version] as const];
      const rules = { tags: [[step.tag, version] as const], prefixes, taggedVersion: 0 };
      return this.#stores.map((store) => store.invalidate(rules));
    }
    if (step.type === "drop") return this.#stores.map((store) => store.drop(step.slot));
    this.wallMs += step.ms;
    this.#stores.map((store) => store.sweep(this.wallMs, step.budget));
    return [];
  }
}

/** Normalizes an expired value to a tombstone, because stores notice expiry at different times. */
function seen(entry: Entry, wallMs: number): Entry {
  const isOver = entry.value === undefined || (entry.expiresAt !== 0 && entry.expiresAt <= wallMs);
  return isOver ? { ...entry, value: undefined, format: 0, expiresAt: 0 } : entry;
}

/** A value that is both expired and invalidated leaves the tombstone of whichever its store noticed first. */
function expectAlike(actual: Entry, expected: Entry, wallMs: number): void {
  const origin = Math.max(actual.origin, expected.origin);
  const [one, other] = [seen(actual, wallMs), seen(expected, wallMs)].map((entry) =>
    entry.value === undefined && entry.origin < origin ? invalidatedEntryOf(entry) : entry,
  );
  expectEqual(one, other);
}

function heldBy(store: BasicStore, slot: Slot): Entry[] {
  return [...store.entries(slot)].sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** Like `toEqual`, which takes microseconds per byte. A stricter native comparison runs first. */
function expectEqual(actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected)) expect(actual).toEqual(expected);
}

describe("SegmentStore compared with a model store", () => {
  test("returns the same results for random calls that cause no eviction", () => {
    fc.assert(
      fc.property(fc.array(command, { maxLength: 150 }), (steps) => {
        const options = { bytesMax: 2_000_000, tombstoneShare: 0.5, tombstoneTtlMs: 1e9 };
        const segments = new SegmentStore({ ...options, segmentBytes: 512 }, TEST_HASHES);
        const model = new ModelStore(options, TEST_HASHES);
        const player = new Player([segments, model]);
        for (const step of steps) {
          // Sweep first: a clear also counts expired values that are not yet removed, and the two stores
          // remove those at different times.
          if (step.type === "clear" || step.type === "drop")
            for (const store of [segments, model]) store.sweep(player.wallMs, 1e6);
          const [one, other] = player.play(step);
          expectEqual(one, other);
        }
        segments.sweep(player.wallMs, 1e6);
        model.sweep(player.wallMs);
        for (const slot of SLOTS) {
          const [held, expected] = [heldBy(segments, slot), heldBy(model, slot)];
          expect(held).toHaveLength(expected.length);
          for (const [index, entry] of held.entries()) expectAlike(entry, expected[index]!, player.wallMs);
          expect(segments.digest(slot)).toEqual(model.digest(slot));
          expect(segments.count(slot)).toBe(model.count(slot));
          expect(segments.floor(slot)).toBe(model.floor(slot));
        }
      }),
      { numRuns: budget(150) },
    );
  });

  test("invalidates a tagged value wherever a segment boundary splits it", () => {
    const tags = Array.from({ length: 8 }, (_, hash) => ({ hash, text: new Uint8Array([97]) }));
    const value = withMetadata(new Uint8Array(600), 0, { staleMs: 0, loadMs: 0, tags });
    const blank = { format: 0, expiresAt: 0, origin: 1, opClient: 0, opSeq: 0, opAttempt: 0 } as const;
    const slot = SLOTS[0]!;

    for (let before = 0; before < 512; before += 4) {
      const store = new SegmentStore({ bytesMax: 80_000, segmentBytes: 512 }, TEST_HASHES);
      // Fill part of a segment, so that the next value is split at a different offset each time.
      for (let part = 0; part < before; part += 24) {
        const filler = new Uint8Array(Math.min(24, before - part));
        store.merge(slot, { ...blank, key: `filler ${part}`, value: filler, version: 1 }, 1);
      }
      store.merge(slot, { ...blank, key: "k", value, version: 2 }, 1);

      store.invalidate({ tags: [[7, 3]], prefixes: [], taggedVersion: 0 });

      expect(store.get(slot, "k", 1)).toBeUndefined();
    }
  });

  test("returns only the latest values and stays within its budget under constant eviction", () => {
    fc.assert(
      fc.property(
        fc.array(command, { minLength: 50, maxLength: 400 }),
        fc.constantFrom(24_000, 40_000, 80_000),
        // The operating system may grant less memory than the store's budget.
        fc.constantFrom(ARENA_BYTES, 2 * ARENA_BYTES, Number.POSITIVE_INFINITY),
        (steps, budgetBytes, given) => {
          const bytesMax = Math.min(budgetBytes, given);
          const store = new SegmentStore(
            { bytesMax: budgetBytes, tombstoneShare: 0.2, tombstoneTtlMs: 600, segmentBytes: 512 },
            TEST_HASHES,
            undefined,
            new Giver(given).give,
          );
          const model = new ModelStore({ tombstoneTtlMs: 600 }, TEST_HASHES);
          const player = new Player([store, model]);
          let most = 0;
          for (const step of steps) {
            player.play(step);
            most = Math.max(most, store.stats().bytes);
          }
          expect(most).toBeLessThanOrEqual(bytesMax);
          expectSubset(store, model, player.wallMs);
        },
      ),
      { numRuns: budget(150) },
    );
  });

  /** Asserts that each stored key matches the model, and that counts and digests match the stored keys. */
  function expectSubset(store: Store, model: BasicStore, wallMs: number): void {
    // Read every key first: a read turns an invalidated entry into a tombstone, which may evict another.
    for (const slot of SLOTS) for (const { key } of [...store.entries(slot)]) store.peek(slot, key);
    let entries = 0;
    for (const slot of SLOTS) {
      const held = [...store.entries(slot)];
      for (const entry of held) {
        const expected = model.peek(slot, entry.key);
        // The model drops a tombstone as soon as it is due. The real store may still hold it.
        if (expected !== undefined) expectAlike(entry, expected, wallMs);
        else expect(seen(entry, wallMs)).toMatchObject({ value: undefined });
        expectEqual(store.peek(slot, entry.key), entry);
      }
      const copy = new ModelStore({ tombstoneTtlMs: 1 }, TEST_HASHES);
      for (const entry of held) copy.merge(slot, entry, 0);
      expect(store.digest(slot)).toEqual(copy.digest(slot));
      expect(store.count(slot)).toBe(held.filter((entry) => entry.value !== undefined).length);
      entries += store.count(slot);
    }
    expect(store.stats().entries).toBe(entries);
  }
});

describe("SegmentStore", () => {
  const tiny = (bytesMax: number) =>
    new SegmentStore({ bytesMax, segmentBytes: 512, tombstoneTtlMs: TOMBSTONE_TTL_MS }, TEST_HASHES);

  test.each([
    [
      "its tag is invalidated",
      (store: SegmentStore) => store.invalidate({ tags: [[1, 6]], prefixes: [], taggedVersion: 0 }),
    ],
    ["its slot is cleared", (store: SegmentStore) => store.clear(SLOT, 6)],
  ])("hides a loaded value when %s after its load began, whether it is stored before or after", (_, end) => {
    const metadata = { staleMs: 0, loadMs: 1, since: 5, tags: [{ hash: 1, text: new Uint8Array(1) }] };
    const loaded = value("k", 9, { format: 0, value: withMetadata(new Uint8Array(1), 2, metadata) });
    const [before, after, later] = [tiny(40_000), tiny(40_000), tiny(40_000)];

    before.merge(SLOT, loaded, T0);
    end(before);
    end(after);
    after.merge(SLOT, loaded, T0);
    end(later);
    later.merge(
      SLOT,
      { ...loaded, value: withMetadata(new Uint8Array(1), 2, { ...metadata, since: 7 }) },
      T0,
    );

    expect([before, after, later].map((store) => store.get(SLOT, "k", T0) !== undefined)).toEqual([
      false,
      false,
      true,
    ]);
  });

  test("returns values that later changes of the store do not alter", () => {
    const store = tiny(40_000);
    const lengths = [0, 1, 31, 100, 2_000];
    for (const [index, length] of lengths.entries())
      store.merge(SLOT, value(`k${index}`, 1, { value: bytesOf(index, length) }), T0);
    const read = lengths.map((_, index) => store.get(SLOT, `k${index}`, T0)!.value!);

    for (let round = 2; round < 300; round++)
      for (const [index, length] of lengths.entries())
        store.merge(SLOT, value(`k${index}`, round, { value: bytesOf(round, length + (round % 3)) }), T0);
    store.drop(SLOT);

    for (const [index, length] of lengths.entries()) expect(read[index]).toEqual(bytesOf(index, length));
  });

  test("giveBack reuses buffers from get, but never those from peek", () => {
    const store = new SegmentStore({ bytesMax: 64_000_000 }, TEST_HASHES);
    for (const length of [10_000, 20_000]) {
      store.merge(SLOT, value("a", length, { value: bytesOf(1, length) }), T0);
      store.merge(SLOT, value("b", length, { value: bytesOf(2, length) }), T0);
      const peeked = store.peek(SLOT, "a")!.value!;
      const got = store.get(SLOT, "a", T0)!.value!;

      store.giveBack(peeked);
      store.giveBack(got);
      const [first, second] = [store.get(SLOT, "b", T0)!.value!, store.get(SLOT, "b", T0)!.value!];

      expect(first.buffer).toBe(got.buffer);
      expect(second.buffer).not.toBe(got.buffer);
      expect([first, second, peeked]).toEqual([bytesOf(2, length), bytesOf(2, length), bytesOf(1, length)]);
    }
  });

  test("keeps no entry of large slots that are dropped repeatedly", () => {
    const store = tiny(400_000);
    for (let round = 1; round <= 600; round++) {
      for (let index = 0; index < 12; index++) store.merge(SLOT, value(`k${index}`, round), T0);
      store.drop(SLOT);
      expect(store.peek(SLOT, "k3")).toBeUndefined();
      if (round === 400) store.sweep(T0, 5);
    }
    store.merge(SLOT, value("k3", 1), T0);
    while (store.sweep(T0, 100) <= T0);

    expect([...store.entries(SLOT)].map((entry) => entry.key)).toEqual(["k3"]);
    expect(store.stats()).toMatchObject({ entries: 1, tombstones: 0 });
    expect(store.stats().bytes).toBeLessThanOrEqual(2 * 512);
  });

  test("stores and removes 100,000 keys of one slot", { skip: IS_QUICK_TIER }, () => {
    const store = new SegmentStore({ bytesMax: 32 * 1024 * 1024 }, TEST_HASHES);
    const count = 100_000;
    for (let index = 0; index < count; index++) store.merge(SLOT, value(`{tag}${index}`, 1), T0);

    expect(store.count(SLOT)).toBe(count);
    for (let index = 0; index < count; index += 997)
      expect(store.peek(SLOT, `{tag}${index}`)?.key).toBe(`{tag}${index}`);
    expect(new Set([...store.entries(SLOT)].map((entry) => entry.key)).size).toBe(count);
    expect(store.clear(SLOT, 1)).toBe(count);
    while (store.sweep(T0, 1000) <= T0);
    expect(store.stats().bytes).toBe(0);
  });

  test("merge returns full after too many hash collisions, and reads and deletes still work", {
    skip: IS_QUICK_TIER,
  }, () => {
    const hashes = { ...TEST_HASHES, hash32: () => 7 };
    const store = new SegmentStore({ bytesMax: 4 * 1024 * 1024 }, hashes);
    const statuses = Array.from(
      { length: 2_000 },
      (_, index) => store.merge(SLOT, value(`k${index}`, 1), T0).status,
    );

    expect(statuses.filter((status) => status === "stored").length).toBeGreaterThan(1_000);
    expect(statuses.at(-1)).toBe("full");
    expect(store.peek(SLOT, "k1")).toEqual(value("k1", 1));
    expect(store.merge(SLOT, tombstone("new", 5), T0)).toEqual({ status: "stored" });
    expect(store.floor(SLOT)).toBe(5);
  });

  test("reuses the memory of large values for small ones and the reverse", () => {
    const bytesMax = 1_000_000;
    const store = new SegmentStore({ bytesMax, segmentBytes: 4096 }, TEST_HASHES);
    const fill = (prefix: string, length: number, count: number) => {
      for (let index = 0; index < count; index++)
        store.merge(SLOT, value(`${prefix}${index}`, 1, { value: bytesOf(index, length) }), T0);
      let held = 0;
      for (const entry of store.entries(SLOT)) held += entry.key.length + (entry.value?.length ?? 0);
      return held / bytesMax;
    };

    const shares = [fill("large", 100_000, 40), fill("small", 100, 40_000), fill("again", 100_000, 200)];

    expect(shares[0]).toBeGreaterThan(0.6);
    expect(shares[1]).toBeGreaterThan(0.5);
    expect(shares[2]).toBeGreaterThan(0.5);
    expect(store.stats().bytes).toBeLessThanOrEqual(bytesMax);
  });

  test("shrinks when others reserve part of its budget, and grows when they release it", () => {
    const store = tiny(100_000);
    const fill = (from: number) => {
      for (let index = from; index < from + 3_000; index++)
        store.merge(SLOT, value(`k${index}`, index + 1), T0);
      return store.stats().bytes;
    };
    expect(fill(0)).toBeGreaterThan(90_000);

    expect(store.reserve(25_000)).toBe(true);
    expect(store.reserve(25_001)).toBe(false);
    expect(fill(3_000)).toBeLessThanOrEqual(75_000);

    expect(store.reserve(0)).toBe(true);
    expect(fill(6_000)).toBeGreaterThan(90_000);
  });

  test("evicts while allocation fails, and grows again once it succeeds", { skip: IS_QUICK_TIER }, () => {
    const giver = new Giver(2 * ARENA_BYTES);
    const options = { bytesMax: 10 * ARENA_BYTES, segmentBytes: 512 };
    const store = new SegmentStore(options, TEST_HASHES, undefined, giver.give);
    let version = 0;
    const fill = () => {
      for (let count = 0; count < 5_000; count++) {
        const key = `k${++version}`;
        expect(store.merge(SLOT, value(key, version), T0).status).toBe("stored");
        expect(store.peek(SLOT, key)).toBeDefined();
      }
      return store.stats().bytes / ARENA_BYTES;
    };

    expect(fill()).toBeGreaterThan(1.7);
    expect(store.stats().bytes).toBeLessThanOrEqual(2 * ARENA_BYTES);
    // The store must not ask for memory on every write, because asking is expensive.
    expect(giver.asked).toBeLessThan(5);

    giver.bytes = Number.POSITIVE_INFINITY;
    for (let sweeps = 0; sweeps < 60; sweeps++) store.sweep(T0, 10);
    expect(fill()).toBeGreaterThan(5);
  });

  test("evicts no more in a sweep than the next writes need, however large its budget", () => {
    const store = new SegmentStore({ bytesMax: 256 * 1024 }, TEST_HASHES);
    for (let version = 1; version <= 200; version++)
      store.merge(SLOT, value(`k${version}`, version, { value: new Uint8Array(3_000) }), T0);
    const { entries } = store.stats();

    store.sweep(T0, 2_000);

    expect(store.stats().entries).toBeGreaterThan(0.85 * entries);
  });

  test("refuses an entry larger than its memory without evicting others", () => {
    const options = { bytesMax: 10 * ARENA_BYTES, segmentBytes: 512 };
    const store = new SegmentStore(options, TEST_HASHES, undefined, new Giver(ARENA_BYTES).give);
    store.merge(SLOT, value("small", 1), T0);

    const large = value("large", 2, { value: new Uint8Array(ARENA_BYTES) });

    expect(store.merge(SLOT, large, T0).status).toBe("full");
    expect(store.peek(SLOT, "small")).toBeDefined();
  });

  test.each([
    ["bytesMax", { bytesMax: 0 }],
    ["bytesMax", { bytesMax: 2 ** 36 }],
    ["tombstoneShare", { bytesMax: 1e6, tombstoneShare: 0.6 }],
    ["tombstoneTtlMs", { bytesMax: 1e6, tombstoneTtlMs: 0 }],
    ["segmentBytes", { bytesMax: 1e6, segmentBytes: 1000 }],
    ["segmentBytes", { bytesMax: 1e6, segmentBytes: 256 }],
  ])("refuses %s out of range", (name, options) => {
    expect(() => new SegmentStore(options, TEST_HASHES)).toThrow(name);
  });

  test.each([1, 100, 3_000, 6_000])(
    "with a budget of %i bytes stores or refuses, and forgets no delete",
    (bytesMax) => {
      const store = tiny(bytesMax);
      for (let version = 1; version < 60; version++) {
        const each =
          version % 3 === 0 ? tombstone(`k${version % 7}`, version) : value(`k${version % 7}`, version);
        const { status } = store.merge(SLOT, each, T0);
        if (each.value === undefined) expect(status).toBe("stored");
        expect(store.stats().bytes).toBeLessThanOrEqual(bytesMax);
        if (each.value === undefined)
          expect(store.merge(SLOT, value(`k${version % 7}`, version - 1), T0).status).toBe("newer");
      }
    },
  );
});

describe("RecordTable", () => {
  /** The header bits of the use count and the report epoch. They change in place, so any value is valid. */
  const USES = 0b11_0000 | (0b11 << 30);

  test.each([
    ["a value", value("some key", 2 ** 40 + 5, { expiresAt: T0 }), 11],
    ["a tombstone", tombstone("some key", 2 ** 40 + 5), 9],
    ["a value in chunks", value("some key", 7, { value: bytesOf(1, 3_000), opSeq: 2 ** 50 }), 13],
  ])("find throws when any checked bit in the header of %s is flipped", (_, entry, headerWords) => {
    const pool = new SegmentPool(1024, 16);
    const recordTable = new RecordTable(pool);
    const key = new KeyBuffer(TEST_HASHES);
    key.set(entry.key);
    const { hash } = key;
    const put = {
      slot: SLOT,
      hash,
      key,
      entry,
      queue: SMALL,
      uses: 0,
      dueMs: entry.expiresAt,
      replaced: 0,
    } as const;
    recordTable.put(put);
    const ref = recordTable.find(SLOT, hash, key);
    const words = recordTable.log.wordsOf(ref);
    const at = recordTable.log.wordOf(ref);

    for (let bit = 0; bit < 32 * headerWords; bit++) {
      const mask = 1 << (bit % 32);
      const word = at + (bit >> 5);
      if (word === at && (mask & USES) !== 0) continue;
      words[word] = words[word]! ^ mask;
      expect(() => recordTable.find(SLOT, hash, key), `bit ${bit}`).toThrow(AssertionError);
      words[word] = words[word]! ^ mask;
    }
    expect(recordTable.entryOf(recordTable.find(SLOT, hash, key), entry.key)).toEqual(entry);
  });
});

describe("SegmentStore's steps", () => {
  test("stay short while it fills, cleans and evicts: a merge moves or evicts at most a segment's worth of records", {
    skip: IS_QUICK_TIER,
  }, () => {
    // 1,024 segments of 4 KiB with some 30 records each: a scale model of 1 GiB in segments of 256 KiB.
    const store = new SegmentStore({ bytesMax: 4 * 1024 * 1024, segmentBytes: 4096 }, TEST_HASHES);
    let worst = 0;
    for (let index = 0; index < 60_000; index++) {
      const isNew = index < 30_000 || index % 3 === 0;
      const name = `k${isNew ? index : (index * 7919) % 30_000}`;
      const before = store.recordsKilledTotal;
      store.merge(SLOT, value(name, index + 1, { value: bytesOf(index, 40 + (index % 60)) }), T0);
      if (index % 2 === 0) store.get(SLOT, `k${(index * 31) % 30_000}`, T0);
      worst = Math.max(worst, store.recordsKilledTotal - before);
    }

    expect(store.stats().evictionsTotal).toBeGreaterThan(1_000);
    expect(worst).toBeLessThan(64);
  });

  test("dropping or clearing a large slot removes no record at once", () => {
    const store = new SegmentStore({ bytesMax: 4 * 1024 * 1024 }, TEST_HASHES);
    for (let index = 0; index < 10_000; index++) store.merge(SLOT, value(`k${index}`, 1), T0);
    const before = store.recordsKilledTotal;

    expect(store.clear(SLOT, 1)).toBe(10_000);
    expect(store.recordsKilledTotal).toBe(before);
    store.sweep(T0, 100);
    expect(store.recordsKilledTotal - before).toBeGreaterThan(100);
    expect(store.recordsKilledTotal - before).toBeLessThan(10_000);
  });
});

describe("SegmentStore with a watch", () => {
  function setUp(bytesMax = 4 * 1024 * 1024) {
    const told: string[] = [];
    const watch: StoreWatch = {
      watches: (slot) => slot === SLOT,
      changed: (_slot, { key, version }) => told.push(`${key} ${version}`),
      gone: (_slot, key) => told.push(`${key} gone`),
      cleared: (slot) => told.push(`slot ${slot}`),
      invalidated: () => told.push("invalidated"),
    };
    return { told, store: new SegmentStore({ bytesMax, segmentBytes: 1024 }, TEST_HASHES, watch) };
  }

  test("notifies its listener of stored versions, and not of refused ones", () => {
    const { store, told } = setUp();

    store.merge(SLOT, value("k", 2), T0);
    store.merge(SLOT, value("k", 1), T0);
    store.merge(SLOT, value("k", 2), T0);
    store.merge(SLOT, tombstone("k", 3), T0);
    store.merge(4 as Slot, value("other", 1), T0);
    store.clear(SLOT, 9);

    expect(told).toEqual(["k 2", "k 3", `slot ${SLOT}`]);
  });

  test("notifies its listener of the key when a value expires or is evicted", () => {
    const { store, told } = setUp(64 * 1024);
    store.merge(SLOT, value("short", 1, { expiresAt: T0 + 10 }), T0);
    store.sweep(T0 + 11, 1_000);
    expect(told).toEqual(["short 1", "short gone"]);

    for (let index = 0; index < 200; index++)
      store.merge(SLOT, value(`k${index}`, index + 2, { value: bytesOf(index, 600) }), T0 + 11);

    const evicted = told.filter((text) => text.endsWith("gone")).length - 1;
    expect(evicted).toBe(store.stats().evictionsTotal);
    expect(evicted).toBeGreaterThan(50);
  });
});
