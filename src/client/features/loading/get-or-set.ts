// `Cache.getOrSet` and `getOrSetMany`: turns their arguments into a plan for `read-through.ts`.

import { ON_HIT, type TracedLoader } from "../../../base/traced-calls.ts";
import { checkMany } from "../../calls/acl-checks.ts";
import { checkTtlOptions, invalidArgument, OPTION_NAMES, type Ttl } from "../../calls/arguments.ts";
import type { CallContext } from "../../calls/call-context.ts";
import { traceFailure } from "../../calls/diagnostics.ts";
import { described, fromApplication } from "../../calls/failed-calls.ts";
import type { SingleReads } from "../../calls/single-reads.ts";
import type { NearGetOptions } from "../../driver/near-layer.ts";
import { graceOf } from "./grace.ts";
import { type LoadedRows, rowsOf } from "./loaded-rows.ts";
import type { CallPlan, Grace, ListPlan, LoadContext, LoadedValue, LoadPlan } from "./loader-types.ts";
import { type LoadOptions, resolveLoad } from "./options.ts";
import type { ReadThrough } from "./read-through.ts";

type Load<T> = (context: LoadContext<T>) => T | Promise<T>;

/** The `load` function of `getOrSetMany`. Its signal aborts when no caller waits for any of the keys. */
export type LoadMany<Key, Rows> = (
  keys: Key[],
  context: { readonly signal: AbortSignal },
) => Rows | Promise<Rows>;

export class GetOrSet {
  readonly #context: CallContext;
  readonly #reads: SingleReads;
  readonly #readThrough: ReadThrough;
  /** The default read options, computed once. */
  readonly #entryGet: NearGetOptions;
  readonly #grace: Grace | undefined;

  constructor(context: CallContext, reads: SingleReads, readThrough: ReadThrough) {
    this.#context = context;
    this.#reads = reads;
    this.#readThrough = readThrough;
    this.#entryGet = { ...context.getOptions("entry", {}), usesVersion: false };
    this.#grace = graceOf(context);
  }

  async call<T>(key: string, load: Load<T>, options?: LoadOptions | Ttl): Promise<T> {
    try {
      const name = this.#context.fullKey(key);
      if (typeof load !== "function")
        throw invalidArgument("load", "a function that returns the value", load);
      const given = checkTtlOptions<LoadOptions>(options, OPTION_NAMES.getOrSet);
      const { common, complete } = this.#resolve(load, given);
      const run = async (context: LoadContext<unknown>): Promise<LoadedValue> =>
        complete(await runLoad(() => load({ ...context, key } as LoadContext<T>), context.signal));
      const plan: LoadPlan = { key: name, load: run, chain: { last: undefined }, ...common };
      if (this.#context.driver.isClosed) await this.#context.rejectClosed();
      const isNear = this.#reads.isNear(this.#entryGet, given);
      const limits = {
        signal: given.signal,
        get: this.#entryGet,
        near: isNear ? this.#reads.nearEntry(name) : undefined,
        grace: isNear ? this.#grace : undefined,
      };
      return (await this.#readThrough.get(plan, limits)) as T;
    } catch (error) {
      throw described(error, this.#context.callOf("getOrSet", key, options));
    }
  }

  async callMany<T, Key extends string>(
    keys: Iterable<Key>,
    load: LoadMany<Key, LoadedRows<T>>,
    options?: LoadOptions | Ttl,
  ): Promise<(T | undefined)[]> {
    const names = this.#context.fullKeys(keys);
    if (typeof load !== "function")
      throw invalidArgument("load", "a function that returns the values of its keys", load);
    const given = checkTtlOptions<LoadOptions>(options, OPTION_NAMES.getOrSet);
    const { common, complete } = this.#resolve(load, given);
    if (this.#context.driver.isClosed) await this.#context.rejectClosed();
    checkMany(this.#context.caller(), "read", names);
    const run: ListPlan["load"] = async (missing, signal) => {
      const own = missing.map((name) => this.#context.ownKey(name) as Key);
      // The application gets a copy, which it may sort or empty.
      return rowsOf(await runLoad(() => load([...own], { signal }), signal), own).map(complete);
    };
    const get = this.#entryGet;
    const local = this.#reads.localEntries(names, get, given);
    const grace = this.#reads.isNear(get, given) ? this.#grace : undefined;
    return this.#readThrough.getMany(
      { keys: names, load: run, ...common },
      { signal: given.signal, get, local, grace },
    ) as Promise<(T | undefined)[]>;
  }

  #resolve(load: object, given: LoadOptions): { common: CallPlan; complete(result: unknown): LoadedValue } {
    const { driver, keep, stats } = this.#context;
    const { tags, loadTimeoutMs, complete } = resolveLoad(given, keep);
    const report = (error: unknown, name: string): void => {
      // Ignore errors of the `onError` handler itself: there is no caller to report them to.
      new Promise((resolve) => resolve(given.onError?.(error, { key: this.#context.ownKey(name) }))).catch(
        () => undefined,
      );
    };
    const onError = (error: unknown, name: string): void => {
      traceFailure({ operation: "refresh", key: name }, error);
      report(error, name);
    };
    const { waitUntil: extend = driver.options.waitUntil } = given;
    // A platform's function can throw, as outside a request. The call and its store still go on.
    const waitUntil =
      extend &&
      ((work: Promise<void>, name: string): void =>
        void new Promise((resolve) => resolve(extend(work))).catch((error: unknown) => onError(error, name)));
    const common = {
      tags: tags.map((tag) => driver.hashes.hash32(tag)),
      timeoutMs: this.#context.timeoutOf(given),
      isPatient: given.timeout === undefined && !driver.options.isTimeoutGiven,
      loadTimeoutMs,
      onError,
      onNotStored: report,
      onHit: (load as TracedLoader)[ON_HIT],
      waitUntil,
      stats,
    };
    return { common, complete };
  }
}

async function runLoad<T>(load: () => T | Promise<T>, signal: AbortSignal): Promise<T> {
  try {
    return await load();
  } catch (error) {
    throw error === signal.reason ? error : fromApplication(error);
  }
}
