// The public `Cache` API. Each method validates its arguments, makes one or more calls through the driver,
// and decodes the replies. Routing, failover and deadlines are in `client-core.ts`.

import { type Applied, CacheError } from "../../base/errors.ts";
import { slotOfKey } from "../../base/hash.ts";
import { SLOT_COUNT } from "../../base/ids.ts";
import { isReservedKey } from "../../base/redis-key-encoding.ts";
import type { CollectionKind } from "../../core/collections/collection-format.ts";
import { isInRing, type Liveness, type RingState } from "../../core/messages/members.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { Want } from "../../core/messages/requests.ts";
import type { Change, Outcome } from "../../core/messages/values.ts";
import { freshUntil, hasMetadata, isPinned, tagsOf } from "../../core/shared/entry-metadata.ts";
import { unlessAborted } from "../../io/abort-signals.ts";
import { loadHashes } from "../../io/hashes.ts";
import { nextTurn, sleep } from "../../io/real-timers.ts";
import { RULES_MAX } from "../../wire/limits.ts";
import type { BulkLimits } from "../bulk/bulk-concurrency.ts";
import { clearAll, readMany, writeMany } from "../bulk/bulk-operations.ts";
import { scanKeys, sweepSlots } from "../bulk/scatter-gather.ts";
import { CollectionKey, type CollectionOptions } from "../collections/collection-requests.ts";
import { Hash } from "../collections/hash.ts";
import { MemberSet } from "../collections/member-set.ts";
import { SortedSet } from "../collections/sorted-set.ts";
import type { Dial } from "../connections/connections.ts";
import { amended, closedError } from "../driver/call-errors.ts";
import { withStartAdvice } from "../driver/first-connection.ts";
import { type CallLimits, ClientDriver } from "../driver.ts";
import type { EventStream } from "../events/event-stream.ts";
import { EventStreams, type KeyEvent, type SubscribeOptions } from "../events/open-streams.ts";
import { collectionMetadata, counterMetadata, encodeKept } from "../load/encode-with-metadata.ts";
import type { CacheStats } from "../load/load-stats.ts";
import type { LoadContext } from "../load/loader-types.ts";
import { checkTags, type KeepPlan, type LoadOptions, resolveKeep, resolveLoad } from "../load/options.ts";
import { ReadThrough } from "../load/read-through.ts";
import { Election } from "../locks/election.ts";
import type { Lock } from "../locks/lock.ts";
import { Locks } from "../locks/locks.ts";
import { resolveCandidate, resolveLock } from "../locks/options.ts";
import type { CallReply, CallRequest, GetOptions } from "../state-machine-types.ts";
import { type RunPorts, runTransaction } from "../transactions/run-transaction.ts";
import type { Transaction } from "../transactions/transaction.ts";
import type { Member } from "../values/collection-value.ts";
import { encodeField, encodeValue } from "../values/value-codec.ts";
import {
  decodedValue,
  OutcomeWaiter,
  outcomeIn,
  SingleWaiter,
  ValueWaiter,
  type Waiter,
} from "../waiters.ts";
import { type Caller, checkMany, listablePrefixes } from "./acl-checks.ts";
import {
  type CallOptions,
  checkCondition,
  checkEntries,
  checkIncrement,
  checkKey,
  checkKeys,
  checkLifetime,
  checkOptions,
  checkPrefix,
  checkTtlOptions,
  type DeleteOptions,
  type ElectionOptions,
  type IncrementOptions,
  invalidArgument,
  KEEP_NAMES,
  type KeepOptions,
  type KeysOptions,
  type LockOptions,
  type ManyEntry,
  mapItems,
  OPTION_NAMES,
  type ReadOptions,
  type SetManyOptions,
  type SetOptions,
  type Ttl,
  type WriteOptions,
} from "./arguments.ts";
import { traceCalls, traceFailure } from "./diagnostics.ts";
import { invalidate } from "./invalidate.ts";
import { type CacheOptions, type ConnectTarget, resolveClientOptions } from "./options.ts";
import { CallerQueues } from "./per-key-wait-queues.ts";
import { deleteOf, type ReadThenWritePorts, setKeepingTtl, take } from "./read-modify-write.ts";

type SetChange = Extract<Change, { type: "set" }>;

const NO_OPTIONS: SetOptions = Object.freeze({});
const DELETE: Change = Object.freeze({ type: "delete" });
const NOT_FOUND: GetReply = Object.freeze({
  kind: "got",
  id: 0,
  found: false,
  format: 0,
  value: new Uint8Array(0),
  version: 0,
  expiresAt: 0,
});

/** The settings of a namespace created by `Cache.view`. */
interface View {
  readonly prefix: string;
  readonly keep: KeepPlan;
  readonly shared: Shared;
}

interface Shared {
  readonly source: ReadThrough;
  readonly locks: Locks;
  readonly transactions: CallerQueues;
  /** This client's watches and subscriptions. Created by the first `watch` or `subscribe` call. */
  streams?: EventStreams;
}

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

/** The slot and the replicas of a key. */
export interface KeyLocation {
  /** The key's hash slot, 0 to 16,383. */
  readonly slot: number;
  /** IDs of the nodes that store the key, the slot's owner first. */
  readonly replicas: readonly string[];
}

/** A cluster member, as last reported to this client. */
export interface ClusterMember {
  readonly id: string;
  /** The member's `host:port`. */
  readonly address: string;
  readonly zone: string;
  readonly weight: number;
  /** The member's state in the ring. */
  readonly state: RingState;
  readonly liveness: Liveness;
  /** The fraction of all slots that the member owns, 0 to 1. */
  readonly share: number;
  /** Whether this client has a usable connection to the member. */
  readonly isConnected: boolean;
}

/** The cluster, as last reported to this client. */
export interface ClusterTopology {
  /** Identifies the ring: equal IDs mean equal slot assignments. */
  readonly ringId: string;
  /** Replicas per key. */
  readonly replicas: number;
  /** Sorted by ID. */
  readonly members: readonly ClusterMember[];
}

