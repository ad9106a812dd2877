// The public `Cache` API and its documentation. Calls on one key are implemented in `calls/`, and the others
// in `features/`. Routing, failover and deadlines are in `core/`.
//
// In some signatures, `Given[0]` is a type from which the compiler infers nothing. Unlike `NoInfer`, it still
// accepts a mock that declares another type there. Overloads must have equal type parameters, or a mock's
// parameters get no types. The programs in `test/system/parallel/package/types` show what has to compile.

import { DEFAULT_TTL_MS, GET_DEFAULT_TTL_MS, TIMEOUT_MS } from "../base/default-ttl.ts";
import { slotOfKey } from "../base/hashing/hash.ts";
import { LOCK_PREFIX } from "../base/keys/lock-format.ts";
import { TRACED_CALLS } from "../base/traced-calls.ts";
import type { CollectionKind } from "../core/collections/collection-format.ts";
import {
  type CallOptions,
  checkKey,
  checkOptions,
  checkPrefix,
  checkTtlOptions,
  type DeleteOptions,
  type ElectionOptions,
  type IncrementOptions,
  invalidArgument,
  type KeysOptions,
  type LockOptions,
  OPTION_NAMES,
  type ReadOptions,
  type SetManyOptions,
  type SetOptions,
  type Ttl,
  type ViewOptions,
  type WriteOptions,
} from "./calls/arguments.ts";
import { CallContext } from "./calls/call-context.ts";
import { type CacheStats, ClientStats } from "./calls/client-stats.ts";
import { type ClusterTopology, topologyOf } from "./calls/cluster-topology.ts";
import { traceCalls } from "./calls/diagnostics.ts";
import { creationMetadata } from "./calls/encode-with-metadata.ts";
import { resolveKeep } from "./calls/keep-options.ts";
import { keepOfNamespace, namespacePrefix } from "./calls/namespaces.ts";
import { PerKeyWaitQueues } from "./calls/per-key-wait-queues.ts";
import { ping } from "./calls/ping.ts";
import type { RateLimitOptions, RateLimitResult } from "./calls/rate-limit.ts";
import { type CacheEntry, SingleReads } from "./calls/single-reads.ts";
import { type Counter, SingleWrites } from "./calls/single-writes.ts";
import type { ClientDriver } from "./driver/client-driver.ts";
import type { KeepPlan } from "./driver/client-settings.ts";
import { BulkCalls, type EntryList, type ManyEntries } from "./features/bulk/bulk-calls.ts";
import { BulkRunner } from "./features/bulk/bulk-runner.ts";
import { scanKeys } from "./features/bulk/scatter-gather.ts";
import { CollectionKey, type CollectionOptions } from "./features/collections/collection-key.ts";
import { Hash } from "./features/collections/hash.ts";
import { MemberSet } from "./features/collections/member-set.ts";
import { SortedSet } from "./features/collections/sorted-set.ts";
import type { EventStream } from "./features/events/buffered-stream.ts";
import { type KeyEvent, OpenStreams, type SubscribeOptions } from "./features/events/open-streams.ts";
import { GetOrSet, type LoadMany } from "./features/loading/get-or-set.ts";
import type { LoadedRows } from "./features/loading/loaded-rows.ts";
import type { LoadContext } from "./features/loading/loader-types.ts";
import type { LoadOptions } from "./features/loading/options.ts";
import { ReadThrough } from "./features/loading/read-through.ts";
import { Election } from "./features/locks/election.ts";
import type { Lock } from "./features/locks/lock.ts";
import { Locks } from "./features/locks/locks.ts";
import { resolveCandidate, resolveLock } from "./features/locks/options.ts";
import { startNearCache } from "./features/near/near-cache-setup.ts";
import type { Transaction } from "./features/transactions/transaction.ts";
import { transaction } from "./features/transactions/transaction-call.ts";
import { OrderedCalls } from "./order/ordered-calls.ts";
import type { Member } from "./values/collection-value.ts";
import { encodeField, encodeValue } from "./values/value-codec.ts";

