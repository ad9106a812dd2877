// The calls of `Cache` that read. `cache.ts` documents them.

import { isReservedKey } from "../../base/keys/redis-key-encoding.ts";
import { ON_HIT, type TracedLoader } from "../../base/traced-calls.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { Want } from "../../core/messages/requests.ts";
import { freshUntil, hasMetadata, isPinned, tagsOf } from "../../core/shared/entry-metadata.ts";
import { unlessAborted } from "../../io/time/abort-signals.ts";
import { sleep } from "../../io/time/real-timers.ts";
import type { CallReply, GetOptions } from "../core/contract/state-machine-types.ts";
import type { ClientDriver } from "../driver/client-driver.ts";
import { decodedValue, SingleWaiter, ValueWaiter, type Waiter } from "../driver/waiters.ts";
import { readMany } from "../features/bulk/bulk-operations.ts";
import { scanKeys, sweepSlots } from "../features/bulk/scatter-gather.ts";
import type { LoadContext, LoadedValue, LoadPlan } from "../features/loading/loader-types.ts";
import { type LoadOptions, resolveLoad } from "../features/loading/options.ts";
import type { ReadThrough } from "../features/loading/read-through.ts";
import { checkMany, listablePrefixes } from "./acl-checks.ts";
import {
  type CallOptions,
  checkOptions,
  checkPrefix,
  checkTtlOptions,
  invalidArgument,
  type KeysOptions,
  OPTION_NAMES,
  type ReadOptions,
  type Ttl,
} from "./arguments.ts";
import type { CallContext } from "./call-context.ts";
import { traceFailure } from "./diagnostics.ts";
import { described, fromApplication, rejecter } from "./failed-calls.ts";

const NOT_FOUND: GetReply = Object.freeze({
  kind: "got",
  id: 0,
  found: false,
  format: 0,
  value: new Uint8Array(0),
  version: 0,
  expiresAt: 0,
});

type Load<T> = (context: LoadContext<T>) => T | Promise<T>;

/** A value with its metadata. */
export interface CacheEntry<T = unknown> {
  readonly value: T;
  /**
   * The entry's version, for compare-and-set (`set` with `ifVersion`). Every write changes it. A retried call
   * can also change it without changing the value; if compare-and-set fails, read the entry again.
   */
  readonly version: number;
  /** When the value expires, as a Unix time in milliseconds; omitted if it never expires. */
  readonly expiresAt?: number;
  /** The entry's tags; omitted when it has none. */
  readonly tags?: readonly string[];
  /** Left out when the entry is not pinned. */
  readonly pinned?: true;
}

export class CacheReads {
  readonly #context: CallContext;
  readonly #driver: ClientDriver;
  readonly #readThrough: ReadThrough;
  /** The default read options, computed once and reused by every `get` that passes no options. */
  readonly #plainGet: GetOptions;
  /** The same for `getOrSet`. */
  readonly #entryGet: GetOptions;

  constructor(context: CallContext, readThrough: ReadThrough) {
    this.#context = context;
    this.#driver = context.driver;
    this.#readThrough = readThrough;
    this.#plainGet = context.getOptions("value", {});
    this.#entryGet = context.getOptions("entry", {});
  }

