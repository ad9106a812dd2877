// The calls of `Cache` that write. `cache.ts` documents them.

import { CacheError } from "../../base/errors.ts";
import { RULES_MAX } from "../../core/messages/limits.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { Change, Outcome } from "../../core/messages/values.ts";
import { freshUntil } from "../../core/shared/entry-metadata.ts";
import type { CallReply, CallRequest } from "../core/contract/state-machine-types.ts";
import { amended } from "../driver/call-errors.ts";
import type { ClientDriver } from "../driver/client-driver.ts";
import { decodedValue, OutcomeWaiter, outcomeIn, SingleWaiter } from "../driver/waiters.ts";
import { clearAll, writeMany } from "../features/bulk/bulk-operations.ts";
import { checkTags, type KeepPlan, resolveKeep } from "../features/loading/options.ts";
import type { ReadThrough } from "../features/loading/read-through.ts";
import { type RunPorts, runTransaction } from "../features/transactions/run-transaction.ts";
import type { Transaction } from "../features/transactions/transaction.ts";
import { checkMany } from "./acl-checks.ts";
import {
  type CallOptions,
  checkCondition,
  checkEntries,
  checkIncrement,
  checkLifetime,
  checkOptions,
  checkTtlOptions,
  type DeleteOptions,
  type IncrementOptions,
  invalidArgument,
  type ManyEntry,
  mapItems,
  OPTION_NAMES,
  type SetManyOptions,
  type SetOptions,
  type Ttl,
  type WriteOptions,
} from "./arguments.ts";
import type { CallContext } from "./call-context.ts";
import { counterMetadata, encodeKept } from "./encode-with-metadata.ts";
import { rejecter } from "./failed-calls.ts";
import { invalidate } from "./invalidate.ts";
import type { PerKeyWaitQueues } from "./per-key-wait-queues.ts";
import { deleteOf, type ReadThenWritePorts, setKeepingTtl, take } from "./read-modify-write.ts";

type SetChange = Extract<Change, { type: "set" }>;

const NO_OPTIONS: SetOptions = Object.freeze({});
const DELETE: Change = Object.freeze({ type: "delete" });

/** What {@link Cache.setMany} takes: pairs, objects, a Map, or an object of values by key. */
export type ManyEntries =
  | Iterable<readonly [string, unknown] | ManyEntry>
  | Readonly<Record<string, unknown>>;

/** The result of `increment` with `withExpiry`. */
export interface Counter {
  readonly value: number;
  /** When the counter expires, as a Unix time in milliseconds; omitted if it never does. */
  readonly expiresAt?: number;
}

export class CacheWrites {
  readonly #context: CallContext;
  readonly #driver: ClientDriver;
  readonly #readThrough: ReadThrough;
  readonly #transactions: PerKeyWaitQueues;
  /** This cache's default tags, encoded as the metadata that `increment` sends. Computed on first use. */
  #counterMetadata: Uint8Array | undefined;

  constructor(context: CallContext, readThrough: ReadThrough, transactions: PerKeyWaitQueues) {
    this.#context = context;
    this.#driver = context.driver;
    this.#readThrough = readThrough;
    this.#transactions = transactions;
  }

