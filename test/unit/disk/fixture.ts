// Builds stores, folders and snapshots for the tests in test/unit/disk.

import { mkdtemp, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { MemberId, Slot } from "../../../src/base/ids.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { SegmentStore } from "../../../src/core/store/segment-store.ts";
import type { Store } from "../../../src/core/store/store.ts";
import type { SnapshotHead } from "../../../src/disk/snapshot-metadata.ts";
import { writeSnapshot } from "../../../src/disk/snapshot-writer.ts";
import { loadHashes } from "../../../src/io/hashes.ts";

const hashes = await loadHashes();

export const WALL_MS = 1_800_000_000_000;

export const HEAD: SnapshotHead = {
  cluster: "ringhold",
  genesisId: "0123456789abcdef",
  node: "node-1" as MemberId,
  wallMs: WALL_MS,
  members: [{ id: "node-1" as MemberId, address: "a:7400", zone: "", weight: 1, generation: 5 }],
};

export function newStore(bytesMax = 16 * 1024 * 1024): SegmentStore {
  return new SegmentStore({ bytesMax }, hashes);
}

export function entry(key: string, version: number, fields: Partial<Entry> = {}): Entry {
  const value = new TextEncoder().encode(`${key}@${version}`);
  return {
    ...{ key, version, origin: 7, expiresAt: 0, format: 1, value, opClient: 5, opSeq: version, opAttempt: 1 },
    ...fields,
  };
}

/** Stores each entry in the hash slot of its key. */
export function fill(store: Store, entries: readonly Entry[]): void {
  for (const each of entries) store.merge(slotOfKey(each.key), each, WALL_MS);
}

/** Returns the observable state of a store, so that two stores can be compared. */
export function contentOf(store: Store) {
  const slots: object[] = [];
  for (let slot = 0 as Slot; slot < 16_384; slot++) {
    const entries = [...store.entries(slot)].sort((a, b) => (a.key < b.key ? -1 : 1));
    const [floor, cleared] = [store.floor(slot), store.clearedVersion(slot)];
    if (entries.length + floor > 0)
      slots.push({ slot, floor, cleared, digest: store.digest(slot), entries: entries.map(asPlain) });
  }
  return slots;
}

/** Makes an entry comparable by converting its value, a view into a larger buffer, to hex. */
function asPlain(each: Entry): object {
  return { ...each, value: each.value === undefined ? undefined : Buffer.from(each.value).toString("hex") };
}

/** Creates a temporary folder that is removed after the test. */
export async function newFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "ringhold-disk-"));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

/** Writes the store to a file. */
export async function write(file: string, store: Store, head = HEAD): Promise<void> {
  const handle = await open(file, "w");
  try {
    await writeSnapshot(handle, { store, head }, { shouldThrottle: () => false });
  } finally {
    await handle.close();
  }
}
