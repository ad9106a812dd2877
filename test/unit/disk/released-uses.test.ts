// Opens what 0.6.0 and 0.9.0 added to a snapshot (`test/support/fixtures/write-release.mjs`).

import { join } from "node:path";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { dataVersionOf } from "../../../src/core/shared/entry-metadata.ts";
import { snapshotNames } from "../../../src/disk/data-folder.ts";
import { SnapshotReader } from "../../../src/disk/snapshot-reader.ts";
import { newStore } from "./fixture.ts";

const FIXTURES = join(import.meta.dirname, "../../support/fixtures");

test.each([
  ["0.9.0", /^1bf9bffcd15a4771$/],
  ["0.11.0", /^[0-9a-f]{16}$/],
  ["0.12.0", /^[0-9a-f]{16}$/],
])(
  "SnapshotReader loads the use counts, data versions and folder's identity of %s",
  async (release, folderId) => {
    const [data, store] = [join(FIXTURES, release, "data"), newStore()];
    const reader = await SnapshotReader.open(join(data, (await snapshotNames(data))[0]!));

    const { head, slotsDamaged } = await reader.load(store).finally(() => reader.close());

    expect(slotsDamaged).toBe(0);
    expect(head.folderId).toMatch(folderId);
    // The export has read each entry once more.
    expect(["unread", "read twice"].map((key) => store.usedHashes(slotOfKey(key)).length)).toEqual([1, 3]);
    const touched = store.peek(slotOfKey("session"), "session")!;
    expect(dataVersionOf(touched)).toBeLessThan(touched.version);
  },
);
