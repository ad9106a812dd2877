// The calls of `Cache` on many keys. `cache.ts` documents them.

import { isWithin } from "../../../base/keys/nested-names.ts";
import { isReservedKey } from "../../../base/keys/redis-key-encoding.ts";
import { DELETE } from "../../../core/messages/values.ts";
import { checkMany, listablePrefixes } from "../../calls/acl-checks.ts";
import {
  type CallOptions,
  checkEntries,
  checkOptions,
  checkPrefix,
  checkTtlOptions,
  type KeysOptions,
  type ManyEntry,
  mapItems,
  OPTION_NAMES,
  type ReadOptions,
  type SetManyOptions,
  type Ttl,
  type WriteOptions,
} from "../../calls/arguments.ts";
import type { CallContext } from "../../calls/call-context.ts";
import { described } from "../../calls/failed-calls.ts";
import { invalidate } from "../../calls/invalidate.ts";
import { resolveKeep } from "../../calls/keep-options.ts";
import type { SingleReads } from "../../calls/single-reads.ts";
import type { SingleWrites } from "../../calls/single-writes.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import { decodedValue } from "../../driver/waiters.ts";
import { DONE } from "../../order/ordered-call.ts";
import { clearAll, readMany, writeMany } from "./bulk-operations.ts";
import type { BulkLimits, BulkRunner } from "./bulk-runner.ts";
import { scanKeys, sweepSlots } from "./scatter-gather.ts";

/** What {@link Cache.setMany} takes: pairs, objects, a Map, or an object of values by key. */
export type ManyEntries<V = unknown> = EntryList<V> | Readonly<Record<string, V>>;

/** The entries of `setMany` as a list: pairs, or objects with options of their own. */
export type EntryList<V> = Iterable<readonly [string, V] | ManyEntry<V>>;

export interface BulkCallsParts {
  readonly reads: SingleReads;
  readonly writes: SingleWrites;
  readonly runner: BulkRunner;
}

export class BulkCalls {
  readonly #runner: BulkRunner;
  readonly #context: CallContext;
  readonly #driver: ClientDriver;
  readonly #reads: SingleReads;
  readonly #writes: SingleWrites;

  constructor(context: CallContext, { reads, writes, runner }: BulkCallsParts) {
    this.#runner = runner;
    this.#context = context;
    this.#driver = context.driver;
    this.#reads = reads;
    this.#writes = writes;
  }

  async getMany<T = unknown>(keys: Iterable<string>, options?: ReadOptions): Promise<(T | undefined)[]> {
    const list = this.#context.fullKeys(keys);
    const given = checkOptions<ReadOptions>(options, OPTION_NAMES.read);
    if (this.#driver.isClosed) await this.#context.rejectClosed();
    this.#context.checkAuthorized();
    checkMany(this.#context.caller(), "read", list);
    const get = this.#context.getOptions("value", given);
    const found = this.#reads.localEntries(list, get, given);
    const left = list.filter((_, index) => found[index] === undefined);
    const read = left.length === 0 ? [] : await readMany(this.#runner, left, get, this.#limitsOf(given));
    let next = 0;
    const replies = found.map((reply) => reply ?? read[next++]!);
    const { stats } = this.#context;
    for (const { found } of replies) stats.read(found);
    return replies.map((reply) => decodedValue(reply, this.#context.decode) as T | undefined);
  }

  /**
   * Waits for this client's earlier writes to keys with the prefix. Later ones do not wait for the listing.
   */
  async #awaitWrites(prefix: string, given: CallOptions): Promise<void> {
    await this.#context.order.call(
      { kind: "list", prefix },
      this.#context.orderLimits(given),
      async () => DONE,
    );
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
      await this.#awaitWrites(prefix, given);
      const parts = listablePrefixes(this.#context.caller(), prefix);
      for (const [index, part] of parts.entries()) {
        // A user may have grants for both a namespace and those within it.
        const listed = parts.slice(0, index);
        for await (const page of scanKeys(this.#driver, { prefix: part, timeoutMs, signal })) {
          for (const key of page) {
            if (isReservedKey(key) || listed.some((each) => isWithin(key, each))) continue;
            yield this.#context.ownKey(key);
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
    let size = 0;
    if (this.#context.prefix !== "") {
      for await (const _ of this.keys(given, "size")) size++;
      return size;
    }
    await this.#context.order.call(
      { kind: "list", prefix: "" },
      this.#context.orderLimits(given),
      async (own) => {
        const limits = { ...own, signal: given.signal };
        await sweepSlots(this.#driver, limits, async (route) => {
          const reply = await this.#driver.call({ kind: "count", ...route }, limits);
          if (reply.kind === "counted") size += reply.count;
        });
        return DONE;
      },
    );
    return size;
  }

  async setMany(entries: ManyEntries, options?: SetManyOptions | Ttl): Promise<void> {
    const list = checkEntries(entries);
    const given = checkTtlOptions<SetManyOptions>(options, OPTION_NAMES.setMany);
    const keep = resolveKeep(given, this.#context.keep);
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    const names = this.#context.fullKeys(list.map(({ key }) => key));
    checkMany(this.#context.caller(), "write", names);
    const requests = mapItems("entries", list, ({ value, ttl }, index) => {
      const change = this.#writes.unconditional(value, resolveKeep({ ttl }, keep));
      return this.#writes.writeRequest(names[index]!, change, given);
    });
    await writeMany(this.#runner, requests, this.#limitsOf(given));
  }

  async deleteMany(keys: Iterable<string>, options?: WriteOptions): Promise<number> {
    const list = this.#context.fullKeys(keys);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    checkMany(this.#context.caller(), "delete", list);
    const requests = list.map((key) => this.#writes.writeRequest(key, DELETE, given));
    const replies = await writeMany(this.#runner, requests, this.#limitsOf(given));
    return replies.filter((reply) => reply.kind === "written" && reply.outcome === true).length;
  }

  async clear(options?: CallOptions): Promise<void> {
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    given.signal?.throwIfAborted();
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    const { prefix, order } = this.#context;
    const bulk = this.#limitsOf(given);
    await order.call({ kind: "clear", prefix }, this.#context.orderLimits(given), async (limits) => {
      const timeoutMs = bulk.isTotalTimeout
        ? Math.ceil(limits.deadlineMs - this.#driver.nowMs())
        : bulk.timeoutMs;
      if (prefix === "") await clearAll(this.#runner, { ...bulk, timeoutMs, signal: undefined });
      else await invalidate(this.#driver, { tags: [], prefixes: [prefix] }, limits);
      return DONE;
    });
  }

  #limitsOf({ timeout, signal }: CallOptions): BulkLimits {
    const { timeoutMs, isTimeoutGiven } = this.#driver.options;
    return {
      timeoutMs: timeout ?? timeoutMs,
      isTotalTimeout: timeout !== undefined || isTimeoutGiven,
      signal,
    };
  }
}
