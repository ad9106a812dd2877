// The options for loading and tagging values, and their validation.

import { CacheError } from "../../../base/errors.ts";
import { shareAcrossCopies } from "../../../base/shared-class.ts";
import { parseDurationMs } from "../../../base/text/units.ts";
import { TAG_BYTES_MAX, TAGS_MAX } from "../../../core/shared/entry-metadata.ts";
import { hasUtf8LengthWithin } from "../../../wire/field-codecs.ts";
import {
  type CallOptions,
  checkDuration,
  checkLifetime,
  invalidArgument,
  type KeepOptions,
  type Ttl,
} from "../../calls/arguments.ts";
import { isWellFormed } from "../../values/validate-value.ts";
import type { LoadedValue } from "./loader-types.ts";

/** Options of {@link Cache.getOrSet}. */
export interface LoadOptions extends KeepOptions, CallOptions {
  /**
   * Milliseconds to wait for the cache before loading the value without it. Excludes the time in `load`.
   * @default the client's `timeout`
   */
  readonly timeout?: number | undefined;
  /**
   * For how long `load` may run. Then its signal aborts, and the call rejects with ERR_TIMEOUT.
   * @default no limit
   */
  readonly loadTimeout?: Ttl | undefined;
  /** Negative caching: how long to remember that `load` returned `undefined`. @default not at all */
  readonly emptyFor?: Ttl | undefined;
  /** Whether the near cache may answer. @default true */
  readonly near?: boolean | undefined;
  /**
   * Called when a background refresh fails, which no caller would otherwise see. Its own errors are ignored.
   * @default counted as `loadErrors`, and published on the diagnostics channel
   */
  readonly onError?: ((error: unknown, context: { readonly key: string }) => unknown) | undefined;
  /** Replaces the client's {@link CacheOptions.waitUntil} for this call. */
  readonly waitUntil?: WaitUntil | undefined;
}

/** Keeps a serverless function running until the promise resolves. The promise never rejects. */
export type WaitUntil = (work: Promise<void>) => unknown;

export interface KeepPlan {
  /** The time to live; 0 for no expiry. */
  readonly ttlMs: number;
  readonly staleMs: number;
  readonly tags: readonly string[];
  readonly isPinned: boolean;
}

const NO_TAGS: readonly string[] = Object.freeze([]);

/**
 * Merges options with their defaults. Tags are added to the default tags.
 *
 * @throws {CacheError} ERR_INVALID_ARGUMENT
 */
export function resolveKeep({ ttl, staleFor, tags, pinned }: KeepOptions, defaults: KeepPlan): KeepPlan {
  if (pinned !== undefined && typeof pinned !== "boolean")
    throw invalidArgument("pinned", "true or false", pinned);
  return {
    isPinned: pinned ?? defaults.isPinned,
    ttlMs: ttl === undefined ? defaults.ttlMs : checkLifetime(ttl),
    staleMs: staleFor === undefined ? defaults.staleMs : checkPeriod("staleFor", staleFor),
    tags: tags === undefined ? defaults.tags : [...new Set([...defaults.tags, ...checkTags(tags)])],
  };
}

/** Validates a duration for which 0 means "not at all". */
function checkPeriod(name: string, period: Ttl): number {
  return millisecondsOf(period) === 0 ? 0 : checkDuration(name, period);
}

function millisecondsOf(period: Ttl | undefined): number | undefined {
  return typeof period === "string" ? parseDurationMs(period) : period;
}

export const NO_KEEP: KeepPlan = Object.freeze({ ttlMs: 0, staleMs: 0, tags: NO_TAGS, isPinned: false });

/** Resolves the options of a `getOrSet` call. @throws {CacheError} ERR_INVALID_ARGUMENT */
export function resolveLoad(given: LoadOptions, defaults: KeepPlan) {
  const keep = resolveKeep(given, defaults);
  if (given.onError !== undefined && typeof given.onError !== "function")
    throw invalidArgument("onError", "a function", given.onError);
  if (given.waitUntil !== undefined && typeof given.waitUntil !== "function")
    throw invalidArgument("waitUntil", "a function", given.waitUntil);
  const emptyMs = given.emptyFor === undefined ? 0 : checkPeriod("emptyFor", given.emptyFor);
  return {
    loadTimeoutMs: given.loadTimeout === undefined ? 0 : checkDuration("loadTimeout", given.loadTimeout),
    complete: (result: unknown) => completeLoaded(result, keep, emptyMs),
  };
}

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

/** A value with options of its own: see {@link loaded}. */
class Loaded {
  readonly value: unknown;
  readonly options: KeepOptions & Pick<LoadOptions, "emptyFor">;

  constructor(value: unknown, options: Loaded["options"]) {
    this.value = value;
    this.options = options;
  }
}
shareAcrossCopies(Loaded, "Loaded");

/**
 * Wraps the result of `load` with storage options that are known only after loading. Omitted options come
 * from the call. With a `ttl` of 0 or less, or NaN, the value is returned but not stored.
 *
 * @example
 * ```ts
 * await cache.getOrSet("rates", async () => {
 *   const response = await fetch(url);
 *   return loaded(await response.json(), { ttl: Date.parse(response.headers.get("expires")!) - Date.now() });
 * });
 * ```
 */
export function loaded<T>(value: T, options: KeepOptions & Pick<LoadOptions, "emptyFor">): T {
  if (typeof options !== "object" || options === null)
    throw new CacheError("ERR_INVALID_ARGUMENT", "Argument options must be an object", {
      details: { argument: "options" },
    });
  return new Loaded(value, options) as T;
}

function completeLoaded(result: unknown, keep: KeepPlan, emptyMs: number): LoadedValue {
  if (!(result instanceof Loaded)) return { emptyMs, value: result, isStorable: true, ...keep };
  const { emptyFor, ttl, staleFor } = result.options;
  const isStorable = !isOver(ttl);
  const periods = { ttl: isStorable ? ttl : undefined, staleFor: isOver(staleFor) ? 0 : staleFor };
  return {
    ...resolveKeep({ ...result.options, ...periods }, keep),
    isStorable,
    emptyMs: isOver(emptyFor) ? 0 : checkPeriod("emptyFor", emptyFor ?? emptyMs),
    value: result.value,
  };
}

/** Whether a period that `load` computed leaves no time. A missing HTTP header, for example, gives NaN. */
function isOver(period: Ttl | undefined): boolean {
  const ms = millisecondsOf(period);
  return typeof ms === "number" && !(ms > 0);
}
