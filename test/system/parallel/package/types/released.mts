// Uses of `Cache` that compile against the declarations of 0.9.0, and so must always compile.

import { promisify } from "node:util";
import type {
  Cache,
  CacheEntry,
  LoadContext,
  LoadOptions,
  ManyEntries,
  ManyEntry,
  ReadOptions,
  SetOptions,
  Transaction,
  Ttl,
  ViewOptions,
} from "ringhold";
import { loadUser, same, type User } from "./same.mjs";

declare const cache: Cache;
declare const tx: Transaction;
declare const user: User;
declare const anything: unknown;

// Inferred and explicit type arguments.
same<unknown>()(await cache.get("k"));
same<User | undefined>()(await cache.view("u:").get<User>("k"));
export const fromContext: number | undefined = await cache.view("n:").get("k");
export const manyFromContext: (number | undefined)[] = await cache.getMany(["k"]);
same<Cache>()(cache.view("u:", { ttl: 1 }));
same<User>()(await cache.getOrSet("k", () => loadUser("1")));
same<number>()(await cache.getOrSet("k", () => 1));
same<User>()(await cache.getOrSet<User>("k", ({ stale }) => stale ?? loadUser("1")));
same<User>()(await cache.getOrSet("k", ({ stale }: LoadContext<User>) => stale ?? loadUser("1")));
same<"a">()(await cache.getOrSet("k", (_: LoadContext<"a" | "b">) => "a" as const));
export const [inTuple, alsoInTuple] = await cache.getOrSet("k", async () => [await loadUser("1"), 1]);
same<[User, number]>()([inTuple, alsoInTuple] satisfies [unknown, unknown]);
export const thrown: User = await cache.getOrSet("k", (_: LoadContext<User>) => Promise.reject());
export const staleFromContext = (): Promise<User> =>
  cache.getOrSet("k", ({ stale }) => ({ id: "1", name: stale?.name ?? "" }));
export const literalFromContext: { kind: "a" } = await cache.getOrSet("k", ({ key }) => ({ kind: "a", key }));
export const tupleFromContext: [string, number] = await cache.getOrSet("k", async ({ key }) => [key, 1]);
await cache.getOrSet("k", ({ stale }) => stale ?? loadUser("1"));
await cache.getOrSet("k", JSON.parse(""));

// Generic functions around the calls.
export async function through<T>(load: (context: LoadContext<T>) => T | Promise<T>, value: T): Promise<T[]> {
  await cache.set("k", value);
  await cache.setMany({ value });
  await cache.setMany([["k", value], { key: "k", value }]);
  const awaited: T = await cache.getOrSet("k", load);
  return [
    awaited,
    await cache.getOrSet<T>("k", ({ stale }) => stale ?? value),
    await cache.getOrSet("k", () => value),
  ];
}
export const storeAll = <T extends Record<string, unknown>>(all: T) => cache.setMany(all);
export const storeRecord = <K extends string, T>(all: Record<K, T>) => cache.setMany(all);
export const keepsType = <C extends Cache>(given: C): Cache => given.view("u:");

// What setMany takes.
declare const record: Readonly<Record<string, unknown>>;
declare const entries: ManyEntries;
await cache.setMany(record);
await cache.setMany(entries);
await cache.setMany(Math.random() < 1 ? { a: 1 } : [["a", 1]]);
await cache.setMany({ a: anything, b: undefined, c: null, 1: 1 });
await cache.setMany(new Map<string, unknown>());
await cache.setMany(Object.entries(user));
await cache.setMany([["a", 1], ["b", "two"], { key: "c", value: null }]);
await cache.setMany([user].map((value): ManyEntry => ({ key: value.id, value })));
await cache.setMany([user].map((value) => ({ key: value.id, value })));
export const asBefore: Iterable<readonly [string, unknown] | ManyEntry> | Readonly<Record<string, unknown>> =
  entries;

// Types that are derived from the methods.
same<unknown>()(anything as Parameters<Cache["set"]>[1]);
same<SetOptions | Ttl | undefined>()(anything as Parameters<Cache["set"]>[2]);
same<ManyEntries>()(anything as Parameters<Cache["setMany"]>[0]);
same<unknown>()(anything as Parameters<Transaction["set"]>[1]);
same<Cache>()(anything as ReturnType<Cache["view"]>);
same<Promise<unknown>>()(anything as ReturnType<Cache["get"]>);
same<Promise<User>>()(anything as ReturnType<typeof cache.getOrSet<User>>);
same<(context: LoadContext<unknown>) => unknown>()(anything as Parameters<Cache["getOrSet"]>[1]);
export const spread = (...args: Parameters<Cache["set"]>) => cache.set(...args);
export const spreadLoad = (...args: Parameters<Cache["getOrSet"]>) => cache.getOrSet(...args);

