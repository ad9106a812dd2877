// The calls of `Cache` that read one key. `cache.ts` documents them.

import type { GetReply } from "../../core/messages/replies.ts";
import type { Want } from "../../core/messages/requests.ts";
import {
  freshUntil,
  hasMetadata,
  isEvictedLast,
  isPinned,
  tagsOf,
} from "../../core/shared/entry-metadata.ts";
import { unlessAborted } from "../../io/time/abort-signals.ts";
import { sleep } from "../../io/time/real-timers.ts";
import type { CallReply, GetOptions } from "../core/contract/state-machine-types.ts";
import type { ClientDriver } from "../driver/client-driver.ts";
import { SingleWaiter, ValueWaiter, type Waiter } from "../driver/waiters.ts";
import { type CallOptions, checkOptions, OPTION_NAMES, type ReadOptions } from "./arguments.ts";
import type { CallContext } from "./call-context.ts";
import { described, rejecter } from "./failed-calls.ts";

const NOT_FOUND: GetReply = Object.freeze({
  kind: "got",
  id: 0,
  found: false,
  format: 0,
  value: new Uint8Array(0),
  version: 0,
  expiresAt: 0,
});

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
  /** Left out unless the entry is evicted last. */
  readonly evictLast?: true;
}

export class SingleReads {
  readonly #context: CallContext;
  readonly #driver: ClientDriver;
  /** The default read options, computed once and reused by every `get` that passes no options. */
  readonly #plainGet: GetOptions;

  constructor(context: CallContext) {
    this.#context = context;
    this.#driver = context.driver;
    this.#plainGet = context.getOptions("value", {});
  }

  get<T = unknown>(key: string, options?: ReadOptions): Promise<T | undefined> {
    if (options === undefined && this.isNear(this.#plainGet, {})) {
      const near = this.#near(key);
      if (near !== undefined) return near as Promise<T>;
    }
    // Not an async function: that would cost a second promise and two microtasks per call.
    return new Promise<T | undefined>((resolve, fail) => {
      const reject = rejecter(resolve, fail, this.#context.callOf("get", key, options));
      const waiter = new ValueWaiter(resolve as (value: unknown) => void, reject, this.#context);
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
      return reply.found ? entryOf(reply, this.#context.decode(reply.format, reply.value) as T) : undefined;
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
      this.awaitFirstAttempt(given).then(read).catch(reject);
      return;
    }
    const isPlain = options === undefined && want === "value";
    const get = isPlain
      ? this.#plainGet
      : this.#context.getOptions(typeof want === "string" ? want : "value", given);
    const near = this.isNear(get, given) ? this.#driver.near?.get(name) : undefined;
    if (near !== undefined || this.#context.isUnconnected()) {
      waiter.settle(near ?? NOT_FOUND);
      return;
    }
    // The near cache holds whole values, so a read that may fill it selects nothing.
    const part =
      typeof want === "string" || this.isNear(get, given)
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
      const value = this.#driver.near?.value(this.#context.prefix + key, this.#context.decode);
      if (value === undefined) return undefined;
      this.#context.stats.read(true);
      return Promise.resolve(value);
    } catch (error) {
      return new Promise((resolve, fail) =>
        rejecter(resolve, fail, this.#context.callOf("get", key, undefined))(error),
      );
    }
  }

  /** Whether the near cache may answer this read. */
  isNear({ read }: GetOptions, { near }: Pick<ReadOptions, "near">): boolean {
    const driver = this.#driver;
    if (!this.#context.isNear || near === false || driver.isClosed) return false;
    return (read ?? driver.core.view.defaultRead) !== "quorum";
  }

  /** With option `lazy`: waits for the first background attempt to connect, within the call's timeout. */
  async awaitFirstAttempt(given: CallOptions): Promise<void> {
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
    ...(isEvictedLast(reply) ? { evictLast: true } : {}),
  };
}

const decoder = new TextDecoder();

function tagsIn({ format, value }: GetReply): readonly string[] {
  return hasMetadata(format, value) ? tagsOf(value).map((tag) => decoder.decode(tag)) : [];
}
