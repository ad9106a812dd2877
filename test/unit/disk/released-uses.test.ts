// Opens what 0.9.0 added to a snapshot (`test/support/fixtures/write-release.mjs`).

import { join } from "node:path";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { SnapshotReader } from "../../../src/disk/snapshot-reader.ts";
import { newStore } from "./fixture.ts";

const DATA = join(import.meta.dirname, "../../support/fixtures/0.9.0/data");

test("SnapshotReader loads the use counts and the folder's identity from a snapshot of 0.9.0", async () => {
  const store = newStore();
  const reader = await SnapshotReader.open(join(DATA, "snapshot-0001799085779237.ringhold"));

  const { head, slotsDamaged } = await reader.load(store).finally(() => reader.close());

  expect(slotsDamaged).toBe(0);
  expect(head.folderId).toBe("1bf9bffcd15a4771");
  // The export has read each entry once more.
  expect(["unread", "read twice"].map((key) => store.usedHashes(slotOfKey(key)).length)).toEqual([1, 3]);
});
