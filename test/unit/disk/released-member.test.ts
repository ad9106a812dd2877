// Opens the files that members of a cluster wrote (`write-member.mjs` and `write-release.mjs` in
// `test/support/fixtures`).

import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { snapshotNames } from "../../../src/disk/data-folder.ts";
import { isBackupJournal, replayJournal } from "../../../src/disk/journal-reader.ts";
import { JournalReplay } from "../../../src/disk/journal-replay.ts";
import { SnapshotReader } from "../../../src/disk/snapshot-reader.ts";
import { readStopRecord } from "../../../src/disk/stop-record.ts";
import { copyReleased } from "../../support/released-files.ts";
import { newFolder, newStore } from "./fixture.ts";

const FIXTURES = join(import.meta.dirname, "../../support/fixtures");
const KEYS = Array.from({ length: 20 }, (_, index) => `key:${index}`);

test.each([
  ["0.5.0", 257_851_037_818_903],
  ["0.11.0", 261_422_693_007_378],
])(
  "SnapshotReader loads the retired invalidations, tag checksums and configured zones of %s",
  async (release, retired) => {
    const [file, store] = [join(await newFolder(), "snapshot"), newStore()];
    await writeFile(
      file,
      brotliDecompressSync(await readFile(join(FIXTURES, release, "member.ringhold.br"))),
    );
    const reader = await SnapshotReader.open(file);

    const { head, slotsDamaged } = await reader.load(store).finally(() => reader.close());

    const isLive = (key: string): boolean => store.get(slotOfKey(key), key, head.wallMs) !== undefined;
    expect(slotsDamaged).toBe(0);
    // Only the checksum tells the tag of "twin" from the invalidated one.
    expect(["retired", "untouched", "invalidated", "twin"].filter(isLive)).toEqual(["untouched", "twin"]);
    expect(store.invalidations.retiredVersion).toBe(retired);
    expect(store.invalidations.size).toBeGreaterThanOrEqual(24_576);
    expect(head.members[2]).toMatchObject({ id: "n3", zone: "large", configuredZone: "small" });
  },
);

/** Loads a snapshot without damage. `live` lists those of {@link KEYS} that the store has. */
async function load(file: string) {
  const [reader, store] = [await SnapshotReader.open(file), newStore()];
  const { head, slotsDamaged } = await reader.load(store).finally(() => reader.close());
  expect(slotsDamaged).toBe(0);
  return { head, store, live: () => KEYS.filter((key) => store.get(slotOfKey(key), key, head.wallMs)) };
}

test.each(["0.11.0", "0.12.0"])(
  "SnapshotReader loads the folder of a member of %s that was outlived",
  async (release) => {
    const data = copyReleased(`${release}/outlived`, await newFolder());

    const { head, live } = await load(join(data, (await snapshotNames(data))[0]!));

    expect(await readStopRecord(data)).toBe("outlived");
    expect(head.members.map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);
    expect(live()).toEqual(KEYS);
  },
);

test("SnapshotReader loads the ring of a step from a snapshot of 0.12.0", async () => {
  const { head } = await load(join(FIXTURES, "0.12.0/stepping/step.ringhold"));

  const entering = { step: expect.any(Number), role: "entering", zone: "", weight: 1 };
  expect(head.members.map(({ transit }) => transit)).toEqual([
    ...Array(3).fill(undefined),
    ...Array(3).fill(entering),
  ]);
});

test("replayJournal removes the slots that a member of 0.12.0 has lost in a ring change", async () => {
  const data = copyReleased("0.12.0/stepping/data", await newFolder());
  const [journal, snapshot] = (await readdir(data)).sort().map((name) => join(data, name));
  const { head, store, live } = await load(snapshot!);
  const replay = new JournalReplay(store, newStore(), head.wallMs);
  replay.isBackup = await isBackupJournal(journal!);
  expect(live()).toEqual(KEYS);

  await replayJournal(journal!, replay);

  // These are the keys that n1 replicates in the ring of six.
  expect(live()).toEqual([0, 2, 4, 6, 7, 8, 12, 15, 16, 17, 18].map((index) => `key:${index}`));
});