/** The settings of a cache created by `Cache.view` or `Cache.namespace`. */
interface View {
  readonly prefix: string;
  readonly keep: KeepPlan;
  readonly isNear: boolean;
  readonly stats: ClientStats;
  readonly order: OrderedCalls;
  readonly shared: Shared;
}

interface Shared {
  readonly source: ReadThrough;
  readonly bulk: BulkRunner;
  readonly locks: Locks;
  readonly transactions: PerKeyWaitQueues;
  /** This client's watches and subscriptions. Created by the first `watch` or `subscribe` call. */
  streams?: OpenStreams;
}

/** The slot and the replicas of a key. */
export interface KeyLocation {
  /** The key's hash slot, 0 to 16,383. */
  readonly slot: number;
  /** IDs of the nodes that store the key, the slot's owner first. */
  readonly replicas: readonly string[];
}

/**
 * A client of a cluster. Any number of calls may run concurrently; calls made in one turn of the event loop
 * are batched. Each call settles by its deadline (option `timeout`), and is retried on other nodes until then
 * as needed.
 *
 * A failed call rejects with a {@link CacheError}: ERR_INVALID_ARGUMENT for bad arguments (nothing is sent),
 * ERR_TIMEOUT or ERR_UNREACHABLE at its deadline, ERR_OVERLOADED when load is shed, ERR_CLOSED after `close`.
 * Writes may also reject with ERR_NO_QUORUM (certainly not applied). An aborted call rejects with its
 * signal's reason.
 *
 * `V` is the type of the values, as given to {@link Cache.view}. Only the compiler checks it. The type
 * parameter `Given` of some methods only guides inference: leave it out.
 */
export class Cache<V = unknown> {
  static {
    // biome-ignore lint/complexity/noThisInStatic: tsc replaces the name by an alias that is still undefined.
    const { prototype } = this;
    traceCalls(prototype, { methods: TRACED_CALLS }, (cache, key) =>
      typeof key === "string" ? cache.#context.nameOf(key) : undefined,
    );
    Object.defineProperty(prototype, GET_DEFAULT_TTL_MS, {
      value(this: Cache): number {
        return this.#context.keep.ttlMs;
      },
    });
  }

  readonly #driver: ClientDriver;
  /** A custom `close`, set by `createCache` so that closing the cache also stops the node that it started. */
  readonly #close: (() => Promise<void>) | undefined;
  readonly #shared: Shared;
  readonly #context: CallContext;
  readonly #reads: SingleReads;
  readonly #writes: SingleWrites;
  readonly #bulk: BulkCalls;
  readonly #getOrSet: GetOrSet;

