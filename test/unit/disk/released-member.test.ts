// Opens the snapshot that a member of a cluster of 0.5.0 wrote (`test/support/fixtures/write-member.mjs`).

import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { SnapshotReader } from "../../../src/disk/snapshot-reader.ts";
import { newFolder, newStore } from "./fixture.ts";

const FIXTURE = join(import.meta.dirname, "../../support/fixtures/0.5.0/member.ringhold.br");

test("SnapshotReader loads the retired invalidations, tag checksums and configured zones of 0.5.0", async () => {
  const [file, store] = [join(await newFolder(), "snapshot"), newStore()];
  await writeFile(file, brotliDecompressSync(await readFile(FIXTURE)));
  const reader = await SnapshotReader.open(file);

  const { head, slotsDamaged } = await reader.load(store).finally(() => reader.close());

  const isLive = (key: string): boolean => store.get(slotOfKey(key), key, head.wallMs) !== undefined;
  expect(slotsDamaged).toBe(0);
  // Only the checksum tells the tag of "twin" from the invalidated one.
  expect(["retired", "untouched", "invalidated", "twin"].filter(isLive)).toEqual(["untouched", "twin"]);
  expect(store.invalidations.retiredVersion).toBe(257_851_037_818_903);
  expect(store.invalidations.size).toBeGreaterThanOrEqual(24_576);
  expect(head.members[2]).toMatchObject({ id: "n3", zone: "large", configuredZone: "small" });
});
