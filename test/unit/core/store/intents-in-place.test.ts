// Write intents that leave a large value where it is in the store.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { utf8Bytes } from "../../../../src/base/text/utf8.ts";
import { Collection } from "../../../../src/core/collections/collection.ts";
import {
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
} from "../../../../src/core/collections/collection-format.ts";
import { revisionOfMembers } from "../../../../src/core/collections/revision.ts";
import { byMembers, packSelection, parseSelected } from "../../../../src/core/collections/selection.ts";
import type { WriteRequest } from "../../../../src/core/messages/requests.ts";
import type { Entry, TransactionItem } from "../../../../src/core/messages/values.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { HEAD } from "../../../../src/core/store/value-head.ts";
import {
  isPartialIntent,
  prepareChange,
  readPrepared,
  recordKeyOf,
  settledEntry,
  type TransactionOutcome,
} from "../../../../src/core/store/write-intents.ts";
import { applyPrepare } from "../../../../src/core/write/apply-prepare.ts";
import { NO_LIMITS } from "../../../../src/core/write/collection-edits.ts";
import { JournalEncoder } from "../../../../src/disk/journal-format.ts";
import { JournalReplay } from "../../../../src/disk/journal-replay.ts";
import { FRAME_HEADER_BYTES, paddedLength, readFrameHeader } from "../../../../src/disk/snapshot-format.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, version, WALL_MS } from "../fixture.ts";

const hashes = await loadHashes();
const SLOT = slotOfKey("k");
const memberOf = (id: number): MemberRecord => [utf8Bytes(`member-${id}`), NO_PAYLOAD];
const setOf = (size: number): Uint8Array =>
  packRecords(
    "set",
    Array.from({ length: size }, (_, id) => memberOf(id)),
  );
const [LARGE_SET, SMALL_SET, PLAIN] = [setOf(5_000), setOf(200), new Uint8Array(100_000).fill(7)];
const hex = (bytes: Uint8Array | undefined): string | undefined =>
  bytes && Buffer.from(bytes).toString("hex");

const REVISION = revisionOfMembers(
  "set",
  { removed: [memberOf(3)], put: [memberOf(-1)] },
  { version: 0, expiresAt: 0 },
);
const ITEMS = {
  revise: { value: REVISION.members, isRevision: true },
  read: { isRead: true },
  delete: {},
  replace: { value: new Uint8Array(300_000).fill(9), expiresAt: 2 * WALL_MS },
} as const satisfies Record<string, Partial<TransactionItem>>;

function storeWith(value: Uint8Array, expiresAt = 0): SegmentStore {
  const store = new SegmentStore({ bytesMax: 8 * 1024 * 1024 }, hashes);
  store.merge(SLOT, entry({ key: "k", version: version(1), format: 0, value, expiresAt }), 0);
  return store;
}

/** Prepares the key as a proposer does, and returns the write intent that it would send. */
function prepare(store: SegmentStore, fields: Partial<TransactionItem>, isInPlace = true): Entry {
  const item = {
    key: "k",
    condition: "version",
    ifVersion: version(1),
    isRead: false,
    value: undefined,
  } as const;
  const change = prepareChange({ ...item, format: 0, expiresAt: 0, ...fields }, recordKeyOf("t"), WALL_MS);
  const held = store.peek(SLOT, "k", isInPlace ? HEAD : undefined)!;
  const { content, patch } = applyPrepare({ key: "k", change } as WriteRequest, held, {
    ...{ wallMs: WALL_MS, limits: () => NO_LIMITS, alwaysWritesTombstone: false, isInvalidated: () => false },
    stored: isInPlace && fields.isRevision ? store.openCollection(SLOT, "k") : undefined,
    isInPlace,
  });
  const intent = entry({ ...content, version: version(2) });
  expect(store.merge(SLOT, intent, WALL_MS, patch && { patch: { base: held, bytes: patch } }).status).toBe(
    "stored",
  );
  return intent;
}

