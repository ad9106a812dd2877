// Validates the options that say how a value is kept: `ttl`, `staleFor`, `tags`, `pinned` and `evictLast`.

import { parseDurationMs } from "../../base/text/units.ts";
import { TAG_BYTES_MAX, TAGS_MAX } from "../../core/shared/entry-metadata.ts";
import { hasUtf8LengthWithin } from "../../wire/field-codecs.ts";
import type { KeepPlan } from "../driver/client-settings.ts";
import { isWellFormed } from "../values/validate-value.ts";
import { checkDuration, checkLifetime, invalidArgument, type KeepOptions, type Ttl } from "./arguments.ts";

const NO_TAGS: readonly string[] = Object.freeze([]);

/**
 * Merges options with their defaults. Tags are added to the default tags.
 *
 * @throws {CacheError} ERR_INVALID_ARGUMENT
 */
export function resolveKeep(options: KeepOptions, defaults: KeepPlan): KeepPlan {
  const { ttl, staleFor, tags, pinned, evictLast } = options;
  if (pinned !== undefined && typeof pinned !== "boolean")
    throw invalidArgument("pinned", "true or false", pinned);
  if (evictLast !== undefined && typeof evictLast !== "boolean")
    throw invalidArgument("evictLast", "true or false", evictLast);
  return {
    namespace: defaults.namespace,
    outerTags: defaults.outerTags,
    isPinned: pinned ?? defaults.isPinned,
    isEvictedLast: evictLast ?? defaults.isEvictedLast,
    ttlMs: ttl === undefined ? defaults.ttlMs : checkLifetime(ttl),
    staleMs: staleFor === undefined ? defaults.staleMs : checkPeriod("staleFor", staleFor),
    tags: tags === undefined ? defaults.tags : [...new Set([...defaults.tags, ...checkTags(tags)])],
  };
}

/** Validates a duration for which 0 means "not at all". */
export function checkPeriod(name: string, period: Ttl): number {
  return millisecondsOf(period) === 0 ? 0 : checkDuration(name, period);
}

export function millisecondsOf(period: Ttl | undefined): number | undefined {
  return typeof period === "string" ? parseDurationMs(period) : period;
}

export const NO_KEEP: KeepPlan = Object.freeze({
  ttlMs: 0,
  staleMs: 0,
  tags: NO_TAGS,
  namespace: "",
  outerTags: NO_TAGS,
  isPinned: false,
  isEvictedLast: undefined,
});

/** Validates one tag or a list of tags. @throws {CacheError} ERR_INVALID_ARGUMENT naming the index */
export function checkTags(tags: unknown): readonly string[] {
  const list: readonly unknown[] =
    typeof tags === "string" ? [tags] : Array.isArray(tags) ? tags : [undefined];
  for (const [index, tag] of list.entries()) {
    const isGood =
      typeof tag === "string" && tag !== "" && hasUtf8LengthWithin(tag, TAG_BYTES_MAX) && isWellFormed(tag);
    if (!isGood)
      throw invalidArgument(`tags[${index}]`, `a string of 1 to ${TAG_BYTES_MAX} bytes in UTF-8`, tag);
  }
  return list as readonly string[];
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT when a value has more than `TAGS_MAX` tags */
export function checkTagCount(tags: readonly unknown[]): void {
  if (tags.length > TAGS_MAX) throw invalidArgument("tags", `at most ${TAGS_MAX} tags`, tags.length);
}
