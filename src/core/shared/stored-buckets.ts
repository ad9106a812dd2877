// The stored form of a key's token buckets (`token-bucket.ts`), which expires when all are full.
//
//   the value               bucket:MISSING/PARTS_PER_TOKEN@AT_MS, of the bucket that is full last
//   the header's appendix   its LIMIT,PER_MS,BURST,OWN_UNTIL_MS, and for each other bucket
//                           ;LIMIT,PER_MS,BURST,OWN_UNTIL_MS,MISSING,AT_MS
//
// Release 0.11.0 refuses any other value, but keeps an appendix, so it can decide calls on the same entry.
// Its own entries, and imported ones, have only the value.

import { asciiText, utf8Bytes } from "../../base/text/utf8.ts";
import { type Content, VALUE_FORMAT } from "../messages/values.ts";
import {
  appendixOf,
  bareValue,
  EVICTED_LAST_HEADER,
  hasMetadata,
  withAppendix,
  withMetadataOf,
} from "./entry-metadata.ts";
import { BUCKETS_MAX, type Bucket, type BucketRule, fullAtMs, partsPerToken } from "./token-bucket.ts";

const VALUE = /^bucket:(\d{1,16})\/([1-9]\d{0,15})@(\d{1,16})$/;
const VALUE_BYTES_MAX = 57;
/** The clocks of a cluster agree far better. A bucket from further ahead was stored under a wrong clock. */
const AHEAD_MS_MAX = 5_000;

/** Returns the entry's buckets for a call with this rule; `undefined` if it holds another value. */
export function bucketsIn(entry: Content, rule: BucketRule, nowMs: number): readonly Bucket[] | undefined {
  const { value } = bareValue({ format: entry.format, value: entry.value });
  const fields = value !== undefined && value.length <= VALUE_BYTES_MAX && VALUE.exec(asciiText(value));
  if (!fields) return undefined;
  const [missing, parts, atMs] = [Number(fields[1]), Number(fields[2]), Number(fields[3])];
  const appendix = hasMetadata(entry.format, entry.value) ? asciiText(appendixOf(entry.value)) : "";
  const [named, ...others] = appendix.split(";", BUCKETS_MAX).map(parseBucket);
  // Without a rule that fits, the value's parts are its period, and its expiry tells its rate.
  const { limit, perMs, burst, ownUntilMs } = [named, { ...rule, ownUntilMs: 0 }].find(
    (each) => each !== undefined && partsPerToken(each) === parts,
  ) ?? {
    limit: Math.max(1, Math.ceil(missing / Math.max(1, entry.expiresAt - atMs))),
    perMs: parts,
    burst: Math.max(1, Math.floor(missing / parts)),
    ownUntilMs: entry.expiresAt,
  };
  return [{ limit, perMs, burst, ownUntilMs, missing, atMs }, ...others]
    .filter((bucket) => bucket !== undefined)
    .map((bucket) =>
      bucket.atMs - nowMs > AHEAD_MS_MAX ? { ...bucket, atMs: nowMs, ownUntilMs: 0 } : bucket,
    );
}

function parseBucket(text: string): Bucket | undefined {
  const numbers = text.split(",", 6).map(Number);
  const [limit = 0, perMs = 0, burst = 0, ownUntilMs = 0, missing = 0, atMs = 0] = numbers;
  const isValid =
    numbers.every((each) => Number.isSafeInteger(each) && each >= 0) && limit * perMs * burst > 0;
  return isValid ? { limit, perMs, burst, ownUntilMs, missing, atMs } : undefined;
}

/** Returns what to store for at least one bucket, with the metadata of `before`. */
export function contentOf(buckets: readonly Bucket[], before: Pick<Content, "format" | "value">): Content {
  const last = buckets.reduce((a, b) => (fullAtMs(b) > fullAtMs(a) ? b : a));
  const ruleText = (each: Bucket): string => `${each.limit},${each.perMs},${each.burst},${each.ownUntilMs}`;
  const others = buckets.map((each) =>
    each === last ? "" : `;${ruleText(each)},${each.missing},${each.atMs}`,
  );
  const value = utf8Bytes(`bucket:${last.missing}/${partsPerToken(last)}@${last.atMs}`);
  const header = withAppendix(
    hasMetadata(before.format, before.value) ? before.value : EVICTED_LAST_HEADER,
    utf8Bytes(ruleText(last) + others.join("")),
  );
  const { msgpack, text } = VALUE_FORMAT;
  return {
    ...withMetadataOf({ format: msgpack, value: header }, { format: text, value }),
    expiresAt: fullAtMs(last),
  };
}
