// Imports JSON Lines into a cluster. An invalid line is reported and skipped. If the cluster fails, the
// import stops; every line before the failed one has been processed.

import { PerKeyWaitQueues } from "../../client/calls/per-key-wait-queues.ts";
import type { ClientDriver } from "../../client/driver/client-driver.ts";
import type { Cache } from "../../index.ts";
import { wallMs } from "../../io/time/clock.ts";
import { storeInPieces } from "./collection-pieces.ts";
import { CALL_MS_MAX, inOrder } from "./concurrent-map.ts";
import { isLockEntry } from "./detect-lock-entries.ts";
import type { ExpiryOptions } from "./entry-expiry.ts";
import { type LineEntry, parseLine } from "./jsonl-format.ts";
import { type TextLine, textLines } from "./line-splitter.ts";
import type { RedisEntries } from "./redis-only-entries.ts";

export interface ImportPlan extends Pick<ExpiryOptions, "ttlUnit" | "timeZone"> {
  /** Number of lines to skip at the start. */
  readonly skip: number;
}

/** Where an import writes. `redis` takes the entries that only Redis clients can see, `cache` the rest. */
export interface ImportTarget {
  readonly cache: Cache;
  readonly driver: ClientDriver;
  readonly redis: Pick<RedisEntries, "write">;
}

export interface LineOutcome {
  readonly number: number;
  readonly kind: "stored" | "expired" | "lock" | "skipped" | "bad";
  /** If `kind` is "bad", why the line was rejected. Otherwise, any warnings about the line. */
  readonly remarks: readonly string[];
}

/**
 * Imports each line and yields the outcomes in line order. If a key occurs twice, its last line wins.
 *
 * @throws {CacheError} if the cluster fails
 */
export function importEntries(
  target: ImportTarget,
  chunks: AsyncIterable<Buffer>,
  { skip, ttlUnit, timeZone }: ImportPlan,
): AsyncGenerator<LineOutcome> {
  const queues = new PerKeyWaitQueues();
  // Writes of one key take turns, because concurrent writes may apply in any order.
  const store = (entry: LineEntry): Promise<LineOutcome["kind"]> => {
    const { turn, leave } = queues.join([entry.key]);
    return turn.then(() => storeEntry(target, entry)).finally(leave);
  };
  const call = async (line: TextLine): Promise<LineOutcome> => {
    const { number } = line;
    if (number <= skip || ("text" in line && line.text.trim() === ""))
      return { number, kind: "skipped", remarks: [] };
    if ("problem" in line) return { number, kind: "bad", remarks: [line.problem] };
    const remarks: string[] = [];
    try {
      const options = { ttlUnit, timeZone, onNote: (text: string) => remarks.push(text) };
      return { number, kind: await store(parseLine(line.text, options)), remarks };
    } catch (error) {
      if (!isLineError(error)) throw error;
      return { number, kind: "bad", remarks: [error.message] };
    }
  };
  return inOrder(textLines(chunks), { call, bytesOf: (line) => ("text" in line ? line.text.length : 0) });
}

async function storeEntry(
  { cache, driver, redis }: ImportTarget,
  entry: LineEntry,
): Promise<LineOutcome["kind"]> {
  if (isLockEntry(entry)) return "lock";
  const { key, value, expiresAt, tags, pinned, evictLast } = entry;
  const ttl = expiresAt === undefined ? undefined : Math.ceil(expiresAt - wallMs());
  if (ttl !== undefined && ttl <= 0) return "expired";
  if (entry.database !== undefined) {
    await redis.write(entry, ttl ?? 0);
    return "stored";
  }
  const options: Parameters<Cache["set"]>[2] = {
    timeout: CALL_MS_MAX,
    // As a number, a TTL of some decades could be refused as a timestamp.
    ...(ttl === undefined ? {} : { ttl: `${ttl}ms` }),
    ...(tags === undefined ? {} : { tags }),
    pinned,
    evictLast,
  };
  await storeInPieces(value, { driver, key, set: (part) => cache.set(key, part, options) });
  return "stored";
}

/** Returns whether the error was caused by the line rather than by the cluster. */
function isLineError(error: unknown): error is Error {
  const { code } = error as { code?: string };
  return code === undefined || code === "ERR_INVALID_ARGUMENT" || code === "ERR_TOO_LARGE";
}
