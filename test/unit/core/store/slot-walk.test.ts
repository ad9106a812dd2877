// Walks over a large slot: each is complete, and its steps read a bounded number of records.

import fc from "fast-check";
import { afterEach, expect, test, vi } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { PULLED_RECORDS_MAX } from "../../../../src/core/messages/limits.ts";
import { hashCursor } from "../../../../src/core/read/hash-cursor.ts";
import { SCAN_HEADS_MAX, scanSlots } from "../../../../src/core/read/key-scan.ts";
import { answerPull } from "../../../../src/core/repair/pull-handler.ts";
import { unpackEntries } from "../../../../src/core/store/packed-records.ts";
import { RecordTable } from "../../../../src/core/store/record-table.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { positionOf, SlotWalk, STEP_ENTRIES_MAX } from "../../../../src/core/store/slot-walk.ts";
import { FrameBuffer } from "../../../../src/disk/snapshot-format.ts";
import { StoreEncoder } from "../../../../src/disk/store-encoder.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, makeFixture, version } from "../fixture.ts";

const SLOT = slotOfKey("t");
const hashes = await loadHashes();
/** Has only 256 different hashes. */
const colliding: Hashes = {
  hash32: (text) => (hashes.hash32(text) << 24) >>> 0,
  hash64Hex: hashes.hash64Hex,
};
const KEYS = Array.from({ length: 25_000 }, (_, index) => `{t}${index}`);
const large = storeOf(KEYS);

afterEach(() => {
  vi.restoreAllMocks();
});

function storeOf(keys: readonly string[], used: Hashes = hashes): SegmentStore {
  const store = new SegmentStore({ bytesMax: 2 ** 23, segmentBytes: 4_096 }, used);
  for (const key of keys) store.merge(SLOT, entry({ key, version: version(1) }), 1);
  return store;
}

/** Calls `step` until it returns true, and checks how many keys of `large` it reads. */
function expectLinear(stepMax: number, step: () => boolean, read: "keyOf" | "showPacked" = "keyOf"): void {
  const keyOf = vi.spyOn(RecordTable.prototype, read);
  let total = 0;
  for (let isDone = false; !isDone; keyOf.mockClear()) {
    isDone = step();
    if (keyOf.mock.calls.length === 0) continue;
    // A step may also look at the keys at its edges.
    expect(keyOf.mock.calls.length).toBeLessThanOrEqual(stepMax + 8);
    total += keyOf.mock.calls.length;
  }
  expect(total / KEYS.length).toBeCloseTo(1, 1);
}

test("SlotWalk visits each lasting key once when the slot grows and shrinks between steps", () => {
  const sizes = fc.integer({ min: 0, max: 4_000 });
  const property = fc.property(sizes, sizes, fc.boolean(), (lasting, passing, collides) => {
    const keys = KEYS.slice(0, lasting);
    const store = storeOf(keys, collides ? colliding : hashes);
    const seen: string[] = [];

    for (let step = 0, walk = new SlotWalk(store, SLOT); !walk.isDone; step++) {
      seen.push(...walk.next().map(({ key }) => key));
      for (let index = 0; index < passing; index++) {
        const key = `{t}é${index}`;
        if (step % 2 === 1) store.discard(SLOT, key);
        else store.merge(SLOT, entry({ key, version: version(2 + step) }), 1);
      }
    }

    expect(seen.filter((key) => !key.includes("é")).sort()).toEqual(keys.sort());
  });
  fc.assert(property, { seed: 1, numRuns: 8 });
});

test("merge stays within the budget when a full store receives a large slot in hash order", () => {
  const store = new SegmentStore({ bytesMax: 2 ** 15, segmentBytes: 512 }, hashes);
  for (let index = 0; index < 2_000; index++)
    store.merge(slotOfKey(`${index}`), entry({ key: `${index}` }), 1);

  for (const { key } of new SlotWalk(large, SLOT).next()) {
    store.merge(SLOT, entry({ key }), 1, { cold: true, belowFloor: true });
    expect(store.stats().bytes).toBeLessThanOrEqual(2 ** 15);
  }
});

