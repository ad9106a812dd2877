// The token bucket of `rateLimit`, as the generic cell rate algorithm (GCRA): no timer refills a bucket, and
// a call that takes nothing writes nothing.
//
// Tokens are counted in whole *parts*. A token has `perMs` parts, and each millisecond returns `limit` parts,
// so three tokens a second involve no rounding. GCRA's usual state, the time at which the bucket is full, is
// the entry's expiry. That time alone would not say how many tokens are missing once the limit has changed.
//
// A bucket is stored as text, so every release can read, copy and export it:
//
//   bucket:MISSING_PARTS/PARTS_PER_TOKEN@UNIX_MS

import { asciiText, utf8Bytes } from "../../base/text/utf8.ts";
import { type Content, type RateLimitChange, VALUE_FORMAT } from "../messages/values.ts";
import { bareValue } from "./entry-metadata.ts";

const STORED = /^bucket:(\d{1,16})\/([1-9]\d{0,15})@(\d{1,16})$/;
const STORED_BYTES_MAX = 57;
/** The longest TTL, about 8,900 years. A bucket that would take longer to fill is full then. */
const FILL_MS_MAX = 2 ** 48;
/** The clocks of a cluster agree far better. A bucket from further ahead was stored under a wrong clock. */
const AHEAD_MS_MAX = 5_000;

export type BucketRule = Pick<RateLimitChange, "limit" | "perMs" | "burst">;

export interface Bucket {
  /** The parts that the bucket can give. */
  readonly level: number;
  /** When it had that level, in Unix ms. */
  readonly atMs: number;
  /** Whether it has a wrong time, and so would not refill unless it is stored again. */
  readonly isMisdated?: boolean;
}

/** Returns the key's bucket, refilled up to `wallMs`; `undefined` if the key holds another value. */
export function bucketAt(rule: BucketRule, entry: Content | undefined, wallMs: number): Bucket | undefined {
  const [capacity, nowMs] = [capacityOf(rule), Math.floor(wallMs)];
  if (entry === undefined) return { level: capacity, atMs: nowMs };
  const { value } = bareValue({ format: entry.format, value: entry.value });
  const fields = value !== undefined && value.length <= STORED_BYTES_MAX && STORED.exec(asciiText(value));
  if (!fields) return undefined;
  const [stored, storedParts, storedMs] = [Number(fields[1]), Number(fields[2]), Number(fields[3])];
  const parts = partsPerToken(rule);
  const missing = storedParts === parts ? stored : Math.ceil((stored / storedParts) * parts);
  const level = Math.max(0, capacity - missing);
  if (storedMs - nowMs > AHEAD_MS_MAX) return { level, atMs: nowMs, isMisdated: true };
  // A coordinator whose clock is behind must not let the same milliseconds refill the bucket again.
  const atMs = Math.max(storedMs, nowMs);
  const refill = Math.floor((atMs - storedMs) * partsPerMs(rule));
  return { level: Math.min(capacity, level + refill), atMs };
}

/** Returns the value to store for a bucket that is not full, and when it will be. */
export function contentOf(rule: BucketRule, { level, atMs }: Bucket): Content & { value: Uint8Array } {
  const missing = capacityOf(rule) - level;
  const value = utf8Bytes(`bucket:${missing}/${partsPerToken(rule)}@${atMs}`);
  return { format: VALUE_FORMAT.text, value, expiresAt: atMs + fillMs(rule, missing) };
}

/** The level after calls with these costs, of which each takes all of its tokens or none. */
export function levelAfter(rule: BucketRule, level: number, costs: readonly number[]): number {
  const parts = partsPerToken(rule);
  return costs.reduce((left, cost) => (cost * parts <= left ? left - cost * parts : left), level);
}

/** Has fewer than `perMs` only where the capacity would not be a safe integer. Refills then round down. */
export function partsPerToken({ perMs, burst }: BucketRule): number {
  return Math.min(perMs, Math.floor(Number.MAX_SAFE_INTEGER / burst));
}

function partsPerMs(rule: BucketRule): number {
  return rule.limit * (partsPerToken(rule) / rule.perMs);
}

function capacityOf(rule: BucketRule): number {
  return rule.burst * partsPerToken(rule);
}

/** The time in which the bucket regains that many parts. */
export function fillMs(rule: BucketRule, parts: number): number {
  return Math.min(FILL_MS_MAX, Math.ceil(parts / partsPerMs(rule)));
}
