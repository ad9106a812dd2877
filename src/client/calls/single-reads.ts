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
import type { CallReply, GetOptions } from "../core/contract/state-machine-types.ts";
import type { GetStep } from "../core/order/step.ts";
import type { ClientDriver } from "../driver/client-driver.ts";
import type { NearHit } from "../driver/near-layer.ts";
import { SingleWaiter, ValueWaiter, type Waiter } from "../driver/waiters.ts";
import { checkOptions, OPTION_NAMES, type ReadOptions } from "./arguments.ts";
import type { CallContext } from "./call-context.ts";
import { described, rejecter } from "./failed-calls.ts";
import { ownTags } from "./namespaces.ts";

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
      return reply.found
        ? entryOf(reply, this.#context.decode(reply.format, reply.value) as T, this.#context.keep.namespace)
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
    this.#context.checkAuthorized();
    const isPlain = options === undefined && want === "value";
    const get = isPlain
      ? this.#plainGet
      : this.#context.getOptions(typeof want === "string" ? want : "value", given);
    const isNear = this.isNear(get, given);
    const near = isNear ? this.nearEntry(name) : undefined;
    if (near !== undefined) {
      waiter.settle(near);
      return;
    }
    // The near cache holds whole values, so a read that may fill it selects nothing.
    const step: GetStep =
      typeof want === "string"
        ? { kind: "get", key: name, get, select: undefined }
        : isNear
          ? { kind: "get", key: name, get, select: undefined, listedSelect: want }
          : { kind: "get", key: name, get: { ...get, want: "value" }, select: want };
    const { order } = this.#context;
    if (given.signal === undefined) order.start(step, this.#context.orderLimits(given), waiter);
    else order.call(step, this.#context.orderLimits(given)).then((got) => waiter.settle(got), reject);
  }

  /** Returns the near cache's entry for a full key, unless an earlier call of this client may change it. */
  nearEntry(name: string): NearHit | undefined {
    const entry = this.#driver.near?.get(name);
    if (entry === undefined || !this.#context.order.mayServe(name, entry)) return undefined;
    this.#context.stats.nearHit();
    return entry;
  }

  /** For each full key, the entry of the near cache or of the node in this process, if one may answer. */
  localEntries(
    names: readonly string[],
    get: GetOptions,
    given: Pick<ReadOptions, "near">,
  ): readonly (GetReply | undefined)[] {
    const isNear = this.isNear(get, given);
    const ownReplica = (name: string): GetReply | undefined =>
      get.readFrom === "nearest" && this.#context.order.mayServe(name)
        ? this.#driver.readOwnReplica(name, get)
        : undefined;
    return names.map((name) => (isNear ? this.nearEntry(name) : undefined) ?? ownReplica(name));
  }

  /** Returns the value from the near cache; `undefined` on a miss. */
  #near(key: string): Promise<unknown> | undefined {
    try {
      const { order, decode } = this.#context;
      const name = this.#context.nameOf(key);
      const value = order.mayServe(name) ? this.#driver.near?.value(name, decode) : undefined;
      if (value === undefined) return undefined;
      this.#context.stats.read(true);
      this.#context.stats.nearHit();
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
}

function entryOf<T>(reply: GetReply, value: T, namespace: string): CacheEntry<T> {
  const expiresAt = freshUntil(reply);
  const tags = ownTags(tagsIn(reply), namespace);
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
