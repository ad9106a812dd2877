// Tests loading a snapshot while it arrives.

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { SnapshotReader } from "../../../src/disk/snapshot-reader.ts";
import { SnapshotStream } from "../../../src/disk/snapshot-stream.ts";
import { FIXTURE_HEAD, fixtureStore } from "../../support/fixtures/snapshot-1.ts";
import { contentOf, entry, fill, newFolder, newStore, WALL_MS, write } from "./fixture.ts";

async function snapshotOf(store: Store): Promise<Buffer> {
  const file = join(await newFolder(), "snapshot");
  await write(file, store, FIXTURE_HEAD);
  return readFile(file);
}

test.each([7, 45_000])(
  "SnapshotStream loads entries and invalidations from chunks of %i bytes",
  async (size) => {
    const [store, copy] = [fixtureStore(), newStore()];
    const [bytes, stream] = [await snapshotOf(store), new SnapshotStream(copy)];

    for (let at = 0; at < bytes.length; at += size) stream.write(bytes.subarray(at, at + size));

    expect([stream.end(), contentOf(copy)]).toEqual([FIXTURE_HEAD, contentOf(store)]);
    expect([...copy.invalidations.since(0, 100)]).toEqual([...store.invalidations.since(0, 100)]);
  },
);

test("a snapshot keeps a lock that is older than its slot's clear", async () => {
  const [store, copy, slot] = [newStore(), newStore(), slotOfKey("lock:a")];
  const value = withMetadata(Uint8Array.of(1), 2, {
    staleMs: 0,
    loadMs: 0,
    tags: [],
    isEvictionExempt: true,
  });
  const lock = entry("lock:a", 10, { format: 0, value });
  store.merge(slot, lock, WALL_MS);
  store.clear(slot, lock.version + 1);

  new SnapshotStream(copy).write(await snapshotOf(store));

  expect([copy.peek(slot, "lock:a"), copy.clearedVersion(slot)]).toEqual([lock, lock.version + 1]);
});

test("SnapshotStream throws for a truncated or damaged snapshot", async () => {
  const bytes = await snapshotOf(fixtureStore());
  const truncated = new SnapshotStream(newStore());

  truncated.write(bytes.subarray(0, -1));
  bytes[40]! ^= 1;

  expect(() => truncated.end()).toThrow("is truncated");
  expect(() => new SnapshotStream(newStore()).write(bytes)).toThrow("is damaged");
});

test.each([
  [20, 10],
  [20, 30_000],
  [2_500, 300],
])("a file and a stream keep the use counts of a slot with %i values of %i bytes", async (count, size) => {
  const [store, loaded, streamed] = [newStore(), newStore(), newStore()];
  const [slot, file] = [slotOfKey("{a}"), join(await newFolder(), "snapshot")];
  for (let index = 0; index < count; index++) {
    fill(store, [entry(`{a}${index}`, 1, { value: new Uint8Array(size) })]);
    for (let reads = index % 4; reads > 0; reads--) store.get(slot, `{a}${index}`, WALL_MS);
  }

  await write(file, store);
  const reader = await SnapshotReader.open(file);
  await reader.load(loaded).finally(() => reader.close());
  new SnapshotStream(streamed).write(await readFile(file));

  expect(store.usedHashes(slot)).toHaveLength(1.5 * count);
  for (const copy of [loaded, streamed])
    expect(copy.usedHashes(slot).toSorted()).toEqual(store.usedHashes(slot).toSorted());
});
