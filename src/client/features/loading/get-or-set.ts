// `Cache.getOrSet`: checks the arguments, and turns them into a plan for `read-through.ts`.

import { ON_HIT, type TracedLoader } from "../../../base/traced-calls.ts";
import { checkTtlOptions, invalidArgument, OPTION_NAMES, type Ttl } from "../../calls/arguments.ts";
import type { CallContext } from "../../calls/call-context.ts";
import { traceFailure } from "../../calls/diagnostics.ts";
import { described, fromApplication } from "../../calls/failed-calls.ts";
import type { SingleReads } from "../../calls/single-reads.ts";
import type { NearGetOptions } from "../../driver/near-layer.ts";
import type { LoadContext, LoadedValue, LoadPlan } from "./loader-types.ts";
import { type LoadOptions, resolveLoad } from "./options.ts";
import type { ReadThrough } from "./read-through.ts";

type Load<T> = (context: LoadContext<T>) => T | Promise<T>;

export class GetOrSet {
  readonly #context: CallContext;
  readonly #reads: SingleReads;
  readonly #readThrough: ReadThrough;
  /** The default read options, computed once. */
  readonly #entryGet: NearGetOptions;

  constructor(context: CallContext, reads: SingleReads, readThrough: ReadThrough) {
    this.#context = context;
    this.#reads = reads;
    this.#readThrough = readThrough;
    this.#entryGet = { ...context.getOptions("entry", {}), usesVersion: false };
  }

  async call<T>(key: string, load: Load<T>, options?: LoadOptions | Ttl): Promise<T> {
    try {
      const name = this.#context.fullKey(key);
      if (typeof load !== "function")
        throw invalidArgument("load", "a function that returns the value", load);
      const given = checkTtlOptions<LoadOptions>(options, OPTION_NAMES.getOrSet);
      const plan = this.#planOf({ key, name }, load, given);
      if (this.#context.driver.isClosed) await this.#context.rejectClosed();
      const limits = {
        signal: given.signal,
        get: this.#entryGet,
        near: this.#reads.isNear(this.#entryGet, given) ? this.#reads.nearEntry(name) : undefined,
      };
      return (await this.#readThrough.get(plan, limits)) as T;
    } catch (error) {
      throw described(error, this.#context.callOf("getOrSet", key, options));
    }
  }

  /** @param name The key with the view's prefix. */
  #planOf<T>({ key, name }: Record<"key" | "name", string>, load: Load<T>, given: LoadOptions): LoadPlan {
    const { tags, loadTimeoutMs, complete } = resolveLoad(given, this.#context.keep);
    const run = async (context: LoadContext<unknown>): Promise<LoadedValue> => {
      let result: T;
      try {
        result = await load({ ...context, key } as LoadContext<T>);
      } catch (error) {
        throw error === context.signal.reason ? error : fromApplication(error);
      }
      return complete(result);
    };
    const report = (error: unknown): void => {
      // Ignore errors of the `onError` handler itself: there is no caller to report them to.
      new Promise((resolve) => resolve(given.onError?.(error, { key }))).catch(() => undefined);
    };
    const onError = (error: unknown): void => {
      traceFailure({ operation: "refresh", key: name }, error);
      report(error);
    };
    const { waitUntil: extend = this.#context.driver.options.waitUntil } = given;
    // A platform's function can throw, as outside a request. The call and its store still go on.
    const waitUntil =
      extend &&
      ((work: Promise<void>): void => void new Promise((resolve) => resolve(extend(work))).catch(onError));
    const timeoutMs = this.#context.timeoutOf(given);
    const onHit = (load as TracedLoader)[ON_HIT];
    const isPatient = given.timeout === undefined && !this.#context.driver.options.isTimeoutGiven;
    return {
      key: name,
      tags: tags.map((tag) => this.#context.driver.hashes.hash32(tag)),
      timeoutMs,
      isPatient,
      loadTimeoutMs,
      load: run,
      onError,
      onNotStored: report,
      onHit,
      waitUntil,
    };
  }
}