function settle(store: SegmentStore, outcome: TransactionOutcome): void {
  const intent = store.peek(SLOT, "k", HEAD)!;
  const options = isPartialIntent(intent) ? { patch: { base: intent, bytes: NO_PAYLOAD } } : undefined;
  store.merge(SLOT, settledEntry(intent, outcome), WALL_MS, options);
}

function contentOf(store: SegmentStore): object {
  const found = store.peek(SLOT, "k");
  return { ...found, value: hex(found?.value) };
}

const CASES = Object.entries({
  "a large set": LARGE_SET,
  "a small set": SMALL_SET,
  "a large value": PLAIN,
}).flatMap(([what, value]) =>
  Object.entries(ITEMS)
    .filter(([name]) => name !== "revise" || value !== PLAIN)
    .map(([name, item]) => ({ what, value, name, item })),
);

test.each(CASES)("an intent to $name $what in place reads and ends like a whole one", ({ value, item }) => {
  for (const outcome of ["committed", "aborted", "lost"] as const) {
    const [inPlace, whole] = [storeWith(value), storeWith(value)];

    prepare(inPlace, item);
    prepare(whole, item, false);
    expect(contentOf(inPlace)).toEqual(contentOf(whole));

    for (const store of [inPlace, whole]) settle(store, outcome);
    expect(contentOf(inPlace)).toEqual(contentOf(whole));
  }
});

test("an intent to revise a large set has only the change, and a selection reads both of its versions", () => {
  const store = storeWith(LARGE_SET);

  const intent = prepare(store, ITEMS.revise);

  const select = packSelection("set", byMembers([memberOf(3)[0], memberOf(4)[0]]), WALL_MS);
  const { before, after } = readPrepared(store.peek(SLOT, "k", select)?.value);
  expect([before, after].map((each) => parseSelected(each)?.found.size)).toEqual([2, 1]);
  expect(intent.value!.length).toBeLessThan(200);
});

test("an aborted intent over an expired value does not bring that value back", () => {
  const store = storeWith(PLAIN, WALL_MS - 1);

  prepare(store, { ...ITEMS.replace, condition: "none" });
  settle(store, "aborted");

  expect(store.peek(SLOT, "k")?.value).toBeUndefined();
});

test("a full store evicts other values, and keeps an intent in place", () => {
  const store = storeWith(LARGE_SET);
  prepare(store, ITEMS.revise);

  for (let index = 0; index < 3_000; index++) {
    const other = entry({
      key: `other-${index}`,
      version: version(3 + index),
      value: new Uint8Array(10_000),
    });
    expect(store.merge(slotOfKey(other.key), other, WALL_MS).status).toBe("stored");
  }
  settle(store, "committed");

  expect(store.stats().evictionsTotal).toBeGreaterThan(1_000);
  expect(Collection.open(store.peek(SLOT, "k")!)?.rankOf(memberOf(-1)[0])).toBe(4_999);
});

test.each([
  ["keeps a set whose transaction has committed", true],
  ["drops a set whose transaction is undecided", false],
])("the replay of a journal with values %s", (_title, isCommitted) => {
  const [store, restored, journal] = [storeWith(LARGE_SET), storeWith(LARGE_SET), new JournalEncoder()];
  journal.valueBytesLeft = 2_000;
  store.setJournal(journal);
  prepare(store, ITEMS.revise);
  if (isCommitted) settle(store, "committed");

  const replay = new JournalReplay(
    restored,
    new SegmentStore({ bytesMax: 8 * 1024 * 1024 }, hashes),
    WALL_MS,
  );
  for (let frames = journal.take(); frames.length > 0; ) {
    const header = readFrameHeader(frames, 0);
    const end = FRAME_HEADER_BYTES + header.length;
    replay.take(header, frames.subarray(FRAME_HEADER_BYTES, end));
    frames = frames.subarray(FRAME_HEADER_BYTES + paddedLength(header.length));
  }
  replay.forgetIntents([]);

  expect(contentOf(restored)).toEqual(isCommitted ? contentOf(store) : { value: undefined });
});