  /** Use `createCache`, {@link connect}, or {@link Cache.view}. */
  constructor(driver: ClientDriver, view?: View, close?: () => Promise<void>) {
    this.#driver = driver;
    this.#close = close;
    const { keep, near } = driver.options;
    this.#context = new CallContext(
      driver,
      view ?? {
        prefix: "",
        keep,
        isNear: near !== undefined,
        stats: new ClientStats(),
        order: new OrderedCalls(driver, scanKeys),
      },
    );
    Object.defineProperty(this, DEFAULT_TTL_MS, { value: this.#context.keep.ttlMs, configurable: true });
    Object.defineProperty(this, TIMEOUT_MS, { value: driver.options.timeoutMs, configurable: true });
    if (this.#context.isNear) startNearCache(driver);
    const bulk = view?.shared.bulk ?? new BulkRunner(driver, this.#context.order);
    this.#shared = view?.shared ?? {
      source: new ReadThrough(this.#context, bulk),
      bulk,
      locks: new Locks(driver, this.#context.order),
      transactions: new PerKeyWaitQueues(),
    };
    this.#reads = new SingleReads(this.#context);
    this.#writes = new SingleWrites(this.#context);
    this.#bulk = new BulkCalls(this.#context, {
      reads: this.#reads,
      writes: this.#writes,
      runner: this.#shared.bulk,
    });
    this.#getOrSet = new GetOrSet(this.#context, this.#reads, this.#shared.source);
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
  get<T extends V = V>(key: string, options?: ReadOptions): Promise<T | undefined> {
    return this.#reads.get(key, options);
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
  getEntry<T extends V = V>(key: string, options?: ReadOptions): Promise<CacheEntry<T> | undefined> {
    return this.#reads.getEntry(key, options);
  }

  /**
   * Returns whether a key exists. Cheaper than `get`, because the value is not transferred.
   *
   * @example
   * ```ts
   * if (!(await cache.has("user:1"))) console.log("not cached");
   * ```
   */
  has(key: string, options?: ReadOptions): Promise<boolean> {
    return this.#reads.has(key, options);
  }

  /**
   * Stores a value: anything that msgpack can encode, plus Map, Set, Date, BigInt, typed arrays and
   * `undefined` inside objects. Bytes are returned as a Buffer (a Uint8Array inside an object stays one),
   * class instances as plain objects, and errors with their own properties but no stack. An instance whose
   * state is all private is refused. The value is copied immediately. With `set<User>(...)`, the compiler
   * checks its type.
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
  set<T extends V = V, Given extends [V] = [T]>(
    key: string,
    value: Given[0],
    options?: SetOptions | Ttl,
  ): Promise<boolean> {
    return this.#writes.set(key, value, options);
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
   * reach the callers unchanged. Wrap the value in {@link loaded} to give it its own options. `stale` is
   * `unknown` unless the call or its view names a type.
   * @param options Options, or just the ttl.
   * @example
   * ```ts
   * const keep = { ttl: "10m", staleFor: "1h", tags: ["users"] };
   * const user = await cache.getOrSet("user:1", () => db.user(1), keep);
   * ```
   */
  getOrSet<T extends V | undefined, Given extends [T] = [T]>(
    key: string,
    load: (context: LoadContext<Given[0]>) => T | Promise<T>,
    options?: LoadOptions | Ttl,
  ): Promise<T> {
    return this.#getOrSet.call(key, load, options);
  }

  /**
   * {@link Cache.getOrSet} for a list: returns the values in the order of the keys, and loads all that are
   * missing or stale in one call of `load`. Keys that another caller is loading are waited for instead. Only
   * if that load fails or is outdated does `load` run again, for those keys.
   *
   * @param load Receives the keys, each once and in the given order, and `{ signal }`. Returns a Map by key.
   * A key that the Map lacks has no value. With an `Error` as a row, the call rejects with it, and the other
   * rows are stored. Wrap a row in {@link loaded} to give it its own options.
   * @param options Options, or just the ttl.
   * @throws {CacheError} ERR_INVALID_ARGUMENT when `load` returns anything but a Map
   * @example
   * ```ts
   * const load = (ids: string[]) => new Map(ids.map((id) => [id, { id }]));
   * const users = await cache.view("user:").getOrSetMany(["1", "2"], load, "10m");
   * ```
   */
  getOrSetMany<T extends V | undefined, Key extends string = string>(
    keys: Iterable<Key>,
    load: LoadMany<Key, LoadedRows<T>>,
    options?: LoadOptions | Ttl,
  ): Promise<(T | undefined)[]> {
    return this.#getOrSet.callMany(keys, load, options);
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
  invalidateTags(tags: string | readonly string[], options?: CallOptions): Promise<void> {
    return this.#writes.invalidateTags(tags, options);
  }

  /**
   * Returns a view: a cache for the keys under a prefix, with its own defaults. Its `clear()` and
   * `size()` cover only those keys. `clear()` is fast: it invalidates the prefix instead of scanning keys.
   * With `view<User>(...)`, reads return that type, and the compiler checks that writes have it.
   *
   * @example
   * ```ts
   * const users = cache.view<{ name: string }>("user:", { ttl: "10m", tags: ["users"] });
   * await users.set("1", { name: "Ada" });
   * ```
   */
  view<T = V, Given extends [unknown] = [T]>(prefix: string, defaults: ViewOptions = {}): Cache<Given[0]> {
    const name = this.#context.prefix + checkPrefix(prefix);
    if (name === this.#context.prefix) throw invalidArgument("prefix", "at least one character", prefix);
    const view = this.#viewOf(
      { prefix: checkPrefix(name), keep: this.#context.keep, stats: this.#context.stats },
      defaults,
    );
    return new Cache(this.#driver, view);
  }

  /**
   * Returns a view that shares no key, tag, lock, channel or statistics with any other namespace, whatever
   * their names. The cache, view or namespace that it is made from contains it, with the prefix `%ns/NAME:`.
   * Nothing is sent, so you can call this for each request.
   *
   * @example
   * ```ts
   * const tenant = cache.namespace("acme", { ttl: "10m" });
   * await tenant.invalidateTags("products"); // only those of acme
   * ```
   */
  namespace<T = V, Given extends [unknown] = [T]>(name: string, defaults: ViewOptions = {}): Cache<Given[0]> {
    const { keep, stats } = this.#context;
    const prefix = namespacePrefix(name, { prefix: this.#context.prefix, namespace: keep.namespace });
    const view = this.#viewOf(
      { prefix, keep: keepOfNamespace(prefix, this.#context), stats: stats.ofNamespace(prefix) },
      defaults,
    );
    return new Cache(this.#driver, view);
  }

  /**
   * Returns statistics of this client's reads and loads since it connected, through all its views and
   * namespaces. In a namespace they count only its own, except for the figures of the connections, from
   * `retries` to `queued`.
   *
   * @example
   * ```ts
   * console.log(`${Math.round(100 * cache.stats().hitRatio)} % of the reads found something`);
   * ```
   */
  stats(): CacheStats {
    const { near, core } = this.#driver;
    return this.#context.stats.snapshot(
      near?.sizeOf(this.#context.keep.namespace),
      core.troubleCounts,
      core.queued + this.#context.order.waitingCount,
    );
  }

  /**
   * Deletes a key, and returns whether it did. With `ifVersion`, an entry with another version is kept.
   *
   * @example
   * ```ts
   * await cache.delete("user:1");
   * ```
   */
  delete(key: string, options?: DeleteOptions): Promise<boolean> {
    return this.#writes.delete(key, options);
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
  take<T extends V = V>(key: string, options?: WriteOptions): Promise<T | undefined> {
    return this.#writes.take(key, options);
  }

  /**
   * Sets a key's TTL, counted from now; `Infinity` removes its expiry. Returns whether the key existed.
   *
   * @example
   * ```ts
   * await cache.touch("session:9", "30m");
   * ```
   */
  touch(key: string, ttl: Ttl, options?: WriteOptions): Promise<boolean> {
    return this.#writes.touch(key, ttl, options);
  }

  /** Like the call below, and also returns when the counter expires, which a rate limiter reports. */
  increment(
    key: string,
    by: number,
    options: IncrementOptions & { readonly withExpiry: true },
  ): Promise<Counter>;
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
  increment(key: string, by?: number, options?: IncrementOptions | Ttl): Promise<number>;
  increment(key: string, by = 1, options?: IncrementOptions | Ttl): Promise<number | Counter> {
    return this.#writes.increment(key, by, options);
  }

  /**
   * Takes tokens from the key's token bucket, if it has enough. The key's replicas decide atomically, on the
   * cluster's clock. A key has a bucket for each `per`. It is evicted last, and expires when all are full.
   *
   * @throws {CacheError} ERR_WRONG_TYPE when the key holds something else; ERR_TOO_LARGE for a ninth `per`
   * @example
   * ```ts
   * const { allowed, retryAfterMs } = await cache.rateLimit("rate:ada", { limit: 100, per: "1m" });
   * ```
   */
  rateLimit(key: string, options: RateLimitOptions): Promise<RateLimitResult> {
    return this.#writes.rateLimit(key, options);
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
    if (this.#driver.isClosed) await this.#context.rejectClosed("no");
    return this.#shared.locks.take({ ...plan, ...this.#context.orderLimits(given) });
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
      ...this.#context.orderLimits({}),
    };
    const { locks } = this.#shared;
    const take = (signal: AbortSignal | undefined) => locks.take({ ...plan, signal });
    return new Election({ ask: locks.askOf(plan), take, wallMs: this.#driver.wallMs });
  }

  /**
   * Changes several keys atomically: other clients see all changes that `run` made, or none. Uses optimistic
   * concurrency control: `run` is repeated when a key that it read has changed, so it should have no side
   * effects outside the transaction. See `docs/locks.md`.
   *
   * @param run Gets the transaction: `get`, `set`, `delete` and `increment`, on at most 100 keys.
   * @returns what `run` returns
   * @throws {CacheError} ERR_CONFLICT when every attempt conflicted
   * @example
   * ```ts
   * await cache.transaction(async (tx) => {
   *   if ((await tx.increment("stock:7", -1)) < 0) throw new Error("sold out");
   *   await tx.set("order:99", { item: 7 });
   * });
   * ```
   */
  transaction<T>(run: (tx: Transaction<V>) => T | Promise<T>, options?: CallOptions): Promise<T> {
    return transaction(
      { context: this.#context, writes: this.#writes, queues: this.#shared.transactions },
      run,
      options,
    );
  }

  /**
   * Returns a handle to the hash (a map of fields) stored at `key`. Redis clients see the same hash. Nothing
   * is sent until you call a method of the handle. Every write adds `options.tags`, but the other options
   * apply only when a write creates the key.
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
   * Returns a handle to the set stored at `key`. `options` apply as for {@link hash}.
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
   * Returns a handle to the sorted set stored at `key`. `options` apply as for {@link hash}.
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
  getMany<T extends V = V>(keys: Iterable<string>, options?: ReadOptions): Promise<(T | undefined)[]> {
    return this.#bulk.getMany(keys, options);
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
  setMany<Given extends [Record<string, never>] = [never]>(
    entries: EntryList<V> | Given[0],
    options?: SetManyOptions | Ttl,
  ): Promise<void>;
  /** Also takes an object of values by key. The overload above lets the compiler infer pairs from `map`. */
  setMany<_Given extends [Record<string, never>] = [never]>(
    entries: ManyEntries<V>,
    options?: SetManyOptions | Ttl,
  ): Promise<void>;
  setMany(entries: ManyEntries, options?: SetManyOptions | Ttl): Promise<void> {
    return this.#bulk.setMany(entries, options);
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
  deleteMany(keys: Iterable<string>, options?: WriteOptions): Promise<number> {
    return this.#bulk.deleteMany(keys, options);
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
  keys(options?: KeysOptions): AsyncGenerator<string, void, undefined> {
    return this.#bulk.keys(options);
  }

  /**
   * Removes every entry that was stored before the call, except locks. If the call rejects, some may already
   * have been removed. `timeout` works as in {@link Cache.getMany}.
   *
   * @example
   * ```ts
   * await cache.clear();
   * ```
   */
  clear(options?: CallOptions): Promise<void> {
    return this.#bulk.clear(options);
  }

  /**
   * Returns the approximate number of keys.
   *
   * @example
   * ```ts
   * console.log(`${await cache.size()} keys`);
   * ```
   */
  size(options?: CallOptions): Promise<number> {
    return this.#bulk.size(options);
  }

  /**
   * Reports the changes of a key, or of all keys with a prefix, made through any client or node. Each change
   * comes at least once and in order for its key, or a `gap` event says that changes may have been missed.
   *
   * @throws {CacheError} ERR_INVALID_ARGUMENT and ERR_CLOSED at once. While you iterate: ERR_FORBIDDEN;
   * ERR_OVERLOADED beyond 4,096 different keys and channels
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
      ? this.#context.fullKey(target)
      : checkPrefix(this.#context.prefix + checkPrefix(checkOptions<KeysOptions>(target, ["prefix"]).prefix));
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    return this.#streams().open({ type: isKey ? "key" : "prefix", name }, given, ({ type, key }) => ({
      type: type === "evict" ? "expire" : (type as KeyEvent["type"]),
      key: this.#context.ownKey(type === "gap" ? name : key),
    }));
  }

  /**
   * Sends a message to the channel's current subscribers, including Redis clients. Each subscriber receives
   * it at most once. A message may be any value that `set` accepts.
   *
   * @throws {CacheError} ERR_TOO_LARGE if the message exceeds the cluster's value size limit
   * @example
   * ```ts
   * await cache.publish("news", "hello");
   * ```
   */
  async publish(channel: string, message: unknown, options?: CallOptions): Promise<void> {
    const key = this.#context.fullKey(channel);
    const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
    const { format, bytes: payload } = encodeValue(message, this.#driver.core.view.valueBytesMax);
    const request = { kind: "post", key, format, payload } as const;
    await this.#context.order.call({ kind: "unordered", request }, this.#context.orderLimits(given));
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
    const name = this.#context.fullKey(channel);
    const given = checkOptions<SubscribeOptions>(options, OPTION_NAMES.subscribe);
    const { onGap } = given;
    if (onGap !== undefined && typeof onGap !== "function")
      throw invalidArgument("onGap", "a function", onGap);
    return this.#streams().open({ type: "channel", name }, given, ({ type, format, payload }) => {
      if (type !== "gap") return this.#context.decode(format, payload) as T;
      onGap?.();
      return undefined;
    });
  }

  /**
   * Returns the milliseconds of one round trip to a node, and rejects if none answers within the timeout.
   * Unlike a read, it also rejects before a lazy client has connected.
   *
   * @example
   * ```ts
   * const isReady = await cache.ping().then(() => true, () => false);
   * ```
   */
  ping(options?: CallOptions): Promise<number> {
    return ping(this.#context, options);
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
    const name = this.#context.fullKey(key);
    this.#context.checkOpen();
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
    this.#context.checkOpen();
    return topologyOf(this.#driver.core);
  }

  /**
   * Releases this client's locks, waits for calls in flight, then closes the connections. It waits up to five
   * seconds for `getOrSet` loads, background refreshes and transactions. New calls fail with ERR_CLOSED. Also
   * stops a node that `createCache` started. A second call waits for the first. Does nothing on a cache
   * returned by {@link Cache.view} or {@link Cache.namespace}.
   *
   * @example
   * ```ts
   * await cache.close();
   * ```
   */
  async close(): Promise<void> {
    if (this.#context.prefix === "") await (this.#close?.() ?? this.#driver.close());
  }

  /** {@link Cache.close}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  // `new Cache` in a private method would make `tsc` emit a static block that fails.
  #viewOf({ prefix, keep, stats }: Pick<View, "prefix" | "keep" | "stats">, defaults: unknown): View {
    const given = checkOptions<ViewOptions & CallOptions>(defaults, OPTION_NAMES.view);
    const { near: isNear = this.#context.isNear } = given;
    if (typeof isNear !== "boolean") throw invalidArgument("near", "true or false", isNear);
    const { order } = this.#context;
    return {
      prefix,
      keep: resolveKeep(given, keep),
      isNear,
      stats,
      order,
      shared: this.#shared,
    };
  }

  #collection(kind: CollectionKind, key: string, options: unknown): CollectionKey {
    const name = this.#context.fullKey(key);
    const own = checkTtlOptions<CollectionOptions & CallOptions>(options, OPTION_NAMES.collection);
    const keep = resolveKeep(own, this.#context.keep);
    const bytesMax = (): number => this.#driver.core.view.valueBytesMax;
    return new CollectionKey(kind, {
      key: name,
      ttlMs: keep.ttlMs,
      metadata: creationMetadata(keep, this.#driver.hashes, own.tags),
      // A selection that is larger than any collection would not fit into a frame.
      read: (select, given) => this.#reads.read(key, select.length > bytesMax() ? "value" : select, given),
      wallMs: this.#driver.wallMs,
      write: (edit, given) => this.#writes.write(name, edit, given),
      decode: this.#context.decode,
      encode: (value) => encodeField(value, bytesMax()),
      bytesMax,
    });
  }

  #streams(): OpenStreams {
    this.#context.checkOpen();
    this.#shared.streams ??= new OpenStreams(this.#driver);
    return this.#shared.streams;
  }

  #lockKey(name: unknown): string {
    checkKey(name);
    return this.#context.fullKey(LOCK_PREFIX + name);
  }
}
