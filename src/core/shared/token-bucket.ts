// The token buckets of `rateLimit`, as the generic cell rate algorithm (GCRA): no timer refills a bucket.
// Tokens are counted in whole *parts*. A token has `perMs` parts, and each millisecond returns `limit` parts,
// so three tokens a second involve no rounding.
//
// A key has a bucket for each rule, and rules with different periods do not affect each other. Rules with one
// period, such as an old and a new limit in a deploy, count the same tokens:
// 1. A call's tokens are taken from all buckets of its period, and only its own bucket decides.
// 2. A new rule's bucket lacks as many tokens as any other of its period. It is stored even if the call takes
//    nothing, because the entry must last until the wait that the call announces is over.
// 3. Other rules overdraw a bucket by at most its `limit`, so a lowered limit blocks a caller for one period.
//
// A single bucket for each period would refill at the rate of whichever call came, so one call with a high
// limit would return all tokens. At a stored rate instead, the client could not compute its wait.

import type { RateLimitChange } from "../messages/values.ts";

/** The most periods of one key that have tokens missing. A call with a further one is refused. */
export const PERIODS_MAX = 8;
/** The most buckets of one period. Beyond that, two are merged into one that lacks as much as either. */
const RULES_MAX = 4;
export const BUCKETS_MAX: number = PERIODS_MAX * RULES_MAX;
/** The longest TTL, about 8,900 years. A bucket that would take longer to fill is full then. */
const FILL_MS_MAX = 2 ** 48;

export type BucketRule = Pick<RateLimitChange, "limit" | "perMs" | "burst">;

export interface Bucket extends BucketRule {
  /** The parts that the bucket lacked at `atMs`, a Unix time. */
  readonly missing: number;
  readonly atMs: number;
  /** When the tokens that its own rule took are back; 0 if it has not been stored yet. */
  readonly ownUntilMs: number;
}

/** Returns the buckets as they are at `nowMs`, without the periods whose buckets are all full. */
export function refilled(stored: readonly Bucket[], nowMs: number): readonly Bucket[] {
  const buckets = stored.map((bucket) => {
    // A coordinator whose clock is behind must not let the same milliseconds refill the bucket again.
    const atMs = Math.max(bucket.atMs, nowMs);
    const refill = Math.floor((atMs - bucket.atMs) * partsPerMs(bucket));
    return { ...bucket, missing: Math.max(0, bucket.missing - refill), atMs };
  });
  return buckets.filter(({ perMs }) => buckets.some((each) => each.perMs === perMs && each.missing > 0));
}

/** Returns the bucket that decides a call with this rule. */
export function bucketOf(rule: BucketRule, buckets: readonly Bucket[], nowMs: number): Bucket {
  const { limit, perMs, burst } = rule;
  const shared = buckets.filter((each) => each.perMs === perMs);
  const known = shared.find((each) => each.limit === limit && each.burst === burst);
  if (known !== undefined) return known;
  const atMs = Math.max(nowMs, ...shared.map((each) => each.atMs));
  const missing = Math.max(0, ...shared.map((each) => partsIn(rule, each.missing, each)));
  return charged({ limit, perMs, burst, missing: 0, atMs, ownUntilMs: 0 }, missing);
}

/** Returns the key's buckets after a call has taken `parts` from its `own`. */
export function afterTaking(buckets: readonly Bucket[], own: Bucket, parts: number): readonly Bucket[] {
  const isReplaced = ({ limit, burst, ownUntilMs }: Bucket): boolean =>
    parts > 0 && ownUntilMs <= own.atMs && limit <= own.limit && burst <= own.burst;
  const shared = buckets
    .filter((each) => each !== own && each.perMs === own.perMs && !isReplaced(each))
    .map((each) => charged(each, partsIn(each, parts, own)));
  if (shared.length >= RULES_MAX) shared.push(merged(shared.splice(RULES_MAX - 2)));
  const taken = charged(own, parts);
  const others = buckets.filter(({ perMs }) => perMs !== own.perMs);
  return [{ ...taken, ownUntilMs: fullAtMs(taken) }, ...shared, ...others];
}

function charged(bucket: Bucket, parts: number): Bucket {
  const missingMax = Math.min(Number.MAX_SAFE_INTEGER, (bucket.burst + bucket.limit) * partsPerToken(bucket));
  return { ...bucket, missing: Math.min(missingMax, bucket.missing + parts) };
}

function merged(buckets: readonly Bucket[]): Bucket {
  const most = (of: (bucket: Bucket) => number): number => Math.max(...buckets.map(of));
  const [atMs, ownUntilMs] = [most((each) => each.atMs), most((each) => each.ownUntilMs)];
  const rule = { ...buckets[0]!, burst: most((each) => each.burst) }; // there are at least two
  const missing = most((each) => Math.min(Number.MAX_SAFE_INTEGER, partsIn(rule, each.missing, each)));
  const evenLimit = Math.floor(
    ((missing / partsPerToken(rule)) * rule.perMs) / Math.max(1, ownUntilMs - atMs),
  );
  const limit = most((each) => Math.max(1, Math.min(each.limit, evenLimit)));
  return { ...rule, limit, missing, atMs, ownUntilMs };
}

/** The parts that the bucket can give; negative if it is overdrawn. */
export function levelOf(bucket: Bucket): number {
  return bucket.burst * partsPerToken(bucket) - bucket.missing;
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

/** Converts a number of the `source` rule's parts to those of the `target` rule. */
function partsIn(target: BucketRule, parts: number, source: BucketRule): number {
  const [from, to] = [partsPerToken(source), partsPerToken(target)];
  return from === to ? parts : Math.ceil((parts / from) * to);
}

function partsPerMs(rule: BucketRule): number {
  return rule.limit * (partsPerToken(rule) / rule.perMs);
}

export function fullAtMs(bucket: Bucket): number {
  return bucket.atMs + fillMs(bucket, bucket.missing);
}

/** The time in which the bucket regains that many parts. */
export function fillMs(rule: BucketRule, parts: number): number {
  return Math.min(FILL_MS_MAX, Math.ceil(parts / partsPerMs(rule)));
}
