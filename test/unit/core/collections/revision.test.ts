import fc from "fast-check";
import { expect, test } from "vitest";
import { Collection } from "../../../../src/core/collections/collection.ts";
import {
  type CollectionKind,
  fieldPayload,
  NO_PAYLOAD,
  packRecords,
  scorePayload,
} from "../../../../src/core/collections/collection-format.ts";
import { revisionOf } from "../../../../src/core/collections/revision.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { BatchEditor } from "../../../../src/core/write/batch-editor.ts";
import { applyEdit, MALFORMED } from "../../../../src/core/write/collection-edits.ts";

const LIMITS = { bytesMax: 1_000_000, membersMax: 1_000 };
const SCORES = [0, -0, 1, 2, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];

function add(collection: Collection, [name, value]: readonly [number, number]): void {
  const { kind, size } = collection;
  const member = Buffer.from(`member ${name}`);
  if (kind === "list") collection.insert(value % 2 === 0 ? 0 : size, member, NO_PAYLOAD);
  else
    collection.put(
      member,
      {
        set: NO_PAYLOAD,
        sortedSet: scorePayload(SCORES[value]!),
        hash: fieldPayload(1, Uint8Array.of(value), 1_000 * value),
      }[kind],
    );
}

function filled(kind: CollectionKind): Collection {
  const collection = Collection.empty(kind);
  for (let name = 0; name < 100; name++) add(collection, [name, name % SCORES.length]);
  return collection;
}

const entryOf = (collection: Collection, expiresAt = 0) => ({
  ...collection.encode(),
  version: 7,
  expiresAt,
});

test.each(["hash", "set", "sortedSet", "list"] as const)(
  "revisionOf reproduces a changed %s byte for byte",
  (kind) => {
    const changes = fc.array(fc.tuple(fc.boolean(), fc.nat(120), fc.nat(SCORES.length - 1)), {
      maxLength: 8,
    });
    const property = fc.property(changes, (list) => {
      const changed = filled(kind);
      const read = entryOf(changed);
      for (const [isAdded, name, value] of list) {
        const rank = kind === "list" ? (name % 2) * (changed.size - 1) : name % changed.size;
        if (isAdded) add(changed, [name, value]);
        else changed.removeRanks(rank, rank + 1);
      }

      const revision = revisionOf(read, entryOf(changed, 5));

      // A list that lost elements at its start and gained others there is sent whole.
      fc.pre(revision !== undefined || kind !== "list");
      const editor = new BatchEditor(() => LIMITS);
      const decision = editor.decide(revision!, read, 0);
      expect(decision).toMatchObject({ type: "write", expiresAt: 5 });
      expect(decision.type === "write" && editor.finish(decision.value).value).toEqual(
        changed.encode().value,
      );
    });

    fc.assert(property, { seed: 1, numRuns: 200, maxSkipsPerRun: 1 });
  },
);

test("A revision keeps the expiry when the collection has a stale period", () => {
  const read = entryOf(filled("set"), 600_000);
  const value = withMetadata(read.value!, read.format, { staleMs: 60_000, loadMs: 0, tags: [] });
  const stored = { ...read, value, expiresAt: 660_000 };

  const decision = new BatchEditor(() => LIMITS).decide(revisionOf(read, read)!, stored, 0);

  expect(decision).toMatchObject({ type: "write", expiresAt: stored.expiresAt });
});

test("A revision changes nothing when the key is absent or has another version", () => {
  const read = entryOf(filled("set"));

  for (const current of [undefined, { ...read, version: 8 }])
    expect(new BatchEditor(() => LIMITS).decide(revisionOf(read, read)!, current, 0)).toEqual({
      type: "keep",
      outcome: false,
    });
});

test.each([
  ["an unknown operation", 9, packRecords("set", [])],
  ["no header", 1, Uint8Array.of(1)],
  ["an invalid payload", 1, packRecords("set", [[Uint8Array.of(1), Uint8Array.of(1)]])],
])("A revision is refused whole when its second edit has %s", (_, operation, bytes) => {
  const set = filled("set");
  const read = entryOf(set);
  const removal = packRecords("set", [[set.member(0), NO_PAYLOAD]]);
  const members = packRecords("set", [
    [Uint8Array.of(0), removal],
    [Uint8Array.of(operation), bytes],
  ]);

  expect(applyEdit(set, { ...revisionOf(read, read)!, members }, LIMITS)).toBe(MALFORMED);
  expect(entryOf(set)).toEqual(read);
});