/** What {@link Cache.setMany} takes: pairs, objects, a Map, or an object of values by key. */
export type ManyEntries =
  | Iterable<readonly [string, unknown] | ManyEntry>
  | Readonly<Record<string, unknown>>;

/**
 * Connects to a cluster and resolves to a ready cache. The other nodes are discovered from the seeds.
 *
 * @param target A URL (`ringhold://host:port,host:port`, `ringholds://` for TLS) or an object with `seeds`.
 * @throws {CacheError} ERR_INVALID_OPTION for a bad URL or option; ERR_UNREACHABLE when no seed could be used
 * within `connectTimeout`; ERR_UNAUTHORIZED when the seeds refused the secret; ERR_PROTOCOL when they are not
 * nodes of this cluster. The message names each seed and why it failed.
 * @example
 * ```ts
 * import { connect } from "ringhold";
 * const cache = await connect("ringhold://127.0.0.1:7400,127.0.0.1:7401", { timeout: 1000 });
 * await cache.set("greeting", "hello");
 * ```
 */
export async function connect(target: string | ConnectTarget, options: CacheOptions = {}): Promise<Cache> {
  return connectWith(target, options);
}

/** {@link connect} with a custom dialler, for tests. */
export async function connectWith(target: unknown, options: unknown = {}, dial?: Dial): Promise<Cache> {
  return new Cache(await connectDriver(target, options, dial));
}

/** Like {@link connect}, but returns the low-level `ClientDriver` instead of wrapping it in a `Cache`. */
export async function connectDriver(target: unknown, options: unknown, dial?: Dial): Promise<ClientDriver> {
  const resolved = resolveClientOptions(target, options);
  const driver = new ClientDriver(resolved, await loadHashes(), dial);
  if (resolved.isLazy) driver.firstConnection.connectInBackground();
  if (resolved.isLazy || (await driver.ready(resolved.connectTimeoutMs))) return driver;
  const error = withStartAdvice(driver.connectError(), driver.core);
  await driver.close();
  throw error;
}

/** The methods that are traced on the diagnostics channel. */
const TRACED = [
  ...(["get", "getEntry", "getMany", "getOrSet", "has", "size", "take"] as const),
  ...(["set", "setMany", "touch", "increment", "delete", "deleteMany", "clear", "invalidateTags"] as const),
  "transaction",
] satisfies (keyof Cache)[];

/**
 * A client of a cluster. Any number of calls may run concurrently; calls made in one turn of the event loop
 * are batched. Each call settles by its deadline (option `timeout`), and is retried on other nodes until then
 * as needed.
 *
 * A failed call rejects with a {@link CacheError}: ERR_INVALID_ARGUMENT for bad arguments (nothing is sent),
 * ERR_TIMEOUT or ERR_UNREACHABLE at its deadline, ERR_OVERLOADED when load is shed, ERR_CLOSED after `close`.
 * Writes may also reject with ERR_NO_QUORUM (certainly not applied). An aborted call rejects with its
 * signal's reason.
 */
export class Cache {
  static {
    traceCalls(Cache.prototype, TRACED, (cache, key) =>
      typeof key === "string" ? cache.#prefix + key : undefined,
    );
  }

  readonly #driver: ClientDriver;
  /** A custom `close`, set by `createCache` so that closing the cache also stops the node that it started. */
  readonly #close: (() => Promise<void>) | undefined;
  /** The default read options, computed once and reused by every `get` that passes no options. */
  readonly #plainGet: GetOptions;
  /** The key prefix of a view; "" for the root cache. */
  readonly #prefix: string;
  readonly #keep: KeepPlan;
  readonly #readThrough: ReadThrough;
  readonly #shared: Shared;
  /** This cache's default tags, encoded as the metadata that `increment` sends. Computed on first use. */
  #counterMetadata: Uint8Array | undefined;

