// The arguments and the result of `rateLimit`, which replicas decide (`core/shared/token-bucket.ts`).

import { type BucketRule, fillMs, partsPerToken } from "../../core/shared/token-bucket.ts";
import { type CallOptions, checkDuration, invalidArgument, type Ttl } from "./arguments.ts";

/** Options of `Cache.rateLimit`. All counts are whole numbers. */
export interface RateLimitOptions extends CallOptions {
  /** How many tokens return to the bucket in each `per`, evenly; at least 1. */
  readonly limit: number;
  /** The period of `limit`: milliseconds, or a string such as `"1m"`. Each has its own bucket in the key. */
  readonly per: Ttl;
  /** How many tokens the full bucket holds; at least 1. @default `limit` */
  readonly burst?: number | undefined;
  /** The tokens that this call takes. 0 only reports what remains. @default 1 */
  readonly cost?: number | undefined;
}

/** The result of `rateLimit`. */
export interface RateLimitResult {
  /** Whether the call got its tokens. A call that is not allowed takes none. */
  readonly allowed: boolean;
  /** The whole tokens that are left after the call. */
  readonly remaining: number;
  /** How long until the bucket has the call's cost: 0 if allowed, and `Infinity` for a cost above `burst`. */
  readonly retryAfterMs: number;
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT */
export function resolveRateLimit(given: RateLimitOptions): BucketRule & { readonly cost: number } {
  const { limit, per, burst = limit, cost = 1 } = given;
  return {
    limit: checkTokens("limit", limit, 1),
    perMs: checkDuration("per", per),
    burst: checkTokens("burst", burst, 1),
    cost: checkTokens("cost", cost, 0),
  };
}

/** The result of a call that finds the bucket at `level`. */
export function resultOf(
  rule: BucketRule,
  { level, cost }: Record<"level" | "cost", number>,
): RateLimitResult {
  const parts = partsPerToken(rule);
  const tokens = Math.max(0, Math.floor(level / parts));
  if (cost <= tokens) return { allowed: true, remaining: tokens - cost, retryAfterMs: 0 };
  const retryAfterMs = cost > rule.burst ? Number.POSITIVE_INFINITY : fillMs(rule, cost * parts - level);
  return { allowed: false, remaining: tokens, retryAfterMs };
}

function checkTokens(name: string, tokens: number, least: number): number {
  if (Number.isSafeInteger(tokens) && tokens >= least) return tokens + 0;
  throw invalidArgument(name, `a whole number from ${least} to ${Number.MAX_SAFE_INTEGER}`, tokens);
}
