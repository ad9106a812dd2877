// `ringhold snapshot export FILE`: writes all entries as JSON Lines, for inspection, editing or migration.

import type { Command } from "commander";
import { isWithin } from "../../base/keys/nested-names.ts";
import { isReservedKey } from "../../base/keys/redis-key-encoding.ts";
import { countOf } from "../../base/text/text-table.ts";
import type { ClientDriver } from "../../client/driver/client-driver.ts";
import type { Cache } from "../../index.ts";
import { type ConnectionOptions, withCache } from "../connection.ts";
import { CALL_MS_MAX, inOrder } from "../import-export/concurrent-map.ts";
import { isLockEntry } from "../import-export/detect-lock-entries.ts";
import { writeExport } from "../import-export/export-target.ts";
import type { LineEntry } from "../import-export/jsonl-format.ts";
import { option } from "../options.ts";
import { printMessage, printNote } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { clientCommand } from "./client-command.ts";

/** Lines are buffered until they reach this many characters. */
const BATCH_LENGTH = 64 * 1024;
/**
 * Limit on the keys that an export remembers in order to skip duplicates. At the limit it forgets them all
 * and may write a key twice, which is harmless for an import.
 */
const SEEN_KEYS_MAX = 1_000_000;
/**
 * Initial estimate of an entry's size. The export limits the estimated bytes in flight, so this large value
 * keeps concurrency low until real sizes are known.
 */
const FIRST_ENTRY_BYTES = 4 * 1024 * 1024;
const SIZE_DECAY = 0.95;

interface ExportOptions extends ConnectionOptions {
  readonly prefix?: string;
}

export function exportCommand(): Command {
  return clientCommand("export <file>", "write all entries as lines of JSON; - is stdout")
    .addOption(option("--prefix <text>", "only keys with this prefix"))
    .action(exportTo);
}

async function exportTo(file: string, options: ExportOptions): Promise<void> {
  const progress = new Progress();
  // Hide the progress line when the entries go to the terminal, where the two would be interleaved.
  const isShown = !(file === "-" && process.stdout.isTTY);
  let count = 0;
  await writeExport(file, (write) =>
    withCache(options, async (cache, driver) => {
      let batch = "";
      for await (const line of exportedLines(cache, driver, options)) {
        if (line === undefined) continue;
        count++;
        if (isShown) progress.show(() => countOf(count, "entry"));
        batch += `${line}\n`;
        if (batch.length < BATCH_LENGTH) continue;
        await write(batch);
        batch = "";
      }
      await write(batch);
    }),
  ).finally(() => progress.clear());
  printMessage(`${countOf(count, "entry")} written`);
}

/** Yields one JSON line per key. Yields `undefined` for skipped keys: locks, and keys deleted meanwhile. */
async function* exportedLines(
  cache: Cache,
  driver: ClientDriver,
  { prefix = "" }: ExportOptions,
): AsyncGenerator<string | undefined> {
  const { lineOf } = await import("../import-export/jsonl-format.ts");
  const { RedisEntries } = await import("../import-export/redis-only-entries.ts");
  const redis = new RedisEntries(driver);
  if (!redis.mayListDatabases) printNote("only database 0 is exported: the user may not read all keys");
  const read = async (key: string): Promise<LineEntry | undefined> => {
    if (isReservedKey(key)) return redis.read(key);
    const found = await cache.getEntry(key, { timeout: CALL_MS_MAX });
    return found === undefined ? undefined : { key, ...found };
  };
  let recentBytes = FIRST_ENTRY_BYTES;
  yield* inOrder(withoutRepeats(redis.storedKeys(prefix)), {
    bytesOf: () => Math.ceil(recentBytes),
    call: async (key) => {
      const entry = await read(key);
      if (entry === undefined || !isWithin(entry.key, prefix) || isLockEntry(entry)) return undefined;
      const line = lineOf(entry);
      recentBytes = Math.max(line.length, recentBytes * SIZE_DECAY);
      return line;
    },
  });
}

async function* withoutRepeats(keys: AsyncIterable<string>): AsyncGenerator<string> {
  const seen = new Set<string>();
  for await (const key of keys) {
    if (seen.has(key)) continue;
    if (seen.size === SEEN_KEYS_MAX) seen.clear();
    seen.add(key);
    yield key;
  }
}
