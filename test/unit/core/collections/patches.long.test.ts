// Patches and partial reads: in a collection, in the store, and between three replicas.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { asciiText, utf8Bytes } from "../../../../src/base/text/utf8.ts";
import { Collection } from "../../../../src/core/collections/collection.ts";
import {
  COLLECTION_KINDS,
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  fieldPayload,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  scorePayload,
} from "../../../../src/core/collections/collection-format.ts";
import { applyPatch, patchOf } from "../../../../src/core/collections/collection-patch.ts";
import { outlineOf, wholeValueOf } from "../../../../src/core/collections/open-collection.ts";
import { RankList } from "../../../../src/core/collections/rank-list.ts";
import {
  boundOf,
  byMembers,
  byRanks,
  packSelection,
  parseSelected,
  parseSelection,
  ranksBetween,
  select,
  selectionOf,
} from "../../../../src/core/collections/selection.ts";
import type { CollectionEdit, Entry } from "../../../../src/core/messages/values.ts";
import { asPinned } from "../../../../src/core/shared/entry-metadata.ts";
import { isLive } from "../../../../src/core/store/entry.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { applyEdit } from "../../../../src/core/write/collection-edits.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { encodeFrame } from "../../../../src/wire/codec.ts";
import { budget } from "../../../support/budget.ts";
import { entry, version, WALL_MS } from "../fixture.ts";
import { Trio } from "../trio.ts";

const hashes = await loadHashes();
const SLOT = slotOfKey("k");
const hex = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString("hex");
const namesOf = (found: Collection): string[] =>
  ranksBetween(0, found.size).map((rank) => asciiText(found.member(rank)));

function recordOf(kind: CollectionKind, id: number, expiresAt = 0): MemberRecord {
  const payload = kind === "hash" ? fieldPayload(1, utf8Bytes("value"), expiresAt) : scorePayload(expiresAt);
  return [utf8Bytes(`m${id}`), kind === "set" || kind === "list" ? NO_PAYLOAD : payload];
}

function filled(kind: CollectionKind, size: number): Collection {
  const collection = Collection.empty(kind);
  for (let id = 0; id < size; id++) collection.put(...recordOf(kind, id));
  return collection;
}

/** Makes a few random changes, and returns their patch. The caller commits them or rolls them back. */
function change(collection: Collection, chance: Prng): Uint8Array {
  collection.begin();
  for (let left = chance.below(4); left > 0; left--) {
    const rank = chance.below(collection.size);
    const record = recordOf(collection.kind, chance.below(900), chance.below(3) * 2 * WALL_MS);
    if (chance.below(4) === 0)
      collection.removeRanks(rank, Math.min(collection.size, rank + chance.below(3)));
    else if (collection.kind === "list") collection.insert(rank, ...record);
    else collection.put(...record);
  }
  return patchOf(collection);
}

function adding(...ids: readonly number[]): CollectionEdit {
  const members = packRecords(
    "set",
    ids.map((id) => recordOf("set", id)),
  );
  return { type: "edit", operation: "put", members, by: 0, ttlMs: 0, metadata: undefined };
}

test("RankList holds what an array holds while its blocks split and empty", () => {
  const chance = new Prng(1);
  const model = ranksBetween(0, 3_000);
  const list = new RankList(Uint32Array.from(model));

  for (const target of [9_000, 10, 0, 5_000]) {
    while (model.length !== target) {
      const rank = chance.pick([0, chance.below(model.length + 1), model.length])!;
      if (model.length < target) {
        list.insert(rank, target + model.length);
        model.splice(rank, 0, target + model.length);
      } else if (model.splice(rank, 1).length > 0) list.remove(rank);
    }
    expect(ranksBetween(0, list.size).map((rank) => list.at(rank))).toEqual(model);
  }
});