  get<T = unknown>(key: string, options?: ReadOptions): Promise<T | undefined> {
    if (options === undefined && this.#isNear(this.#plainGet, {})) {
      const near = this.#near(key);
      if (near !== undefined) return near as Promise<T>;
    }
    // Not an async function: that would cost a second promise and two microtasks per call.
    return new Promise<T | undefined>((resolve) => {
      const reject = rejecter(resolve, this.#context.callOf("get", key, options));
      const waiter = new ValueWaiter(resolve as (value: unknown) => void, reject, this.#readThrough);
      try {
        this.#startRead(key, "value", options, waiter, reject);
      } catch (error) {
        reject(error);
      }
    });
  }

  async getEntry<T = unknown>(key: string, options?: ReadOptions): Promise<CacheEntry<T> | undefined> {
    try {
      const reply = await this.read(key, "entry", options);
      return reply.found
        ? entryOf(reply, this.#readThrough.decode(reply.format, reply.value) as T)
        : undefined;
    } catch (error) {
      throw described(error, this.#context.callOf("getEntry", key, options));
    }
  }

  async has(key: string, options?: ReadOptions): Promise<boolean> {
    try {
      return (await this.read(key, "exists", options)).found;
    } catch (error) {
      throw described(error, this.#context.callOf("has", key, options));
    }
  }

  async getOrSet<T>(key: string, load: Load<T>, options?: LoadOptions | Ttl): Promise<T> {
    try {
      const name = this.#context.fullKey(key);
      if (typeof load !== "function")
        throw invalidArgument("load", "a function that returns the value", load);
      const given = checkTtlOptions<LoadOptions>(options, OPTION_NAMES.getOrSet);
      const plan = this.#planOf({ key, name }, load, given);
      if (this.#driver.isClosed) await this.#context.rejectClosed();
      const limits = {
        signal: given.signal,
        get: this.#entryGet,
        isNear: this.#isNear(this.#plainGet, given),
      };
      return (await this.#readThrough.get(plan, limits)) as T;
    } catch (error) {
      throw described(error, this.#context.callOf("getOrSet", key, options));
    }
  }

  /** @param name The key with the view's prefix. */
  #planOf<T>({ key, name }: Record<"key" | "name", string>, load: Load<T>, given: LoadOptions): LoadPlan {
    const { loadTimeoutMs, complete } = resolveLoad(given, this.#context.keep);
    const run = async (context: LoadContext<unknown>): Promise<LoadedValue> => {
      let result: T;
      try {
        result = await load({ ...context, key } as LoadContext<T>);
      } catch (error) {
        throw error === context.signal.reason ? error : fromApplication(error);
      }
      return complete(result);
    };
    const onError = (error: unknown): void => {
      traceFailure({ operation: "refresh", key: name }, error);
      // Ignore errors of the `onError` handler itself: there is no caller to report them to.
      new Promise((resolve) => resolve(given.onError?.(error, { key }))).catch(() => undefined);
    };
    const { waitUntil: extend = this.#driver.options.waitUntil } = given;
    // A platform's function can throw, as outside a request. The call and its store still go on.
    const waitUntil =
      extend &&
      ((work: Promise<void>): void => void new Promise((resolve) => resolve(extend(work))).catch(onError));
    const timeoutMs = this.#context.timeoutOf(given);
    const onHit = (load as TracedLoader)[ON_HIT];
    return { key: name, timeoutMs, loadTimeoutMs, load: run, onError, onHit, waitUntil };
  }

  async getMany<T = unknown>(keys: Iterable<string>, options?: ReadOptions): Promise<(T | undefined)[]> {
    const list = this.#context.fullKeys(keys);
    const given = checkOptions<ReadOptions>(options, OPTION_NAMES.read);
    if (this.#driver.isClosed) await this.#context.rejectClosed();
    if (this.#driver.firstConnection.attempt !== undefined) await this.#awaitFirstAttempt(given);
    checkMany(this.#context.caller(), "read", list);
    if (this.#context.isUnconnected()) return list.map(() => undefined);
    const get = this.#context.getOptions("value", given);
    const near = this.#isNear(get, given) ? this.#driver.near : undefined;
    const found = list.map((key) => near?.get(key) ?? this.#driver.readOwnReplica(key, get));
    const left = list.filter((_, index) => found[index] === undefined);
    const read =
      left.length === 0 ? [] : await readMany(this.#driver, left, get, this.#context.bulkLimits(given));
    let next = 0;
    const replies = found.map((reply) => reply ?? read[next++]!);
    const { stats } = this.#readThrough;
    for (const { found } of replies) stats.read(found);
    return replies.map((reply) => decodedValue(reply, this.#readThrough.decode) as T | undefined);
  }

  /** @param operation The call that lists the keys, for its error. */
  async *keys(options?: KeysOptions, operation = "keys"): AsyncGenerator<string, void, undefined> {
    try {
      const given = checkOptions<KeysOptions>(options, OPTION_NAMES.keys);
      const prefix = this.#context.prefix + checkPrefix(given.prefix);
      const { signal } = given;
      signal?.throwIfAborted();
      if (this.#driver.isClosed) await this.#context.rejectClosed();
      const timeoutMs = this.#context.timeoutOf(given);
      for (const part of listablePrefixes(this.#context.caller(), prefix)) {
        for await (const page of scanKeys(this.#driver, { prefix: part, timeoutMs, signal })) {
          for (const key of page) {
            if (isReservedKey(key)) continue;
            yield key.slice(this.#context.prefix.length);
            signal?.throwIfAborted();
          }
        }
      }
    } catch (error) {
      throw described(error, { operation, options });
    }
  }

  async size(options?: CallOptions): Promise<number> {
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    given.signal?.throwIfAborted();
    if (this.#driver.isClosed) await this.#context.rejectClosed();
    const limits = { ...this.#context.limits(given), isSubCall: true };
    let size = 0;
    if (this.#context.prefix !== "") {
      for await (const _ of this.keys(given, "size")) size++;
      return size;
    }
    await sweepSlots(this.#driver, limits, async (route) => {
      const reply = await this.#driver.call({ kind: "count", ...route }, limits);
      if (reply.kind === "counted") size += reply.count;
    });
    return size;
  }

  /** @param want What to return of the entry, or the encoded selection from a collection. */
  read(key: unknown, want: Want | Uint8Array, options: unknown): Promise<GetReply> {
    return new Promise<CallReply>((resolve, reject) => {
      this.#startRead(key, want, options, new SingleWaiter(resolve, reject), reject);
    }) as Promise<GetReply>;
  }

  /** Validates and starts a read. Reads without an abort signal are batched until the calling code yields. */
  #startRead(
    key: unknown,
    want: Want | Uint8Array,
    options: unknown,
    waiter: Waiter,
    reject: (error: unknown) => void,
  ): void {
    const name = this.#context.fullKey(key);
    const given = checkOptions<ReadOptions>(options, OPTION_NAMES.read);
    if (this.#driver.firstConnection.attempt !== undefined && !this.#driver.isClosed) {
      const startMs = this.#driver.nowMs();
      const read = (): void => {
        const timeout = Math.max(1, this.#context.timeoutOf(given) - (this.#driver.nowMs() - startMs));
        if (this.#driver.firstConnection.attempt !== undefined) waiter.settle(NOT_FOUND);
        else this.#startRead(key, want, { ...given, timeout }, waiter, reject);
      };
      this.#awaitFirstAttempt(given).then(read).catch(reject);
      return;
    }
    const isPlain = options === undefined && want === "value";
    const get = isPlain
      ? this.#plainGet
      : this.#context.getOptions(typeof want === "string" ? want : "value", given);
    const near = this.#isNear(get, given) ? this.#driver.near?.get(name) : undefined;
    if (near !== undefined || this.#context.isUnconnected()) {
      waiter.settle(near ?? NOT_FOUND);
      return;
    }
    // The near cache holds whole values, so a read that may fill it selects nothing.
    const part =
      typeof want === "string" || this.#isNear(get, given)
        ? undefined
        : ({ want: "value", select: want } as const);
    if (given.signal === undefined && part === undefined) {
      this.#driver.batchRead(name, get, this.#context.timeoutOf(given), waiter);
    } else {
      const reply = this.#driver.call(
        { kind: "get", key: name, ...get, ...part },
        this.#context.limits(given),
      );
      reply.then((got) => waiter.settle(got), reject);
    }
  }

  /** Returns the value from the near cache; `undefined` on a miss. */
  #near(key: string): Promise<unknown> | undefined {
    try {
      const value = this.#driver.near?.value(this.#context.prefix + key, this.#readThrough.decode);
      if (value === undefined) return undefined;
      this.#readThrough.stats.read(true);
      return Promise.resolve(value);
    } catch (error) {
      return new Promise((resolve) => rejecter(resolve, this.#context.callOf("get", key, undefined))(error));
    }
  }

  /** Whether the near cache may answer this read. */
  #isNear({ read }: GetOptions, { near }: Pick<ReadOptions, "near">): boolean {
    const driver = this.#driver;
    if (!this.#context.isNear || near === false || driver.isClosed) return false;
    return (read ?? driver.core.view.defaultRead) !== "quorum";
  }

  /** With option `lazy`: waits for the first background attempt to connect, within the call's timeout. */
  async #awaitFirstAttempt(given: CallOptions): Promise<void> {
    const ended = new AbortController();
    const timeout = sleep(this.#context.timeoutOf(given), ended.signal);
    await unlessAborted(Promise.race([this.#driver.firstConnection.attempt, timeout]), given.signal).finally(
      () => ended.abort(),
    );
  }
}

function entryOf<T>(reply: GetReply, value: T): CacheEntry<T> {
  const expiresAt = freshUntil(reply);
  const tags = tagsIn(reply);
  return {
    value,
    version: reply.version,
    ...(expiresAt > 0 ? { expiresAt } : {}),
    ...(tags.length > 0 ? { tags } : {}),
    ...(isPinned(reply) ? { pinned: true } : {}),
  };
}

const decoder = new TextDecoder();

function tagsIn({ format, value }: GetReply): readonly string[] {
  return hasMetadata(format, value) ? tagsOf(value).map((tag) => decoder.decode(tag)) : [];
}