  /** Use `createCache`, {@link connect}, or {@link Cache.view}. */
  constructor(driver: ClientDriver, view?: View, close?: () => Promise<void>) {
    this.#driver = driver;
    this.#close = close;
    this.#prefix = view?.prefix ?? "";
    this.#keep = view?.keep ?? driver.options.keep;
    this.#shared = view?.shared ?? {
      source: new ReadThrough(driver),
      locks: new Locks(driver),
      transactions: new CallerQueues(),
    };
    this.#readThrough = this.#shared.source;
    this.#plainGet = this.#getOptions("value", {});
  }

  /**
   * Returns the value of a key, or `undefined` on a miss.
   *
   * @throws {CacheError} ERR_PROTOCOL when the stored bytes cannot be decoded
   * @example
   * ```ts
   * const user = await cache.get<{ name: string }>("user:1");
   * ```
   */
  get<T = unknown>(key: string, options?: ReadOptions): Promise<T | undefined> {
    if (options === undefined && this.#isNear(this.#plainGet, {})) {
      const near = this.#near(key);
      if (near !== undefined) return near as Promise<T>;
    }
    // Not an async function: that would cost a second promise and two microtasks per call.
    return new Promise<T | undefined>((resolve, reject) => {
      const waiter = new ValueWaiter(resolve as (value: unknown) => void, reject, this.#readThrough);
      this.#startRead(key, "value", options, waiter, reject);
    });
  }

  /**
   * Returns the value of a key with its version and expiry, or `undefined` on a miss.
   *
   * @example
   * ```ts
   * const entry = await cache.getEntry<number>("stock:7");
   * if (entry) await cache.set("stock:7", entry.value - 1, { ifVersion: entry.version, keepTtl: true });
   * ```
   */
  async getEntry<T = unknown>(key: string, options?: ReadOptions): Promise<CacheEntry<T> | undefined> {
    const reply = await this.#read(key, "entry", options);
    if (!reply.found) return undefined;
    const value = this.#readThrough.decode(reply.format, reply.value) as T;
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

  /**
   * Returns whether a key exists. Cheaper than `get`, because the value is not transferred.
   *
   * @example
   * ```ts
   * if (!(await cache.has("user:1"))) console.log("not cached");
   * ```
   */
  async has(key: string, options?: ReadOptions): Promise<boolean> {
    const reply = await this.#read(key, "exists", options);
    return reply.found;
  }

  /**
   * Stores a value: anything that msgpack can encode, plus Map, Set, Date, BigInt, typed arrays and
   * `undefined` inside objects. Strings and byte arrays are returned unchanged (a Buffer as a Uint8Array,
   * unless option `buffers` is set), class instances as plain objects, and errors with their own properties
   * but no stack. The value is copied immediately.
   *
   * @param options Options, or just the ttl.
   * @returns `true` if stored, `false` if the condition did not hold
   * @throws {CacheError} ERR_TOO_LARGE beyond the cluster's limit; ERR_FULL when there is no room to pin it;
   * ERR_INVALID_ARGUMENT for functions, symbols, cycles and `undefined` itself, naming the path in the value
   * @example
   * ```ts
   * await cache.set("user:1", { name: "Ada" }, { ttl: "5m" });
   * await cache.set("user:1", { name: "Ada L." }, { keepTtl: true }); // expires when it would have
   * const isFirst = await cache.set("lock:1", process.pid, { ttl: 30_000, ifAbsent: true });
   * ```
   */
  set(key: string, value: unknown, options?: SetOptions | Ttl): Promise<boolean> {
    return new Promise<boolean>((resolve, reject) => {
      const name = this.#fullKey(key);
      const given =
        options === undefined ? NO_OPTIONS : checkTtlOptions<SetOptions>(options, OPTION_NAMES.set);
      const change = this.#setChange(value, given);
      if (given.keepTtl === true && change.condition !== "absent") {
        resolve(setKeepingTtl(change, this.#readThenWrite(name, given)));
      } else if (given.signal === undefined) {
        // The outcome of a set is always a boolean.
        const waiter = new OutcomeWaiter(resolve as (outcome: Outcome) => void, reject);
        const request = this.#writeRequest(name, change, given);
        this.#driver.startWithin(request, this.#timeoutOf(given), waiter);
      } else {
        resolve(this.#write(name, change, given) as Promise<boolean>);
      }
    });
  }

  /**
   * Read-through with stampede protection: returns the cached value, or loads and stores it on a miss. Only
   * one caller in the cluster loads a key, and the others wait for its result. If the cache does not answer,
   * the value is loaded anyway and no cache error is thrown. Each caller gets its own decoded copy, as from
   * `get`, rather than the object that `load` returned.
   *
   * Stale-while-revalidate: for `staleFor` after a value expires, it is still returned at once while one
   * caller reloads it. A load never overwrites a write, delete or invalidation made after the load began.
   *
   * @param load Receives `{ key, signal, stale }` and returns the value, or `undefined` for none. Its errors
   * reach the callers unchanged. Wrap the value in {@link loaded} to give it its own options.
   * @param options Options, or just the ttl.
   * @example
   * ```ts
   * const keep = { ttl: "10m", staleFor: "1h", tags: ["users"] };
   * const user = await cache.getOrSet("user:1", () => db.user(1), keep);
   * ```
   */
  async getOrSet<T>(
    key: string,
    load: (context: LoadContext<T>) => T | Promise<T>,
    options?: LoadOptions | Ttl,
  ): Promise<T> {
    const name = this.#fullKey(key);
    if (typeof load !== "function") throw invalidArgument("load", "a function that returns the value", load);
    const given = checkTtlOptions<LoadOptions>(options, OPTION_NAMES.getOrSet);
    const plan = resolveLoad(given, this.#keep);
    if (this.#driver.isClosed) await this.#rejectClosed();
    const run = async (context: LoadContext<unknown>) =>
      plan.complete(await load({ ...context, key } as LoadContext<T>));
    const { loadTimeoutMs } = plan;
    const onError = (error: unknown): void => {
      traceFailure({ operation: "refresh", key: name }, error);
      // Ignore errors of the `onError` handler itself: there is no caller to report them to.
      new Promise((resolve) => resolve(given.onError?.(error, { key }))).catch(() => undefined);
    };
    const asked = { key: name, timeoutMs: this.#timeoutOf(given), loadTimeoutMs, load: run, onError };
    const limits = { signal: given.signal, isNear: given.near !== false };
    return (await this.#readThrough.get(asked, limits)) as T;
  }

  /**
   * Invalidates every value stored with any of the tags: no later read by any client returns one. The cost
   * does not depend on the number of values.
   *
   * @example
   * ```ts
   * await cache.invalidateTags(["user:1", "prices"]);
   * ```
   */
  async invalidateTags(tags: string | readonly string[], options?: CallOptions): Promise<void> {
    const list = checkTags(tags);
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    if (this.#driver.isClosed) await this.#rejectClosed("no");
    const hashes = list.map((tag) => this.#driver.hashes.hash32(tag));
    const limits = this.#limits(given);
    for (let at = 0; at < hashes.length; at += RULES_MAX)
      await invalidate(this.#driver, { tags: hashes.slice(at, at + RULES_MAX), prefixes: [] }, limits);
  }

  /**
   * Returns a namespace: a cache for the keys under a prefix, with its own defaults. Its `clear()` and
   * `size()` cover only those keys. `clear()` is fast: it invalidates the prefix instead of scanning keys.
   *
   * @example
   * ```ts
   * const users = cache.view("user:", { ttl: "10m", tags: ["users"] });
   * await users.set("1", { name: "Ada" });
   * ```
   */
  view(prefix: string, defaults: KeepOptions = {}): Cache {
    const name = this.#prefix + checkPrefix(prefix);
    if (name === this.#prefix) throw invalidArgument("prefix", "at least one character", prefix);
    const keep = resolveKeep(checkOptions<KeepOptions & CallOptions>(defaults, KEEP_NAMES), this.#keep);
    return new Cache(this.#driver, { prefix: checkPrefix(name), keep, shared: this.#shared });
  }

  /**
   * Returns statistics of this client's reads and `getOrSet` loads since it connected. The counts include
   * calls made through every {@link Cache.view} of this client.
   *
   * @example
   * ```ts
   * console.log(`${Math.round(100 * cache.stats().hitRatio)} % of the reads found something`);
   * ```
   */
  stats(): CacheStats {
    return this.#readThrough.stats.snapshot(this.#driver.near?.stats);
  }

  /**
   * Deletes a key, and returns whether it did. With `ifVersion`, an entry with another version is kept.
   *
   * @example
   * ```ts
   * await cache.delete("user:1");
   * ```
   */
  async delete(key: string, options?: DeleteOptions): Promise<boolean> {
    const name = this.#fullKey(key);
    const given = checkOptions<DeleteOptions>(options, OPTION_NAMES.delete);
    const { ifVersion } = checkCondition(given);
    return (await this.#write(name, ifVersion === 0 ? DELETE : deleteOf(ifVersion), given)) === true;
  }

  /**
   * Atomically deletes a key and returns its value, or `undefined` on a miss. Of several concurrent callers,
   * only one gets the value.
   *
   * @example
   * ```ts
   * const login = await cache.take("login-code:9f3c"); // works once
   * ```
   */
  async take<T = unknown>(key: string, options?: WriteOptions): Promise<T | undefined> {
    const name = this.#fullKey(key);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    const taken = await take(this.#readThenWrite(name, given));
    return taken && (decodedValue(taken, this.#readThrough.decode) as T);
  }

  /**
   * Sets a key's TTL, counted from now; `Infinity` removes its expiry. Returns whether the key existed.
   *
   * @example
   * ```ts
   * await cache.touch("session:9", "30m");
   * ```
   */
  async touch(key: string, ttl: Ttl, options?: WriteOptions): Promise<boolean> {
    const name = this.#fullKey(key);
    const ttlMs = checkLifetime(ttl);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    return (await this.#write(name, { type: "touch", ttlMs }, given)) === true;
  }

  /**
   * Atomically adds to a number, starting from 0 when the key is absent, and returns the result. Each call is
   * applied only once, even if the client has to resend it.
   *
   * @param by Any finite number. 1 unless given.
   * @param options Options, or just the ttl.
   * @throws {CacheError} ERR_NOT_A_NUMBER when the key holds something else
   * @example
   * ```ts
   * const calls = await cache.increment("rate:ada", 1, "1m");
   * ```
   */
  increment(key: string, by = 1, options?: IncrementOptions | Ttl): Promise<number> {
    return new Promise<number>((resolve, reject) => {
      const name = this.#fullKey(key);
      const amount = checkIncrement(by);
      const given = checkTtlOptions<IncrementOptions>(options, OPTION_NAMES.increment);
      const change = this.#incrementChange(amount, given);
      const orUntagged = (error: unknown): void => {
        const { terms, ...untagged } = change;
        // During a rolling upgrade the cluster cannot tag counters: retry without the tags.
        const isUnsupported = error instanceof CacheError && error.code === "ERR_UNSUPPORTED";
        if (terms !== undefined && isUnsupported)
          resolve(this.#write(name, untagged, given) as Promise<number>);
        else reject(error);
      };
      const done = (outcome: Outcome): void => resolve(Number(outcome));
      if (given.signal !== undefined) {
        this.#write(name, change, given).then(done, orUntagged);
        return;
      }
      const request = this.#writeRequest(name, change, given);
      this.#driver.batchIncrement(request, this.#timeoutOf(given), new OutcomeWaiter(done, orUntagged));
    });
  }

  /**
   * Acquires a distributed lock and renews its lease until it is released. `lock.token` is its fencing token.
   * See `docs/locks.md`.
   *
   * @throws {CacheError} ERR_LOCKED when another caller holds it for longer than `wait`
   * @example
   * ```ts
   * await using lock = await cache.lock("nightly-report", { wait: "5s" });
   * await storage.write(report, { fence: lock.token, signal: lock.signal });
   * ```
   */
  async lock(name: string, options?: LockOptions): Promise<Lock> {
    const given = checkOptions<LockOptions>(options, OPTION_NAMES.lock);
    const plan = { ...resolveLock(given), name, key: this.#lockKey(name), as: "", signal: given.signal };
    if (this.#driver.isClosed) await this.#rejectClosed("no");
    return this.#shared.locks.take({ ...plan, timeoutMs: this.#timeoutOf(given) });
  }

  /**
   * Leader election: elects one leader among all candidates that use the same name.
   *
   * @example
   * ```ts
   * const term = await cache.election("scheduler").campaign(); // resolves when this program leads
   * while (!term.signal.aborted) await runNextJob({ signal: term.signal });
   * ```
   */
  election(name: string, options?: ElectionOptions): Election {
    const given = checkOptions<ElectionOptions & CallOptions>(options, OPTION_NAMES.election);
    const plan = {
      ...resolveLock({ lease: given.lease, wait: Number.POSITIVE_INFINITY }),
      name,
      key: this.#lockKey(name),
      as: resolveCandidate(given.as),
      timeoutMs: this.#driver.options.timeoutMs,
    };
    const { locks } = this.#shared;
    const take = (signal: AbortSignal | undefined) => locks.take({ ...plan, signal });
    return new Election({ ask: locks.askOf(plan), take, wallMs: this.#driver.wallMs });
  }

  /**
   * Changes several keys atomically: other clients see all changes that `run` made, or none. Uses optimistic
   * concurrency control: `run` is repeated when a key that it read has changed, so it should have no side
   * effects outside the transaction. See `docs/transactions.md`.
   *
   * @param run Gets the transaction: `get`, `set`, `delete` and `increment`, on at most 100 keys.
   * @returns what `run` returns
   * @throws {CacheError} ERR_CONFLICT when every attempt conflicted; ERR_UNSUPPORTED while a node runs an
   * older version
   * @example
   * ```ts
   * await cache.transaction(async (tx) => {
   *   if ((await tx.increment("stock:7", -1)) < 0) throw new Error("sold out");
   *   await tx.set("order:99", { item: 7 });
   * });
   * ```
   */
  async transaction<T>(run: (tx: Transaction) => T | Promise<T>, options?: CallOptions): Promise<T> {
    if (typeof run !== "function") throw invalidArgument("run", "a function that takes a transaction", run);
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    if (this.#driver.isClosed) await this.#rejectClosed("no");
    const read = { want: "entry", read: "quorum", readFrom: "first" } as const;
    const call = (request: CallRequest) =>
      this.#driver.call(request, { ...this.#limits(given), isSubCall: true });
    const ports: RunPorts = {
      nameOf: (key) => this.#fullKey(key),
      read: (key) => call({ kind: "get", key, ...read }) as Promise<GetReply>,
      decode: this.#readThrough.decode,
      setChange: (value, keep) => this.#unconditional(value, resolveKeep(keep, this.#keep)),
      incrementChange: (by, keep) => this.#incrementChange(by, keep),
      wallMs: this.#driver.wallMs,
      commit: async (record, items) =>
        outcomeIn(await call(this.#writeRequest(record, { type: "commit", items }, { write: "quorum" }))) ===
        true,
      bytesMax: () => this.#driver.core.view.valueBytesMax,
      queues: this.#shared.transactions,
    };
    return this.#driver.inFlight.track(runTransaction(ports, run, given.signal));
  }

  /**
   * Returns a handle to the hash (a map of fields) stored at `key`. Redis clients see the same hash. Nothing
   * is sent until you call a method of the handle. `options` apply only when a write creates the key.
   *
   * @example
   * ```ts
   * const user = cache.hash<{ name: string; visits: number }>("user:1", "1h");
   * await user.set("name", "Ada");
   * await user.increment("visits");
   * ```
   */
  hash<T extends object = Record<string, unknown>>(key: string, options?: CollectionOptions | Ttl): Hash<T> {
    return new Hash(this.#collection("hash", key, options));
  }

  /**
   * Returns a handle to the set stored at `key`. `options` apply only when a write creates the key.
   *
   * @example
   * ```ts
   * await cache.setOf("online").add(["ada", "bob"]);
   * ```
   */
  setOf<M extends Member = string>(key: string, options?: CollectionOptions | Ttl): MemberSet<M> {
    return new MemberSet(this.#collection("set", key, options));
  }

  /**
   * Returns a handle to the sorted set stored at `key`. `options` apply only when a write creates the key.
   *
   * @example
   * ```ts
   * const scores = cache.sortedSet("scores");
   * await scores.increment("ada", 5);
   * const topTen = await scores.range(0, 9, { reverse: true });
   * ```
   */
  sortedSet<M extends Member = string>(key: string, options?: CollectionOptions | Ttl): SortedSet<M> {
    return new SortedSet(this.#collection("sortedSet", key, options));
  }

  /**
   * Returns the values of many keys in order, with `undefined` for misses. Rejects if any key cannot be read.
   * A `timeout` set on the call or the client covers the whole call. Without one, an idle timeout applies:
   * the call fails after one second without progress.
   *
   * @example
   * ```ts
   * const [ada, bob] = await cache.getMany(["user:1", "user:2"]);
   * ```
   */
  async getMany<T = unknown>(keys: Iterable<string>, options?: ReadOptions): Promise<(T | undefined)[]> {
    const list = this.#fullKeys(keys);
    const given = checkOptions<ReadOptions>(options, OPTION_NAMES.read);
    if (this.#driver.isClosed) await this.#rejectClosed();
    if (this.#driver.firstConnection.attempt !== undefined) await this.#awaitFirstAttempt(given);
    checkMany(this.#caller(), "read", list);
    if (this.#isUnconnected()) return list.map(() => undefined);
    const get = this.#getOptions("value", given);
    const near = this.#isNear(get, given) ? this.#driver.near : undefined;
    const found = list.map((key) => near?.get(key) ?? this.#driver.readOwnReplica(key, get));
    const left = list.filter((_, index) => found[index] === undefined);
    const read = left.length === 0 ? [] : await readMany(this.#driver, left, get, this.#bulkLimits(given));
    let next = 0;
    const replies = found.map((reply) => reply ?? read[next++]!);
    const { stats } = this.#readThrough;
    for (const { found } of replies) stats.read(found);
    return replies.map((reply) => decodedValue(reply, this.#readThrough.decode) as T | undefined);
  }

  /**
   * Stores many values; for a duplicate key the last one wins. Not atomic: some writes may succeed while
   * others fail. The call then rejects with the first error, whose `details.failed` counts the failed writes.
   * `timeout` works as in {@link Cache.getMany}.
   *
   * @example
   * ```ts
   * await cache.setMany([["a", 1], ["b", 2]], "1h");
   * await cache.setMany([{ key: "c", value: 3, ttl: 5000 }]);
   * ```
   */
  async setMany(entries: ManyEntries, options?: SetManyOptions | Ttl): Promise<void> {
    const list = checkEntries(entries);
    const given = checkTtlOptions<SetManyOptions>(options, OPTION_NAMES.setMany);
    const keep = resolveKeep(given, this.#keep);
    if (this.#driver.isClosed) await this.#rejectClosed("no");
    const names = this.#fullKeys(list.map(({ key }) => key));
    checkMany(this.#caller(), "write", names);
    // Send only the last value of a duplicate key: two writes could be reordered.
    const requests = new Map<string, CallRequest>();
    mapItems("entries", list, ({ value, ttl }, index) => {
      const name = names[index]!;
      const change = this.#unconditional(value, resolveKeep({ ttl }, keep));
      requests.set(name, this.#writeRequest(name, change, given));
    });
    await writeMany(this.#driver, [...requests.values()], this.#bulkLimits(given));
  }

  /**
   * Deletes many keys and returns how many existed. If a delete fails, the call rejects with the first error,
   * but other keys may have been deleted. `timeout` works as in {@link Cache.getMany}.
   *
   * @example
   * ```ts
   * await cache.deleteMany(["user:1", "user:2"]);
   * ```
   */
  async deleteMany(keys: Iterable<string>, options?: WriteOptions): Promise<number> {
    const list = this.#fullKeys(keys);
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    if (this.#driver.isClosed) await this.#rejectClosed("no");
    checkMany(this.#caller(), "delete", list);
    const requests = list.map((key) => this.#writeRequest(key, DELETE, given));
    const replies = await writeMany(this.#driver, requests, this.#bulkLimits(given));
    return replies.filter((reply) => reply.kind === "written" && reply.outcome === true).length;
  }

  /**
   * Iterates over all keys in no particular order, fetching a page at a time. Keys added or deleted during
   * the scan may or may not appear; every other key appears once. `timeout` applies to each page.
   *
   * @example
   * ```ts
   * for await (const key of cache.keys({ prefix: "user:" })) console.log(key);
   * ```
   */
  async *keys(options?: KeysOptions): AsyncGenerator<string, void, undefined> {
    const given = checkOptions<KeysOptions>(options, OPTION_NAMES.keys);
    const prefix = this.#prefix + checkPrefix(given.prefix);
    const { signal } = given;
    signal?.throwIfAborted();
    if (this.#driver.isClosed) await this.#rejectClosed();
    const timeoutMs = this.#timeoutOf(given);
    for (const part of listablePrefixes(this.#caller(), prefix)) {
      for await (const page of scanKeys(this.#driver, { prefix: part, timeoutMs, signal })) {
        for (const key of page) {
          if (isReservedKey(key)) continue;
          yield key.slice(this.#prefix.length);
          signal?.throwIfAborted();
        }
      }
    }
  }

  /**
   * Removes every entry that was stored before the call. If the call rejects, some entries may already have
   * been removed. `timeout` works as in {@link Cache.getMany}.
   *
   * @example
   * ```ts
   * await cache.clear();
   * ```
   */
  async clear(options?: CallOptions): Promise<void> {
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    given.signal?.throwIfAborted();
    if (this.#driver.isClosed) await this.#rejectClosed("no");
    if (this.#prefix === "") {
      await clearAll(this.#driver, this.#bulkLimits(given));
    } else {
      await invalidate(this.#driver, { tags: [], prefixes: [this.#prefix] }, this.#limits(given));
    }
  }

  /**
   * Returns the approximate number of keys.
   *
   * @example
   * ```ts
   * console.log(`${await cache.size()} keys`);
   * ```
   */
  async size(options?: CallOptions): Promise<number> {
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    given.signal?.throwIfAborted();
    if (this.#driver.isClosed) await this.#rejectClosed();
    const limits = { ...this.#limits(given), isSubCall: true };
    let size = 0;
    if (this.#prefix !== "") {
      for await (const _ of this.keys(given)) size++;
      return size;
    }
    await sweepSlots(this.#driver, limits, async (route) => {
      const reply = await this.#driver.call({ kind: "count", ...route }, limits);
      if (reply.kind === "counted") size += reply.count;
    });
    return size;
  }

  /**
   * Reports the changes of a key, or of all keys with a prefix, made through any client or node. Each change
   * comes at least once and in order for its key, or a `gap` event says that changes may have been missed.
   *
   * @throws {CacheError} ERR_INVALID_ARGUMENT and ERR_CLOSED at once. While you iterate: ERR_FORBIDDEN;
   * ERR_UNSUPPORTED until all nodes are upgraded; ERR_OVERLOADED beyond 4,096 different keys and channels
   * @example
   * ```ts
   * const events = cache.watch({ prefix: "user:" });
   * await cache.set("user:1", "Ada");
   * for await (const { type, key } of events) {
   *   console.log(type, key);
   *   break;
   * }
   * ```
   */
  watch(target: string | { readonly prefix: string }, options?: CallOptions): EventStream<KeyEvent> {
    const isKey = typeof target !== "object" || target === null;
    const name = isKey
      ? this.#fullKey(target)
      : checkPrefix(this.#prefix + checkPrefix(checkOptions<KeysOptions>(target, ["prefix"]).prefix));
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    return this.#streams().open({ type: isKey ? "key" : "prefix", name }, given, ({ type, key }) => ({
      type: type === "evict" ? "expire" : (type as KeyEvent["type"]),
      key: (type === "gap" ? name : key).slice(this.#prefix.length),
    }));
  }

  /**
   * Sends a message to the channel's current subscribers, including Redis clients. Each subscriber receives
   * it at most once. A message may be any value that `set` accepts.
   *
   * @throws {CacheError} ERR_TOO_LARGE if the message exceeds the cluster's value size limit; ERR_UNSUPPORTED
   * until all nodes are upgraded
   * @example
   * ```ts
   * await cache.publish("news", "hello");
   * ```
   */
  async publish(channel: string, message: unknown, options?: CallOptions): Promise<void> {
    const key = this.#fullKey(channel);
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    const { format, bytes: payload } = encodeValue(message, this.#driver.core.view.valueBytesMax);
    await this.#driver.call({ kind: "post", key, format, payload }, this.#limits(given));
  }

  /**
   * Yields the messages that Ringhold or Redis clients publish on a channel. If the node that serves the
   * subscription fails, the client resubscribes on another node. Messages published meanwhile are lost.
   *
   * @throws {CacheError} as {@link Cache.watch} does
   * @example
   * ```ts
   * const messages = cache.subscribe<string>("news");
   * await cache.publish("news", "hello");
   * for await (const message of messages) {
   *   console.log(message);
   *   break;
   * }
   * ```
   */
  subscribe<T = unknown>(channel: string, options?: SubscribeOptions): EventStream<T> {
    const name = this.#fullKey(channel);
    const given = checkOptions<SubscribeOptions>(options, OPTION_NAMES.subscribe);
    const { onGap } = given;
    if (onGap !== undefined && typeof onGap !== "function")
      throw invalidArgument("onGap", "a function", onGap);
    return this.#streams().open({ type: "channel", name }, given, ({ type, format, payload }) => {
      if (type !== "gap") return this.#readThrough.decode(format, payload) as T;
      onGap?.();
      return undefined;
    });
  }

  /**
   * Returns a key's slot and its replicas, the owner first. Uses the client's copy of the ring; nothing is
   * sent.
   *
   * @throws {CacheError} ERR_INVALID_ARGUMENT, ERR_CLOSED
   * @example
   * ```ts
   * const { slot, replicas } = cache.locate("user:1");
   * ```
   */
  locate(key: string): KeyLocation {
    const name = this.#fullKey(key);
    this.#checkOpen();
    const slot = slotOfKey(name);
    return { slot, replicas: [...this.#driver.core.view.preferenceList(slot)] };
  }

  /**
   * Returns the members with their state, address, zone and share of the ring, as last reported to this
   * client; nothing is sent.
   *
   * @throws {CacheError} ERR_CLOSED
   * @example
   * ```ts
   * for (const { id, state, share } of cache.topology().members) console.log(id, state, share);
   * ```
   */
  topology(): ClusterTopology {
    this.#checkOpen();
    const { view } = this.#driver.core;
    const members = view.members.map((member) => ({
      id: member.id,
      address: member.address,
      zone: member.zone,
      weight: member.weight,
      state: member.ringState,
      liveness: member.liveness,
      share: isInRing(member.ringState) ? (view.ring?.slotsOwnedBy(member.id) ?? 0) / SLOT_COUNT : 0,
      isConnected: this.#driver.core.isConnected(member.address),
    }));
    return { ringId: view.ringId, replicas: view.ring?.replicas ?? 0, members };
  }

  /**
   * Releases this client's locks, waits for calls in flight, then closes the connections. It waits up to five
   * seconds for `getOrSet` loads, background refreshes and transactions. New calls fail with ERR_CLOSED. Also
   * stops a node that `createCache` started. A second call waits for the first. Does nothing on a cache
   * returned by {@link Cache.view}.
   *
   * @example
   * ```ts
   * await cache.close();
   * ```
   */
  async close(): Promise<void> {
    if (this.#prefix === "") await (this.#close?.() ?? this.#driver.close());
  }

  /** {@link Cache.close}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** @param want What to return of the entry, or the encoded selection from a collection. */
  #read(key: unknown, want: Want | Uint8Array, options: unknown): Promise<GetReply> {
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
    const name = this.#fullKey(key);
    const given = checkOptions<ReadOptions>(options, OPTION_NAMES.read);
    if (this.#driver.firstConnection.attempt !== undefined && !this.#driver.isClosed) {
      const startMs = this.#driver.nowMs();
      const read = (): void => {
        const timeout = Math.max(1, this.#timeoutOf(given) - (this.#driver.nowMs() - startMs));
        if (this.#driver.firstConnection.attempt !== undefined) waiter.settle(NOT_FOUND);
        else this.#startRead(key, want, { ...given, timeout }, waiter, reject);
      };
      this.#awaitFirstAttempt(given).then(read).catch(reject);
      return;
    }
    const isPlain = options === undefined && want === "value";
    const get = isPlain ? this.#plainGet : this.#getOptions(typeof want === "string" ? want : "value", given);
    const near = this.#isNear(get, given) ? this.#driver.near?.get(name) : undefined;
    if (near !== undefined || this.#isUnconnected()) {
      waiter.settle(near ?? NOT_FOUND);
      return;
    }
    // The near cache holds whole values, so a read that may fill it selects nothing.
    const part =
      typeof want === "string" || this.#isNear(get, given)
        ? undefined
        : ({ want: "value", select: want } as const);
    if (given.signal === undefined && part === undefined) {
      this.#driver.batchRead(name, get, this.#timeoutOf(given), waiter);
    } else {
      const reply = this.#driver.call({ kind: "get", key: name, ...get, ...part }, this.#limits(given));
      reply.then((got) => waiter.settle(got), reject);
    }
  }

  async #write(key: string, change: Change, given: WriteOptions): Promise<Outcome> {
    const reply = await this.#driver.call(this.#writeRequest(key, change, given), this.#limits(given));
    return outcomeIn(reply);
  }

  #readThenWrite(key: string, given: WriteOptions): ReadThenWritePorts {
    const limits = this.#limits(given);
    return {
      read: async (mode) => {
        const get = this.#getOptions("entry", { read: mode });
        return (await this.#driver.call({ kind: "get", key, ...get }, limits)) as GetReply;
      },
      write: async (step) =>
        outcomeIn(await this.#driver.call(this.#writeRequest(key, step, given), limits)) === true,
    };
  }

  #collection(kind: CollectionKind, key: string, options: unknown): CollectionKey {
    const name = this.#fullKey(key);
    const keep = resolveKeep(
      checkTtlOptions<CollectionOptions & CallOptions>(options, OPTION_NAMES.collection),
      this.#keep,
    );
    const bytesMax = (): number => this.#driver.core.view.valueBytesMax;
    return new CollectionKey(kind, {
      ttlMs: keep.ttlMs,
      terms: collectionMetadata(keep, this.#driver.hashes),
      // A selection that is larger than any collection would not fit into a frame.
      read: (select, given) => this.#read(key, select.length > bytesMax() ? "value" : select, given),
      wallMs: this.#driver.wallMs,
      write: (edit, given) => this.#write(name, edit, given),
      decode: this.#readThrough.decode,
      encode: (value) => encodeField(value, bytesMax()),
      bytesMax,
    });
  }

  #streams(): EventStreams {
    this.#checkOpen();
    this.#shared.streams ??= new EventStreams(this.#driver);
    return this.#shared.streams;
  }

  #lockKey(name: unknown): string {
    checkKey(name);
    return this.#fullKey(`lock:${name}`);
  }

  /** Returns the value from the near cache; `undefined` on a miss. */
  #near(key: string): Promise<unknown> | undefined {
    try {
      const value = this.#driver.near?.value(this.#prefix + key, this.#readThrough.decode);
      if (value === undefined) return undefined;
      this.#readThrough.stats.read(true);
      return Promise.resolve(value);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Whether the near cache may answer this read. */
  #isNear({ read }: GetOptions, { near }: Pick<ReadOptions, "near">): boolean {
    return this.#driver.near !== undefined && near !== false && read !== "quorum" && !this.#driver.isClosed;
  }

  #getOptions(wanted: Want, given: ReadOptions): GetOptions {
    const { options } = this.#driver;
    // The near cache (this process's local copy) needs each value's version and expiry, so fetch those too.
    const want = wanted === "value" && options.near !== undefined ? "entry" : wanted;
    return { want, read: given.read ?? options.read, readFrom: given.readFrom ?? options.readFrom };
  }

  /** With option `lazy`: waits for the first background attempt to connect, within the call's timeout. */
  async #awaitFirstAttempt(given: CallOptions): Promise<void> {
    const ended = new AbortController();
    const timeout = sleep(this.#timeoutOf(given), ended.signal);
    await unlessAborted(Promise.race([this.#driver.firstConnection.attempt, timeout]), given.signal).finally(
      () => ended.abort(),
    );
  }

  /** Whether a `lazy` client has not connected yet. Throws ERR_UNAUTHORIZED if its secret was refused. */
  #isUnconnected(applied?: Applied): boolean {
    const { options, core, isClosed } = this.#driver;
    if (!options.isLazy || core.view.ring !== undefined || isClosed) return false;
    const refusal = this.#driver.firstConnection.refusal();
    if (refusal !== undefined) throw amended(refusal, { applied });
    return true;
  }

  #writeRequest<C extends Change>(key: string, change: C, given: WriteOptions) {
    if (this.#driver.firstConnection.attempt === undefined && this.#isUnconnected("no")) {
      const message = "No node of the cluster has been reached yet";
      throw new CacheError("ERR_UNREACHABLE", message, { applied: "no" });
    }
    return { kind: "write", key, change, write: given.write ?? this.#driver.options.write } as const;
  }

  #setChange(value: unknown, given: SetOptions): SetChange {
    if (given === NO_OPTIONS) return this.#unconditional(value, this.#keep);
    const condition = checkCondition(given);
    return { ...this.#unconditional(value, resolveKeep(given, this.#keep)), ...condition };
  }

  #incrementChange(by: number, { ttl, pinned }: IncrementOptions): Extract<Change, { type: "increment" }> {
    const keep = resolveKeep({ ttl, pinned }, this.#keep);
    this.#counterMetadata ??= counterMetadata(this.#keep, this.#driver.hashes);
    const terms = this.#counterMetadata;
    const change = { type: "increment", by, ttlMs: keep.ttlMs, ...(terms && { terms }) } as const;
    return keep.isPinned ? { ...change, isPinned: true } : change;
  }

  #unconditional(value: unknown, keep: KeepPlan): SetChange {
    const { core, hashes, options } = this.#driver;
    const encoding = { hashes, bytesMax: core.view.valueBytesMax, useRecords: options.useRecords };
    const { format, bytes, ttlMs } = encodeKept(value, keep, encoding);
    return { type: "set", value: bytes, format, ttlMs, condition: "none", ifVersion: 0 };
  }

  /** Validates the key and prepends `#prefix`. @throws {CacheError} ERR_INVALID_ARGUMENT */
  #fullKey(key: unknown): string {
    checkKey(key);
    if (this.#prefix === "") return key;
    const name = this.#prefix + key;
    checkKey(name);
    return name;
  }

  #fullKeys(keys: unknown): readonly string[] {
    const list = checkKeys(keys);
    return this.#prefix === "" ? list : checkKeys(list.map((key) => this.#prefix + key));
  }

  #limits(given: CallOptions): CallLimits {
    return { deadlineMs: this.#driver.nowMs() + this.#timeoutOf(given), signal: given.signal };
  }

  #bulkLimits({ timeout, signal }: CallOptions): BulkLimits {
    const { timeoutMs, isTimeoutGiven } = this.#driver.options;
    return {
      timeoutMs: timeout ?? timeoutMs,
      isTotalTimeout: timeout !== undefined || isTimeoutGiven,
      signal,
    };
  }

  #timeoutOf({ timeout }: CallOptions): number {
    return timeout ?? this.#driver.options.timeoutMs;
  }

  #caller(): Caller {
    return { user: this.#driver.options.user, grants: this.#driver.grants };
  }

  #checkOpen(): void {
    if (this.#driver.isClosed) throw closedError();
  }

  /** Rejects with ERR_CLOSED asynchronously, so that a caller's retry loop cannot block the event loop. */
  async #rejectClosed(applied?: Applied): Promise<void> {
    await nextTurn();
    throw closedError(applied);
  }
}

const decoder = new TextDecoder();

function tagsIn({ format, value }: GetReply): readonly string[] {
  return hasMetadata(format, value) ? tagsOf(value).map((tag) => decoder.decode(tag)) : [];
}