describe.each(COLLECTION_KINDS)("A %s", (kind) => {
  test("is restored by rollback, and changed in the same way by the patch", () => {
    const chance = new Prng(2);
    const collection = filled(kind, 100);

    for (let round = 0; round < 300; round++) {
      const before = hex(collection.encode().value);
      const patch = change(collection, chance);
      const after = hex(collection.encode().value);
      collection.rollback();

      expect(hex(collection.encode().value)).toBe(before);
      expect([applyPatch(collection, patch), hex(collection.encode().value)]).toEqual([true, after]);
    }
  });

  test("survives damaged patches and selections", () => {
    const operands = [boundOf(0, "before"), boundOf(1, "after")];
    const damage = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2, 5, 8, 0x7f, 0x80, 0xff)), {
      maxLength: 3,
    });
    const types = fc.constantFrom("members", "rank", "score", "lex", "scan", "random");
    const property = fc.property(fc.nat(), types, damage, (seed, type, changes) => {
      const collection = filled(kind, 12);
      const patch = change(collection, new Prng(seed));
      collection.rollback();
      const packed = packSelection(kind, selectionOf(type, { operands, count: 3 }), WALL_MS);
      for (const bytes of [patch, packed]) for (const [at, byte] of changes) bytes[at % bytes.length] = byte;

      applyPatch(collection, patch);
      const parsed = parseSelection(kind, packed);
      if (parsed !== undefined) select(collection, ...parsed);

      expect(collection.encode().value?.length ?? 12).toBe(collection.byteLength);
    });
    fc.assert(property, { numRuns: Number(process.env.FUZZ_RUNS ?? budget(500)) });
  });

  test.each([false, true])(
    "is read back intact after each patch in a full store (pinned: %s)",
    (isPinned) => {
      const chance = new Prng(3);
      const store = new SegmentStore({ bytesMax: 192 * 1024, segmentBytes: 2_048 }, hashes);
      const placeholder = isPinned ? asPinned({ format: 0, value: NO_PAYLOAD }).value : NO_PAYLOAD;
      const open = { placeholder, collection: filled(kind, 400) };
      const at = (n: number, value: Uint8Array | undefined): Entry =>
        entry({ format: 0, value, version: version(n) });
      store.merge(SLOT, at(0, wholeValueOf(open)), WALL_MS);

      for (let round = 1; round < 500; round++) {
        const patch = { base: at(round - 1, undefined), bytes: change(open.collection, chance) };
        open.collection.commit();
        expect(store.merge(SLOT, at(round, outlineOf(open)), WALL_MS, { patch }).status).toBe("stored");
        const key = `filler${round}`;
        store.merge(slotOfKey(key), { ...at(round, new Uint8Array(1_000)), key }, WALL_MS);
        // Drops the decoded copy, so that the patches are replayed from the log.
        if (round % 7 === 0) store.sweep(WALL_MS + round * 60_000, 10);

        const whole = wholeValueOf(open);
        expect([hex(store.peek(SLOT, "k")?.value), store.head(SLOT, "k")?.size]).toEqual([
          hex(whole),
          whole?.length,
        ]);
      }
      expect(store.stats().evictionsTotal).toBeGreaterThan(100);
      expect(store.stats().pinnedBytes).toBeLessThan(2 * open.collection.byteLength);
    },
  );
});

test("SegmentStore.merge refuses a patch of another version or with another result, and keeps the value", () => {
  const store = new SegmentStore({ bytesMax: 2 ** 20 }, hashes);
  const collection = filled("set", 400);
  const base = entry(collection.encode());
  store.merge(SLOT, base, WALL_MS);
  collection.begin();
  collection.removeRanks(0, 1);
  const next = { ...base, version: version(2), value: outlineOf({ placeholder: NO_PAYLOAD, collection }) };
  const bytes = patchOf(collection);

  for (const patch of [
    { base: { ...base, version: version(1) }, bytes },
    { base, bytes: Buffer.concat([bytes, bytes]) },
  ])
    expect(store.merge(SLOT, next, WALL_MS, { patch }).status).toBe("newer");

  expect(store.openCollection(SLOT, "k")?.collection.size).toBe(400);
});

test("a scan returns each lasting member once, while the set grows and another replica continues", () => {
  let set = filled("set", 1_000);
  const lasting = namesOf(set);
  const pages: string[][] = [];

  for (let start = 0; start !== 0 || pages.length === 0; ) {
    const { found, position } = select(set, selectionOf("scan", { start, count: 100 }), WALL_MS);
    pages.push(namesOf(found));
    start = position;
    for (let left = 100; left > 0; left--) set.put(...recordOf("set", -set.size));
    set = Collection.open(set.encode())!;
  }

  expect(
    pages
      .flat()
      .filter((name) => !name.includes("-"))
      .sort(),
  ).toEqual(lasting.sort());
  expect(Math.max(...pages.map(({ length }) => length))).toBeLessThan(110);
});

test("reads skip expired fields, and the store frees a hash with its last field", () => {
  const hash = Collection.empty("hash");
  for (const id of [1, 2, 3]) hash.put(...recordOf("hash", id, WALL_MS + id));
  const store = new SegmentStore({ bytesMax: 2 ** 20 }, hashes);
  store.merge(SLOT, entry(hash.encode()), WALL_MS);
  const named = byMembers(["m1", "m3"].map(utf8Bytes));

  for (const selection of [named, byRanks(0, -1), selectionOf("scan"), selectionOf("random", { count: 1 })]) {
    const { found, size } = parseSelected(
      store.peek(SLOT, "k", packSelection("hash", selection, WALL_MS + 2))!,
    )!;
    expect([namesOf(found), size]).toEqual([["m3"], 1]);
  }
  for (const [ms, count] of [
    [2, 1],
    [3, 0],
  ] as const) {
    expect(Number(isLive(store.peek(SLOT, "k")!, WALL_MS + ms))).toBe(count);
    store.sweep(WALL_MS + ms, 100);
    expect(store.stats().entries).toBe(count);
  }
});