test("usedHashes divides the use counts of a slot at a position", () => {
  const keys = KEYS.slice(0, 1_000);
  const store = storeOf(keys, colliding);
  for (const key of keys) store.get(SLOT, key, 1);
  const middle = positionOf(store, "{t}500");

  const parts = [store.usedHashes(SLOT, positionOf(store, ""), middle), store.usedHashes(SLOT, middle)];

  expect(parts.flat().sort()).toEqual(keys.map((key) => store.hashOf(key)).sort());
});

test("answerPull visits each entry of a large slot once", () => {
  const parts = { ...makeFixture(hashes), store: large };
  const pull = {
    kind: "pull",
    isPreCopy: false,
    id: 1,
    ringId: parts.ring.id,
    slots: [SLOT],
    digests: [],
  } as const;
  const keys = new Set<string>();
  let after = "";

  expectLinear(
    PULLED_RECORDS_MAX,
    () => {
      const reply = answerPull({ ...pull, after }, parts, "busy");
      for (const { key } of unpackEntries(reply.records)) keys.add(key);
      after = reply.after;
      return reply.outcomes.length === 1;
    },
    "showPacked",
  );

  expect(keys.size).toBe(KEYS.length);
});

test.each(["", "{t}777"])("scanSlots reads each key of a large slot once with the prefix '%s'", (prefix) => {
  const keys: string[] = [];
  let after = hashCursor(0);

  expectLinear(SCAN_HEADS_MAX, () => {
    const page = scanSlots(
      { slots: [SLOT], after, prefix, limit: 500 },
      { store: large, wallMs: 1 },
      () => true,
    )!;
    keys.push(...page.keys);
    after = page.after;
    return page.slotsDone === 1;
  });

  expect(keys.sort()).toEqual(KEYS.filter((key) => key.startsWith(prefix)).sort());
});

test("scanSlots lists the keys with a prefix, whatever their characters and the size of a page", () => {
  const text = fc.string({ unit: fc.constantFrom("a", "b", "é", "😀", "\0"), maxLength: 6 });
  const property = fc.property(fc.uniqueArray(text), text, fc.nat(3), (names, name, more) => {
    const [keys, prefix] = [names.map((each) => `{t}${each}`), `{t}${name.slice(0, 2)}`];
    const parts = { store: storeOf(keys), wallMs: 1 };
    const listed: string[] = [];

    for (let after = hashCursor(0); after !== ""; ) {
      const page = scanSlots({ slots: [SLOT], after, prefix, limit: 1 + more }, parts, () => true)!;
      listed.push(...page.keys);
      after = page.after;
    }

    expect(listed.sort()).toEqual(keys.filter((key) => key.startsWith(prefix)).sort());
  });
  fc.assert(property, { seed: 1, numRuns: 100 });
});

test("scanSlots decodes only the keys with the prefix when a slot fits into a page", () => {
  const parts = { store: storeOf(KEYS.slice(0, 1_000)), wallMs: 1 };
  const keyOf = vi.spyOn(RecordTable.prototype, "keyOf");

  const page = scanSlots(
    { slots: [SLOT], after: hashCursor(0), prefix: "{t}77", limit: 50 },
    parts,
    () => true,
  );

  expect(page!.keys).toHaveLength(11);
  expect(keyOf).toHaveBeenCalledTimes(11);
});

test.each([2, 20])("scanSlots lists all keys in pages of %i when several share each hash", (limit) => {
  const keys = KEYS.slice(0, 500);
  const parts = { store: storeOf(keys, colliding), wallMs: 1 };
  const listed = new Set<string>();

  for (let after = hashCursor(0); after !== ""; ) {
    const page = scanSlots({ slots: [SLOT], after, prefix: "", limit }, parts, () => true)!;
    expect(page.keys.length).toBeLessThanOrEqual(limit);
    for (const key of page.keys) listed.add(key);
    after = page.after;
  }

  expect([...listed].sort()).toEqual(keys.sort());
});

test("StoreEncoder reads each key of a large slot once", () => {
  const encoder = new StoreEncoder(large, new FrameBuffer(2 ** 20));

  expectLinear(STEP_ENTRIES_MAX, () => {
    encoder.step();
    return encoder.isDone;
  });

  expect(encoder.entryCount).toBe(KEYS.length);
});