// Methods as values.
declare function timed<A extends unknown[], R>(call: (...args: A) => R): (...args: A) => R;
same<User>()(await timed(cache.getOrSet.bind(cache))("k", () => user));
same<User | undefined>()(await timed(cache.get)<User>("k"));
await timed(cache.set)("k", user, "1m");
await cache.set.call(cache, "k", user);
promisify(cache.set);
await timed(cache.setMany)({ a: 1 });
export const setMany: (all: ManyEntries) => Promise<void> = cache.setMany;
same<Cache>()(timed(cache.view)("u:"));
export const views: Cache[] = ["a", "b"].map((prefix) => cache.view(prefix));
export const set: (key: string, value: User) => Promise<boolean> = cache.set;
export const setAny: (key: string, value: unknown) => Promise<boolean> = cache.set;
export const getOrSet: <T>(key: string, load: () => Promise<T>) => Promise<T> = cache.getOrSet;
await (Math.random() < 1 ? cache : tx).set("k", user);
await (Math.random() < 1 ? cache : tx).get<User>("k");
await (Math.random() < 1 ? cache : new Map<string, unknown>()).set("k", user);

// An application's own interface, which a cache or a view satisfies.
interface Store {
  get: (key: string) => Promise<User | undefined>;
  set: (key: string, value: unknown) => Promise<unknown>;
}
export const stores: Store[] = [cache, cache.view("u:")];

// Mocks and wrappers.
declare function loadOnce<T>(load: (context: LoadContext<T>) => T | Promise<T>): Promise<T>;
const values = new Map<string, unknown>();
export const mock: Partial<Cache> = {
  get: async <T,>(key: string) => values.get(key) as T | undefined,
  set: async (key, value, options) =>
    values.set(key, typeof value === "string" ? value.length : options).size > 0,
  getOrSet: async (key, load) => load({ key, signal: AbortSignal.abort(), stale: undefined }),
  setMany: async (all) => void (Symbol.iterator in all ? [...all] : Object.entries(all)),
  view: (prefix) => cache.view(prefix),
  transaction: async (run) => run(tx),
};
export const narrowMock: Partial<Cache> = {
  set: async (_key: string, _value: string) => true,
  getOrSet: (_key, load) => loadOnce(load),
  view: () => cache,
};
export const looseMock: Partial<Cache> = {
  getOrSet: async <T,>(_key: string, load: (context: never) => T | Promise<T>) => load(undefined as never),
  setMany: async (_all: Map<string, User>) => {},
};
type Any = ReturnType<typeof JSON.parse>;
export const anyMock: Partial<Cache> = {
  getOrSet: async (_key: string, load: Any) => load(),
  view: (): Any => anyMock,
};
export const recordMock: Partial<Cache> = { setMany: async (_all: Record<string, string>) => {} };
cache.setMany = async (all) => {
  if (Array.isArray(all)) values.set("length", all.length);
  else if (!(Symbol.iterator in all)) for (const key of Object.keys(all)) values.set(key, all[key]);
};
export const asserted = { get: async () => undefined, set: async () => true } as Partial<Cache> as Cache;

declare const Base: new () => Cache;
export class Wrapper extends Base implements Cache {
  override get<T = unknown>(key: string, options?: ReadOptions): Promise<T | undefined> {
    return super.get(key, options);
  }
  override getEntry<T = unknown>(key: string): Promise<CacheEntry<T> | undefined> {
    return cache.getEntry<T>(key);
  }
  override set(key: string, value: unknown, options?: SetOptions | Ttl): Promise<boolean> {
    return super.set(key, value, options);
  }
  override getOrSet<T>(
    key: string,
    load: (context: LoadContext<T>) => T | Promise<T>,
    options?: LoadOptions | Ttl,
  ): Promise<T> {
    return super.getOrSet(key, load, options);
  }
  override view(_prefix: string, _defaults?: ViewOptions): Wrapper {
    return this;
  }
}

export interface Extended extends Cache {
  set(key: string, value: unknown): Promise<boolean>;
  view(prefix: string): Extended;
}

declare module "ringhold" {
  interface Cache {
    readonly label?: string;
  }
}
same<string | undefined>()(cache.label);
