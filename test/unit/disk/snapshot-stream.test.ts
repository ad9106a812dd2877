// Tests loading a snapshot while it arrives.

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { Store } from "../../../src/core/store/store.ts";
import { SnapshotStream } from "../../../src/disk/snapshot-stream.ts";
import { FIXTURE_HEAD, fixtureStore } from "../../support/fixtures/snapshot-1.ts";
import { contentOf, newFolder, newStore, write } from "./fixture.ts";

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

test("SnapshotStream throws for a truncated or damaged snapshot", async () => {
  const bytes = await snapshotOf(fixtureStore());
  const truncated = new SnapshotStream(newStore());

  truncated.write(bytes.subarray(0, -1));
  bytes[40]! ^= 1;

  expect(() => truncated.end()).toThrow("is truncated");
  expect(() => new SnapshotStream(newStore()).write(bytes)).toThrow("is damaged");
});
