// How fast can an idle store write a snapshot file and load it again?
//
// Baseline and ideal: the time needed to write as many bytes to disk from one buffer. On a busy machine,
// trust CPU time over wall time. Each row shows one round, and the first round runs cold code.
//
// Run with `npm run bench -- snapshot-file [ENTRIES]` (default a million, for a 175 MB temporary file).

import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { slotOfKey } from "../../src/base/hashing/hash.ts";
import type { MemberId } from "../../src/base/ids.ts";
import { SegmentStore } from "../../src/core/store/segment-store.ts";
import { SnapshotReader } from "../../src/disk/snapshot-reader.ts";
import { writeSnapshot } from "../../src/disk/snapshot-writer.ts";
import { loadHashes } from "../../src/io/hashes.ts";

const ENTRIES = Number(process.argv[2] ?? 1_000_000);
const ROUNDS = 4;
const WALL_MS = 1_800_000_000_000;
const BLOCK_BYTES = 1024 * 1024;

const hashes = await loadHashes();
const newStore = () => new SegmentStore({ bytesMax: ENTRIES * 250 + 64 * BLOCK_BYTES }, hashes);
const value = new Uint8Array(randomBytes(100));

function fill(store: SegmentStore): void {
  for (let index = 0; index < ENTRIES; index++) {
    const key = `user:${String(index).padStart(19, "0")}`;
    const operation = { origin: 4_000_000_000, opClient: 5_000_000_000_000, opSeq: index + 1, opAttempt: 1 };
    const entry = { key, version: WALL_MS * 1_000 + index, expiresAt: 0, format: 2, value } as const;
    store.merge(slotOfKey(key), { ...entry, ...operation }, WALL_MS);
  }
}

/** Runs `work`, which returns the number of bytes that it read or wrote, and prints its throughput. */
async function timed(name: string, work: () => Promise<number>): Promise<void> {
  const usage = process.cpuUsage();
  const startMs = performance.now();
  const bytes = await work();
  const ms = performance.now() - startMs;
  const { user, system } = process.cpuUsage(usage);
  const [rate, cpuRate] = [bytes / 1_000 / ms, bytes / (user + system)];
  const facts = { seconds: Number((ms / 1_000).toFixed(2)), cpuSeconds: (user + system) / 1e6 };
  const rates = { mbPerSecond: Math.round(rate), mbPerCpuSecond: Math.round(cpuRate) };
  process.stdout.write(`${JSON.stringify({ name, mb: Math.round(bytes / 1e6), ...facts, ...rates })}\n`);
}

const folder = mkdtempSync(join(tmpdir(), "ringhold-bench-"));
const file = join(folder, "snapshot");
const head = { cluster: "bench", genesisId: "0123456789abcdef", node: "node-1" as MemberId, wallMs: WALL_MS };
try {
  const store = newStore();
  fill(store);
  for (let round = 0; round < ROUNDS; round++) {
    let size = 0;
    await timed("write", async () => {
      const handle = await open(file, "w");
      size = (
        await writeSnapshot(
          handle,
          { store, head: { ...head, members: [] } },
          { shouldThrottle: () => false },
        )
      ).bytes;
      await handle.sync();
      await handle.close();
      return size;
    });
    await timed("load", async () => {
      const reader = await SnapshotReader.open(file);
      const { bytes, entries } = await reader.load(newStore());
      await reader.close();
      if (entries !== ENTRIES) throw new Error(`${entries} entries came back`);
      return bytes;
    });
    await timed("the disk alone", async () => {
      const handle = await open(file, "w");
      const block = randomBytes(BLOCK_BYTES);
      for (let left = size; left > 0; left -= BLOCK_BYTES) await handle.write(block);
      await handle.sync();
      await handle.close();
      return size;
    });
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
