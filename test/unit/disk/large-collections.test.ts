// A snapshot encodes a large collection in steps, between which the collection may change.

import { hash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { utf8Bytes } from "../../../src/base/text/utf8.ts";
import type { Collection } from "../../../src/core/collections/collection.ts";
import { NO_PAYLOAD, packRecords } from "../../../src/core/collections/collection-format.ts";
import { patchOf } from "../../../src/core/collections/collection-patch.ts";
import { outlineOf } from "../../../src/core/collections/open-collection.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import { RecordWriter, unpackEntries } from "../../../src/core/store/packed-records.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { prepareChange, preparedOver, settledEntry } from "../../../src/core/store/write-intents.ts";
import {
  FRAME_HEADER_BYTES,
  FrameBuffer,
  readFrameHeader,
  readSlot,
} from "../../../src/disk/snapshot-format.ts";
import { unpack } from "../../../src/disk/snapshot-slot-loader.ts";
import { SnapshotStream } from "../../../src/disk/snapshot-stream.ts";
import { StoreEncoder } from "../../../src/disk/store-encoder.ts";
import { entry, fill, newFolder, newStore, WALL_MS, write } from "./fixture.ts";

const KEY = "{index}";
const SLOT = slotOfKey(KEY);
const memberOf = (id: number): Uint8Array => utf8Bytes(`member-${id}`.padEnd(500, "x"));
const MEMBERS = packRecords(
  "set",
  Array.from({ length: 4_000 }, (_, id) => [memberOf(id), NO_PAYLOAD]),
);
const INDEX = entry(KEY, 1, {
  format: 0,
  value: withMetadata(MEMBERS, 0, { staleMs: 0, loadMs: 0, tags: [{ hash: 1, text: utf8Bytes("tag") }] }),
  expiresAt: 2 * WALL_MS,
});

const plain = (each: Entry | undefined): object => ({
  ...each,
  value: each?.value && hash("sha1", each.value),
});

function patch(store: Store, change: (set: Collection) => void): void {
  const [base, open] = [store.head(SLOT, KEY)!, store.openCollection(SLOT, KEY)!];
  open.collection.begin();
  change(open.collection);
  const [bytes, value] = [patchOf(open.collection), outlineOf(open)];
  open.collection.rollback();
  store.merge(SLOT, { ...INDEX, version: base.version + 1, value }, WALL_MS, { patch: { base, bytes } });
}

function patchedStore(): Store {
  const store = newStore();
  fill(store, [INDEX]);
  patch(store, (set) => {
    for (let id = 0; id < 4_000; id += 97) set.remove(memberOf(id));
    set.put(memberOf(-1), NO_PAYLOAD);
  });
  return store;
}

/** Encodes the store, and returns the entries of its first frame. */
function encode(store: Store, afterStep: (encoder: StoreEncoder, frames: FrameBuffer) => void): Entry[] {
  const frames = new FrameBuffer(1024);
  for (const encoder = new StoreEncoder(store, frames); !encoder.isDone; afterStep(encoder, frames))
    encoder.step();
  const header = readFrameHeader(frames.bytes, 0);
  const payload = frames.bytes.subarray(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + header.length);
  return Array.from(readSlot(header, payload).entries, unpack);
}

test("StoreEncoder.step writes a part of a large collection, of the version with which it began", () => {
  const store = patchedStore();
  const before = store.peek(SLOT, KEY);
  const lengths: number[] = [];

  const [saved] = encode(store, ({ state }, { length }) => {
    if (state !== "open") return;
    lengths.push(length);
    patch(store, (set) => {
      set.removeRanks(set.size - 100, set.size);
      set.put(memberOf(-length), NO_PAYLOAD);
    });
  });

  expect(plain(saved)).toEqual(plain(before));
  expect(lengths.length).toBeGreaterThan(10);
});

test.each([
  ["its outcome if it ends soon", 3, false],
  ["its write intent if it stays undecided", Number.POSITIVE_INFINITY, true],
])("StoreEncoder writes of a transaction on a large value %s", (_, endsAfter, isIntent) => {
  const store = newStore();
  const item = { ...INDEX, condition: "none", ifVersion: 0, isRead: true } as const;
  const intent = entry(KEY, 2, preparedOver(prepareChange(item, "\0tx:1", WALL_MS).value, INDEX));
  const outcome = settledEntry(intent, "committed");
  fill(store, [intent]);
  let waits = 0;

  const [saved] = encode(store, ({ state }) => {
    if (state === "waiting" && ++waits === endsAfter) fill(store, [outcome]);
  });

  expect(plain(saved)).toEqual(plain(isIntent ? intent : outcome));
});

test("a snapshot keeps large values among the other entries of their slot", async () => {
  const [store, copy, file] = [patchedStore(), newStore(), join(await newFolder(), "snapshot")];
  const others = ["a", "b", "c", "d"].map((name) => entry(`${KEY}${name}`, 1));
  fill(store, [...others, entry(`${KEY}bytes`, 1, { value: MEMBERS.subarray(1) })]);
  await write(file, store);

  new SnapshotStream(copy).write(await readFile(file));

  const keys = Array.from(store.heads(SLOT), ({ key }) => key);
  expect(keys.map((key) => plain(copy.peek(SLOT, key)))).toEqual(
    keys.map((key) => plain(store.peek(SLOT, key))),
  );
});

test("Store.stream gives a slot copy the entry that peek returns", () => {
  const [store, records] = [patchedStore(), new RecordWriter()];

  records.entry(SLOT, store.stream(SLOT, KEY)!);

  expect(unpackEntries(records.bytes).map(plain)).toEqual([plain(store.peek(SLOT, KEY))]);
});