test("applyEdit names the limit when one edit has too many members", () => {
  const members = packRecords("set", new Array(COLLECTION_MEMBERS_MAX + 1).fill(recordOf("set", 0)));
  const limits = { bytesMax: 2 ** 23, membersMax: COLLECTION_MEMBERS_MAX };

  expect(applyEdit(Collection.empty("set"), { ...adding(), members }, limits)).toMatchObject({
    code: "ERR_TOO_LARGE",
    message: "The write names 1048577 members, more than the 1048576 allowed",
  });
});

describe("Three replicas of a set of 5,000 members", () => {
  function setUp() {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a", "b", "c");
    trio.write(key, adding(...ranksBetween(0, 5_000)));
    trio.sent.length = 0;
    const sizes = () => ["a", "b", "c"].map((member) => Collection.open(trio.entryIn(member, key)!)?.size);
    const sentWhole = () =>
      trio.sent.filter(({ message }) => encodeFrame([message]).length > 300).map(({ to }) => to);
    const readSize = (): number | undefined => {
      const select = packSelection("set", byMembers([]), WALL_MS);
      const request = {
        kind: "get",
        id: 99,
        key,
        read: "quorum",
        want: "value",
        select,
        notAfter: 0,
      } as const;
      trio.coordinator.reads.get(request, { type: "client", client: 1, id: 99 }, trio.now);
      trio.deliver();
      const reply = trio.reply(99);
      return reply?.kind === "got" ? (parseSelected(reply) ?? Collection.open(reply))?.size : undefined;
    };
    return { trio, key, sizes, sentWhole, readSize };
  }

  test("exchange no whole value for an edit, a touch, an edit without effect, or a read", () => {
    const { trio, key, sizes, sentWhole, readSize } = setUp();

    const ids = [adding(-1), { type: "touch", ttlMs: 9_000 } as const, adding(-1)].map((each) =>
      trio.write(key, each),
    );

    expect(ids.map((id) => trio.reply(id))).toMatchObject([
      { outcome: 1 },
      { outcome: true },
      { outcome: false },
    ]);
    expect([readSize(), sizes(), sentWhole()]).toEqual([5_001, [5_001, 5_001, 5_001], []]);
    for (const { message } of trio.sent)
      expect(message).toHaveProperty(message.kind === "read" ? "select" : "patch");
  });

  test("exchange no whole value in a prepare phase", () => {
    const { trio, key, sizes, sentWhole } = setUp();
    trio.a.view.mayBeClearedElsewhere = () => true;

    trio.write(key, adding(-1));

    expect([sizes(), sentWhole()]).toEqual([[5_001, 5_001, 5_001], []]);
    expect(trio.sent[0]!.message).toMatchObject({ kind: "promise", select: new Uint8Array(0) });
  });

  test.each([
    ["a retry without effect is sealed", ["a", "b", "c"]],
    ["only the coordinator has the newest version", ["a"]],
  ])("store the whole value again when %s", (_, holders) => {
    const { trio, key, sizes } = setUp();
    for (const member of holders)
      trio.put(member, entry({ key, ...filled("set", 4_000).encode(), version: version(1_500) }));

    const id = trio.write(key, adding(7), { attempt: 2, begunAt: 900 });
    trio.run(200);

    expect([trio.reply(id), sizes()]).toMatchObject([{ outcome: false }, [4_000, 4_000, 4_000]]);
  });

  test("get large edits that arrive together in separate batches", () => {
    const { trio, key } = setUp();
    trio.isGathering = true;

    for (const id of [-1, -2]) trio.write(key, adding(...new Array(16_384).fill(id)));
    trio.deliver();

    expect(trio.sent.filter(({ to }) => to === "b")).toHaveLength(2);
  });

  test("send the whole value once, and only to the replica that missed a patch", () => {
    const { trio, key, sizes, sentWhole } = setUp();
    trio.lose("c");
    trio.write(key, adding(-1));
    trio.a.usable.add("c");

    for (const id of [-2, -3, -4]) trio.write(key, adding(id));

    expect([sizes(), sentWhole(), trio.a.hints.count]).toEqual([[5_004, 5_004, 5_004], ["c"], 0]);
  });

  test("repair with the whole value when a partial read finds them different", () => {
    const { trio, key, sizes, readSize } = setUp();
    trio.put("b", entry({ key, ...filled("set", 4_000).encode(), version: version(1_500) }));
    trio.lose("c");

    expect([readSize(), sizes()]).toEqual([4_000, [4_000, 4_000, 5_000]]);
  });

  test("add a member that only the coordinator's stale copy still has", () => {
    const { trio, key, sizes } = setUp();
    for (const member of ["b", "c"])
      trio.put(member, entry({ key, ...filled("set", 4_000).encode(), version: version(1_500) }));

    const id = trio.write(key, adding(4_500));
    trio.run(200);

    expect([trio.reply(id), sizes()]).toMatchObject([{ outcome: 1 }, [4_001, 4_001, 4_001]]);
  });
});