  set(key: string, value: unknown, options?: SetOptions | Ttl): Promise<boolean> {
    return new Promise<boolean>((resolve) => {
      const reject = rejecter(resolve, this.#context.callOf("set", key, options));
      try {
        const name = this.#context.fullKey(key);
        const given =
          options === undefined ? NO_OPTIONS : checkTtlOptions<SetOptions>(options, OPTION_NAMES.set);
        const change = this.#setChange(value, given);
        // The outcome of a set is always a boolean.
        const done = resolve as (outcome: Outcome) => void;
        if (given.keepTtl === true && change.condition !== "absent") {
          const keep = resolveKeep(given, this.#context.keep);
          setKeepingTtl({ change, given, keep }, this.#readThenWrite(name, given)).then(done, reject);
        } else if (given.signal === undefined) {
          const request = this.#writeRequest(name, change, given);
          this.#driver.startWithin(request, this.#context.timeoutOf(given), new OutcomeWaiter(done, reject));
        } else {
          this.write(name, change, given).then(done, reject);
        }
      } catch (error) {
        reject(error);
      }
    });
  }

  async delete(key: string, options?: DeleteOptions): Promise<boolean> {
    const name = this.#context.fullKey(key);
    const given = checkOptions<DeleteOptions>(options, OPTION_NAMES.delete);
    const { ifVersion } = checkCondition(given);
    return (await this.write(name, ifVersion === 0 ? DELETE : deleteOf(ifVersion), given)) === true;
  }

  async take<T = unknown>(key: string, options?: WriteOptions): Promise<T | undefined> {
    const name = this.#context.fullKey(key);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    const taken = await take(this.#readThenWrite(name, given));
    return taken && (decodedValue(taken, this.#readThrough.decode) as T);
  }

  async touch(key: string, ttl: Ttl, options?: WriteOptions): Promise<boolean> {
    const name = this.#context.fullKey(key);
    const ttlMs = checkLifetime(ttl);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    return (await this.write(name, { type: "touch", ttlMs }, given)) === true;
  }

  increment(key: string, by: number, options?: IncrementOptions | Ttl): Promise<number | Counter> {
    return new Promise((resolve) => {
      const reject = rejecter(resolve, this.#context.callOf("increment", key, options));
      try {
        this.#startIncrement(key, by, options, { resolve, reject });
      } catch (error) {
        reject(error);
      }
    });
  }

  #startIncrement(
    key: string,
    by: number,
    options: unknown,
    { resolve, reject }: { resolve(result: number | Counter): void; reject(error: unknown): void },
  ): void {
    const name = this.#context.fullKey(key);
    const amount = checkIncrement(by);
    const given = checkTtlOptions<IncrementOptions & { withExpiry?: unknown }>(
      options,
      OPTION_NAMES.increment,
    );
    const change = this.#incrementChange(amount, given, given.withExpiry === true);
    const done = (reply: CallReply): void => {
      const result = change.wantsExpiry ? this.#counterOf(name, reply, given) : Number(outcomeIn(reply));
      if (result instanceof Promise) result.then(resolve, reject);
      else resolve(result);
    };
    const orUntagged = (error: unknown): void => {
      const { terms, ...untagged } = change;
      // During a rolling upgrade the cluster cannot tag counters: retry without the tags.
      const isUnsupported = error instanceof CacheError && error.code === "ERR_UNSUPPORTED";
      if (terms !== undefined && isUnsupported) this.#send(name, untagged, given).then(done, reject);
      else reject(error);
    };
    if (given.signal !== undefined) {
      this.#send(name, change, given).then(done, orUntagged);
      return;
    }
    const request = this.#writeRequest(name, change, given);
    this.#driver.batchIncrement(request, this.#context.timeoutOf(given), new SingleWaiter(done, orUntagged));
  }

  /** Takes the expiry from the increment's reply, or else reads it: nodes up to 0.4.0 do not return it. */
  #counterOf(key: string, reply: CallReply, given: WriteOptions): Counter | Promise<Counter> {
    const value = Number(outcomeIn(reply));
    const until = (expiresAt: number): Counter => (expiresAt > 0 ? { value, expiresAt } : { value });
    if (reply.kind === "written" && reply.expiresAt !== undefined) return until(reply.expiresAt);
    return this.#readThenWrite(key, given)
      .read(undefined)
      .then(
        (entry) => until(entry.found ? freshUntil(entry) : Math.floor(this.#driver.wallMs())),
        (error: unknown) =>
          Promise.reject(error instanceof CacheError ? amended(error, { applied: "maybe" }) : error),
      );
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
      const change = this.#unconditional(value, resolveKeep({ ttl }, keep));
      requests.set(name, this.#writeRequest(name, change, given));
    });
    await writeMany(this.#driver, [...requests.values()], this.#context.bulkLimits(given));
  }

  async deleteMany(keys: Iterable<string>, options?: WriteOptions): Promise<number> {
    const list = this.#context.fullKeys(keys);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    checkMany(this.#context.caller(), "delete", list);
    const requests = list.map((key) => this.#writeRequest(key, DELETE, given));
    const replies = await writeMany(this.#driver, requests, this.#context.bulkLimits(given));
    return replies.filter((reply) => reply.kind === "written" && reply.outcome === true).length;
  }

  async invalidateTags(tags: string | readonly string[], options?: CallOptions): Promise<void> {
    const list = checkTags(tags);
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    const limits = this.#context.limits(given);
    for (let at = 0; at < list.length; at += RULES_MAX)
      await invalidate(this.#driver, { tags: list.slice(at, at + RULES_MAX), prefixes: [] }, limits);
  }

  async clear(options?: CallOptions): Promise<void> {
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    given.signal?.throwIfAborted();
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    if (this.#context.prefix === "") {
      await clearAll(this.#driver, this.#context.bulkLimits(given));
    } else {
      await invalidate(
        this.#driver,
        { tags: [], prefixes: [this.#context.prefix] },
        this.#context.limits(given),
      );
    }
  }

  async transaction<T>(run: (tx: Transaction) => T | Promise<T>, options?: CallOptions): Promise<T> {
    if (typeof run !== "function") throw invalidArgument("run", "a function that takes a transaction", run);
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    const read = { want: "entry", read: "quorum", readFrom: "first" } as const;
    const call = (request: CallRequest) =>
      this.#driver.call(request, { ...this.#context.limits(given), isSubCall: true });
    const ports: RunPorts = {
      nameOf: (key) => this.#context.fullKey(key),
      callOf: (key) => this.#context.callOf("transaction", key, undefined),
      read: (key) => call({ kind: "get", key, ...read }) as Promise<GetReply>,
      decode: this.#readThrough.decode,
      setChange: (value, keep) => this.#unconditional(value, resolveKeep(keep, this.#context.keep)),
      incrementChange: (by, keep) => this.#incrementChange(by, keep),
      wallMs: this.#driver.wallMs,
      commit: async (record, items) =>
        outcomeIn(await call(this.#writeRequest(record, { type: "commit", items }, {}))) === true,
      bytesMax: () => this.#driver.core.view.valueBytesMax,
      queues: this.#transactions,
    };
    return this.#driver.inFlight.track(runTransaction(ports, run, given.signal));
  }

  async write(key: string, change: Change, given: WriteOptions): Promise<Outcome> {
    const request = this.#writeRequest(key, change, given);
    return outcomeIn(await this.#driver.call(request, this.#context.limits(given)));
  }

  async #send(key: string, change: Change, given: WriteOptions): Promise<CallReply> {
    return this.#driver.call(this.#writeRequest(key, change, given), this.#context.limits(given));
  }

  #readThenWrite(key: string, given: WriteOptions): ReadThenWritePorts {
    const limits = this.#context.limits(given);
    return {
      read: async (mode) => {
        const get = this.#context.getOptions("entry", { read: mode });
        return (await this.#driver.call({ kind: "get", key, ...get }, limits)) as GetReply;
      },
      write: async (step) =>
        outcomeIn(await this.#driver.call(this.#writeRequest(key, step, given), limits)) === true,
    };
  }

  #writeRequest<C extends Change>(key: string, change: C, given: WriteOptions) {
    if (this.#driver.firstConnection.attempt === undefined && this.#context.isUnconnected("no")) {
      const message = "No node of the cluster has been reached yet";
      throw new CacheError("ERR_UNREACHABLE", message, { applied: "no" });
    }
    return { kind: "write", key, change, write: given.write ?? this.#driver.options.write } as const;
  }

  #setChange(value: unknown, given: SetOptions): SetChange {
    if (given === NO_OPTIONS) return this.#unconditional(value, this.#context.keep);
    const condition = checkCondition(given);
    return { ...this.#unconditional(value, resolveKeep(given, this.#context.keep)), ...condition };
  }

  #incrementChange(
    by: number,
    { ttl, pinned }: IncrementOptions,
    wantsExpiry = false,
  ): Extract<Change, { type: "increment" }> {
    const keep = resolveKeep({ ttl, pinned }, this.#context.keep);
    this.#counterMetadata ??= counterMetadata(this.#context.keep, this.#driver.hashes);
    const terms = this.#counterMetadata;
    const change = {
      type: "increment",
      by,
      ttlMs: keep.ttlMs,
      ...(terms && { terms }),
      ...(wantsExpiry && { wantsExpiry }),
    } as const;
    return keep.isPinned ? { ...change, isPinned: true } : change;
  }

  #unconditional(value: unknown, keep: KeepPlan): SetChange {
    const { core, hashes, options } = this.#driver;
    const encoding = { hashes, bytesMax: core.view.valueBytesMax, useRecords: options.useRecords };
    const { format, bytes, ttlMs } = encodeKept(value, keep, encoding);
    return { type: "set", value: bytes, format, ttlMs, condition: "none", ifVersion: 0 };
  }
}
