// The types that the calls infer, and the writes that a typed view refuses.

import { type Cache, createCache, type EntryList, loaded } from "ringhold";
import { KeyvRinghold } from "ringhold/keyv";
import { loadUser, same, type User } from "./same.mjs";

const cache = await createCache();
declare const rows: User[];
declare const user: User;
declare function findUser(id: string): Promise<User | undefined>;

// getOrSet returns the loader's type, whether or not the loader takes its argument.
same<User>()(await cache.getOrSet("u", ({ signal }) => loadUser("1", { signal })));
same<User>()(await cache.getOrSet("u", ({ key }) => loadUser(key), "5m"));
same<User>()(await cache.getOrSet("u", async (context) => loaded(await loadUser(context.key), { ttl: 1 })));
same<User | undefined>()(await cache.getOrSet("u", ({ key }) => findUser(key)));
same<number>()(await cache.getOrSet("u", ({ key }) => key.length));
export const { name } = await cache.getOrSet("u", ({ key }) => loadUser(key));
export const [first] = await Promise.all([cache.getOrSet("u", ({ key }) => loadUser(key))]);
same<User>()(first);
same<string>()(name);

// getOrSetMany returns the rows' type. A Map may lack a row.
same<(User | undefined)[]>()(
  await cache.getOrSetMany(
    ["1"],
    async ([id = ""], { signal }) => new Map([[id, await loadUser(id, { signal })]]),
  ),
);
same<(User | undefined)[]>()(
  await cache.getOrSetMany(new Set(["1"]), () => new Map([["1", loaded(user, { ttl: 1 })]]), "5m"),
);
same<(User | undefined)[]>()(await cache.getOrSetMany(["1"], () => new Map<string, User | Error>()));
same<(User | undefined)[]>()(
  await cache.getOrSetMany(["1"], async (_ids) => new Map(rows.map((row) => [row.id, row]))),
);
// @ts-expect-error rows are matched by key, never by position
await cache.getOrSetMany(["1"], () => rows);
same<(User | undefined)[]>()(
  await cache.view<User>("u:").getOrSetMany(["1"], (ids) => new Map(ids.map((id) => [id, user]))),
);
// @ts-expect-error a key is a string
await cache.getOrSetMany(["1"], () => new Map([[1, user]]));
// @ts-expect-error the view holds users
await cache.view<User>("u:").getOrSetMany(["1"], (ids) => new Map(ids.map((id) => [id, id])));

// A namespace is typed like a view.
same<Cache<User>>()(cache.namespace<User>("acme", { ttl: "1m" }));
same<Cache<User>>()(cache.view<User>("u:").namespace("acme"));

// A loader with results of several types must be async.
same<User | "none">()(
  await cache.getOrSet("u", async ({ key }) => (key ? loadUser(key) : ("none" as const))),
);

// A declaration can name the parameters of setMany.
same<EntryList<User>>()(new Map<string, User>() as EntryList<User>);

// setMany takes the pairs of map().
await cache.setMany(rows.map((row) => [row.id, row]));
await cache.setMany(
  rows.map((row) => [`user:${row.id}`, row]),
  "1h",
);
await cache.setMany(
  rows.flatMap((row) => [
    [row.id, row],
    [row.name, row.id],
  ]),
);
await cache.setMany(Array.from(rows, (row) => [row.id, row]));
// @ts-expect-error a key is a string
await cache.setMany(rows.map((row) => [1, row]));

// set<T> checks one write.
await cache.set<User>("u", user, "1m");
await cache.set<User>("u", { id: "1", name: "Ada" });
// @ts-expect-error the name is missing
await cache.set<User>("u", { id: "1" });

// A typed view types what is read.
const users = cache.view<User>("user:", { ttl: "10m" });
same<Cache<User>>()(users);
same<Cache<User>>()(users.view("admin:"));
same<Cache<number>>()(users.view<number>("visits:"));
same<User | undefined>()(await users.get("1"));
same<User | undefined>()(await users.take("1"));
same<User | undefined>()((await users.getEntry("1"))?.value);
same<(User | undefined)[]>()(await users.getMany(["1"]));
same<User>()(await users.getOrSet("1", ({ key, signal }) => loadUser(key, { signal })));
same<User | undefined>()(await users.getOrSet("1", ({ key }) => findUser(key)));
same<User | undefined>()(await users.transaction((tx) => tx.get("1")));
export const renewed = await users.getOrSet("1", ({ key, stale }) => stale ?? loadUser(key));
same<User>()(renewed);
// @ts-expect-error the variable's type does not decide what is read
export const count: number | undefined = await users.get("1");

// It checks what is stored.
await users.set("1", { id: "1", name: "Ada" }, "1m");
await users.setMany(rows.map((row) => [row.id, row]));
await users.setMany([{ key: "1", value: user, ttl: 1 }]);
await users.setMany({ 1: user });
await users.setMany(new Map([["1", user]]));
await cache.view<"on" | "off">("flag:").set("a", "on");
await cache.view<boolean>("flag:").setMany(rows.map((row) => [row.id, true]));
await cache.view<User | null>("user:").setMany({ 1: null });
// @ts-expect-error
await users.set("1", "Ada");
// @ts-expect-error a mistyped property
await users.set("1", { id: "1", name: "Ada", aeg: 1 });
// @ts-expect-error
await users.set<number>("1", 1);
// @ts-expect-error
await users.setMany(rows.map((row) => [row.id, row.name]));
// @ts-expect-error
await users.setMany([{ key: "1", value: 1 }]);
// @ts-expect-error
await users.setMany({ 1: 1 });
// @ts-expect-error
await users.getOrSet("1", () => 1);
// @ts-expect-error
await users.getOrSet("1", async ({ key }) => key);
// @ts-expect-error
await users.transaction((tx) => tx.set("1", 1));
// @ts-expect-error
export const numbers: Cache<number> = users;

// It is still a Cache, and works for a type parameter.
export const untyped: Cache = users;
export const part: Pick<Cache, "get" | "set" | "getOrSet"> = users;
export const declared: Cache<User> = cache.view("user:");
new KeyvRinghold(users);

export class Repository<T> {
  readonly #view = cache.view<T>("a:");

  async renew(value: T): Promise<T> {
    await this.#view.set("k", value);
    await this.#view.setMany([value].map((each) => ["k", each]));
    await this.#view.setMany({ value });
    await cache.set<T>("k", value);
    return (await this.#view.get("k")) ?? this.#view.getOrSet("k", ({ stale }) => stale ?? value);
  }
}
