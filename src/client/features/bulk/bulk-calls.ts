// The calls of `Cache` on many keys. `cache.ts` documents them.

import { isReservedKey } from "../../../base/keys/redis-key-encoding.ts";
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
import { DELETE, type SingleWrites } from "../../calls/single-writes.ts";
import type { CallRequest } from "../../core/contract/state-machine-types.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import { decodedValue } from "../../driver/waiters.ts";
import type { BulkLimits } from "./bulk-concurrency.ts";
import { clearAll, readMany, writeMany } from "./bulk-operations.ts";
import { scanKeys, sweepSlots } from "./scatter-gather.ts";

/** What {@link Cache.setMany} takes: pairs, objects, a Map, or an object of values by key. */
export type ManyEntries<V = unknown> = EntryList<V> | Readonly<Record<string, V>>;

export type EntryList<V> = Iterable<readonly [string, V] | ManyEntry<V>>;

export class BulkCalls {
  readonly #context: CallContext;
  readonly #driver: ClientDriver;
  readonly #reads: SingleReads;
  readonly #writes: SingleWrites;

  constructor(context: CallContext, reads: SingleReads, writes: SingleWrites) {
    this.#context = context;
    this.#driver = context.driver;
    this.#reads = reads;
    this.#writes = writes;
  }

  async getMany<T = unknown>(keys: Iterable<string>, options?: ReadOptions): Promise<(T | undefined)[]> {
    const list = this.#context.fullKeys(keys);
    const given = checkOptions<ReadOptions>(options, OPTION_NAMES.read);
    if (this.#driver.isClosed) await this.#context.rejectClosed();
    if (this.#driver.firstConnection.attempt !== undefined) await this.#reads.awaitFirstAttempt(given);
    checkMany(this.#context.caller(), "read", list);
    if (this.#context.isUnconnected()) return list.map(() => undefined);
    const get = this.#context.getOptions("value", given);
    const near = this.#reads.isNear(get, given) ? this.#driver.near : undefined;
    const found = list.map((key) => near?.get(key) ?? this.#driver.readOwnReplica(key, get));
    const left = list.filter((_, index) => found[index] === undefined);
    const read = left.length === 0 ? [] : await readMany(this.#driver, left, get, this.#limitsOf(given));
    let next = 0;
    const replies = found.map((reply) => reply ?? read[next++]!);
    const { stats } = this.#context;
    for (const { found } of replies) stats.read(found);
    return replies.map((reply) => decodedValue(reply, this.#context.decode) as T | undefined);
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

  async setMany(entries: ManyEntries, options?: SetManyOptions | Ttl): Promise<void> {
    const list = checkEntries(entries);
    const given = checkTtlOptions<SetManyOptions>(options, OPTION_NAMES.setMany);
    const keep = resolveKeep(given, this.#context.keep);
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    const names = this.#context.fullKeys(list.map(({ key }) => key));
    checkMany(this.#context.caller(), "write", names);
    // Send only the last value of a duplicate key: two writes could be reordered.
    const requests = new Map<string, CallRequest>();
    mapItems("entries", list, ({ value, ttl }, index) => {
      const name = names[index]!;
      const change = this.#writes.unconditional(value, resolveKeep({ ttl }, keep));
      requests.set(name, this.#writes.writeRequest(name, change, given));
    });
    await writeMany(this.#driver, [...requests.values()], this.#limitsOf(given));
  }

  async deleteMany(keys: Iterable<string>, options?: WriteOptions): Promise<number> {
    const list = this.#context.fullKeys(keys);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    checkMany(this.#context.caller(), "delete", list);
    const requests = list.map((key) => this.#writes.writeRequest(key, DELETE, given));
    const replies = await writeMany(this.#driver, requests, this.#limitsOf(given));
    return replies.filter((reply) => reply.kind === "written" && reply.outcome === true).length;
  }

  async clear(options?: CallOptions): Promise<void> {
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    given.signal?.throwIfAborted();
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    if (this.#context.prefix === "") {
      await clearAll(this.#driver, this.#limitsOf(given));
    } else {
      await invalidate(
        this.#driver,
        { tags: [], prefixes: [this.#context.prefix] },
        this.#context.limits(given),
      );
    }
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
