// The options of `getOrSet`, and their validation.

import { argumentError } from "../../../base/errors.ts";
import { shareAcrossCopies } from "../../../base/shared-class.ts";
import {
  type CallOptions,
  checkDuration,
  checkOptions,
  invalidArgument,
  KEEP_NAMES,
  type KeepOptions,
  type Ttl,
} from "../../calls/arguments.ts";
import { checkPeriod, millisecondsOf, resolveKeep } from "../../calls/keep-options.ts";
import { storedTags } from "../../calls/namespaces.ts";
import type { KeepPlan, WaitUntil } from "../../driver/client-settings.ts";
import type { LoadedValue } from "./loader-types.ts";

const LOADED_NAMES = [...KEEP_NAMES, "emptyFor"];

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
   * Called when a background refresh fails, or a result cannot be stored. Its own errors are ignored.
   * @default counted in `stats()`, and published on the diagnostics channel
   */
  readonly onError?: ((error: unknown, context: { readonly key: string }) => unknown) | undefined;
  /** Replaces the client's {@link CacheOptions.waitUntil} for this call. */
  readonly waitUntil?: WaitUntil | undefined;
}

/** Resolves the options of a `getOrSet` call. @throws {CacheError} ERR_INVALID_ARGUMENT */
export function resolveLoad(given: LoadOptions, defaults: KeepPlan) {
  const keep = resolveKeep(given, defaults);
  if (given.onError !== undefined && typeof given.onError !== "function")
    throw invalidArgument("onError", "a function", given.onError);
  if (given.waitUntil !== undefined && typeof given.waitUntil !== "function")
    throw invalidArgument("waitUntil", "a function", given.waitUntil);
  const emptyMs = given.emptyFor === undefined ? 0 : checkPeriod("emptyFor", given.emptyFor);
  return {
    tags: storedTags(keep),
    loadTimeoutMs: given.loadTimeout === undefined ? 0 : checkDuration("loadTimeout", given.loadTimeout),
    complete: (result: unknown) => completeLoaded(result, keep, emptyMs),
  };
}

/** A value with options of its own: see {@link loaded}. */
class Loaded {
  readonly value: unknown;
  readonly options: KeepOptions & Pick<LoadOptions, "emptyFor">;
  /** Makes the encoder refuse the wrapper. As an own property, it is also in a copy made by spreading. */
  readonly toJSON = refuseToStore;

  constructor(value: unknown, options: Loaded["options"]) {
    this.value = value;
    this.options = options;
  }
}
shareAcrossCopies(Loaded, "Loaded");

function refuseToStore(): never {
  throw argumentError(
    "value",
    "Cannot store the result of loaded() here: return it from load, or as a row in the Map of getOrSetMany. Other calls take its options as an argument",
  );
}

/**
 * Wraps the result of `load` with storage options that are known only after loading. Omitted options come
 * from the call. With a `ttl` of 0 or less, or NaN, the value is returned but not stored. Only the whole
 * result, or a row of `getOrSetMany`, can be wrapped: anywhere else, the wrapper is refused.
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
  checkOptions(options ?? null, LOADED_NAMES);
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
