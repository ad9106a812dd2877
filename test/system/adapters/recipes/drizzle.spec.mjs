// `ringhold/drizzle` on real databases. The control is the same query without the cache. Drizzle does not
// invalidate after raw SQL, so rows that outlive a raw `delete` come from the cache.

import { deepStrictEqual } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { getTableColumns, inArray, sql } from "drizzle-orm";
import { drizzle as libsql } from "drizzle-orm/libsql";
import { int, mysqlSchema } from "drizzle-orm/mysql-core";
import { drizzle as mysql2 } from "drizzle-orm/mysql2";
import { drizzle as nodePostgres } from "drizzle-orm/node-postgres";
import { integer, pgSchema } from "drizzle-orm/pg-core";
import { drizzle as postgresJs } from "drizzle-orm/postgres-js";
import { integer as sqliteInteger, sqliteTableCreator } from "drizzle-orm/sqlite-core";
import { drizzle as sqliteProxy } from "drizzle-orm/sqlite-proxy";
import { connect } from "ringhold";
import { queryCache, trackWrites } from "ringhold/drizzle";
import { build } from "rolldown";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { hasMariaDb, hasPostgres, startMariaDb, startPostgres } from "./databases.mjs";
import { MYSQL_COLUMNS, POSTGRES_COLUMNS, SQLITE_COLUMNS } from "./drizzle-columns.mjs";

const cache = await connect(process.env.RINGHOLD_URL, { timeout: 10_000 });
const [mariaDb, postgres] = await Promise.all([hasMariaDb && startMariaDb(), hasPostgres && startPostgres()]);
afterAll(() => Promise.all([cache.close(), postgres.stop?.(), mariaDb.stop?.()]));
const folder = mkdtempSync(join(tmpdir(), "ringhold-drizzle-"));
afterAll(() => rmSync(folder, { recursive: true }));
beforeEach(() => cache.view("drizzle:").clear());

const POSTGRES = {
  connection: postgres && { host: postgres.host, user: "postgres", onnotice() {} },
  setUp:
    "drop schema if exists shop cascade; drop type if exists mood; create schema shop; create type mood as enum ('glad')",
  table: pgSchema("shop").table,
  columns: POSTGRES_COLUMNS,
  id: integer,
  elsewhere: { database: "template1" },
};
const DRIVERS = {
  "node-postgres": { ...POSTGRES, drizzle: nodePostgres },
  "Postgres.js": { ...POSTGRES, drizzle: postgresJs },
  mysql2: {
    drizzle: mysql2,
    connection: mariaDb && { socketPath: mariaDb.socketPath },
    setUp: "alter database shop character set utf8mb4",
    table: mysqlSchema("shop").table,
    columns: MYSQL_COLUMNS,
    id: int,
    elsewhere: { database: "information_schema" },
  },
  libSQL: {
    drizzle: libsql,
    connection: { url: `file:${folder}/shop.db` },
    table: sqliteTableCreator((name) => `shop_${name}`),
    columns: SQLITE_COLUMNS,
    id: sqliteInteger,
    elsewhere: { url: ":memory:" },
  },
};

for (const [name, { drizzle, connection, setUp, table, columns, id, elsewhere }] of Object.entries(DRIVERS))
  describe.runIf(connection)(`A cached query of ${name}`, () => {
    let db;
    const run = (query) => (db.run ? db.run(query) : db.execute(query));
    const items = table("items", { id: id() });
    const grants = table("grants", { id: id() });
    const count = async (options) => (await db.select().from(items).$withCache(options)).length;
    beforeAll(async () => {
      db = drizzle({ connection, cache: queryCache(cache) });
      if (setUp) await run(sql.raw(setUp));
      for (const one of [items, grants]) await run(sql`create table ${one} (id integer)`);
      return () => db.$client.end?.();
    });
    beforeEach(async () => void (await run(sql`delete from ${items}`)));

    test("returns the same rows on a hit as the database, for every column type", async () => {
      const named = (part) => Object.fromEntries(columns.map((pair, index) => [`c${index}`, pair[part]]));
      const all = table("types", named(0));
      const definitions = Object.values(getTableColumns(all)).map((one) => `${one.name} ${one.getSQLType()}`);
      await run(sql`create table ${all} (${sql.raw(definitions.join())})`);
      await db.insert(all).values([named(1), named(1)]);
      const control = await db.select().from(all);

      const miss = await db.select().from(all).$withCache();
      await run(sql`delete from ${all}`);
      const hit = await db.select().from(all).$withCache();

      expect(control).toHaveLength(2);
      deepStrictEqual([miss, hit], [control, control]);
    });

    test.each([
      ["a write to its table", {}, () => db.update(items).set({ id: 2 })],
      ["an invalidation of its table", {}, () => db.$cache.invalidate({ tables: items })],
      [
        "an invalidation of its long tag",
        { tag: "t".repeat(2000) },
        ({ tag }) => db.$cache.invalidate({ tags: tag }),
      ],
    ])("reaches the database again after %s", async (_, options, change) => {
      await count(options);
      await run(sql`insert into ${items} values (1)`);
      expect(await count(options)).toBe(0);

      await change(options);

      expect(await count(options)).toBe(1);
    });

    test("has the committed rows after it ran beside a transaction", async () => {
      await db.transaction(async (tx) => {
        await tx.transaction((inner) => inner.insert(items).values({ id: 1 }));
        expect([await count(), await count()]).toEqual([0, 0]);
      });

      expect(await count()).toBe(1);
    });

    test("neither reads nor stores rows within a transaction", async () => {
      await count();
      const rolledBack = db.transaction(async (tx) => {
        await tx.insert(items).values({ id: 1 });
        const rowsOf = (one) => one.select().from(items).$withCache();
        expect([await rowsOf(tx), await tx.transaction(rowsOf)]).toEqual([[{ id: 1 }], [{ id: 1 }]]);
        tx.rollback();
      });

      await expect(rolledBack).rejects.toThrow("Rollback");

      expect(await count()).toBe(0);
    });

    test("reaches the database again after a write to the table of a subquery", async () => {
      const granted = () =>
        db
          .select()
          .from(items)
          .where(inArray(items.id, db.select().from(grants)))
          .$withCache();
      for (const one of [items, grants]) await db.insert(one).values({ id: 1 });
      expect([await granted(), await granted()].flat()).toHaveLength(2);

      await db.delete(grants);

      expect(await granted()).toEqual([]);
    });

    test.runIf(name === "libSQL")("reaches the database again after a batch", async () => {
      for (const _ of [1, 2]) await count();

      await db.batch([db.insert(items).values({ id: 1 })]);

      expect(await count()).toBe(1);
    });

    test.each([
      [
        "is shared with another client of its database, if that has an address",
        {},
        name === "libSQL" ? 1 : 0,
      ],
      ["is not shared with another database", elsewhere, name === "mysql2" ? 1 : "no such table"],
    ])("%s", async (_, settings, expected) => {
      const other = drizzle({ connection: { ...connection, ...settings }, cache: queryCache(cache) });
      onTestFinished(() => other.$client.end?.());
      for (const _ of [1, 2]) await count();
      await run(sql`insert into ${items} values (1)`);

      const rows = other.select().from(items).$withCache();

      expect(
        await rows.then(
          ({ length }) => length,
          () => "no such table",
        ),
      ).toBe(expected);
    });

    test.each([
      ["no option", 1, () => undefined],
      ["ex", 10, () => ({ ex: 600 })],
      ["px", 10, () => ({ px: 600_000 })],
      ["ex as text", 10, () => ({ ex: "600" })],
      ["px as text", 10, () => ({ px: "600000" })],
      ["exat", 10, () => ({ exat: Math.floor(Date.now() / 1000) + 600 })],
      ["pxat", 10, () => ({ pxat: Date.now() + 600_000 })],
      ["keepTtl and hexOptions", 1, () => ({ keepTtl: true, hexOptions: "NX" })],
      ["a past exat", 0, () => ({ exat: 1 })],
    ])("with %s is kept for %i minutes", async (_, minutes, configOf) => {
      const options = { config: configOf() };

      // The second query waits until the first one's rows are stored.
      for (const _ of [1, 2]) await count(options);

      const entry = await onlyEntry("drizzle:");
      expect(entry ? Math.round((entry.expiresAt - Date.now()) / 60_000) : 0).toBe(minutes);
    });
  });

async function onlyEntry(prefix) {
  const { value: key } = await cache.keys({ prefix }).next();
  return key && cache.getEntry(key);
}

const USERS = sqliteTableCreator((name) => name)("users", { id: sqliteInteger() });

/** A database on one connection, whose statements `answer` runs. `idOf` makes a cached query. */
function scripted(answer, options) {
  const db = sqliteProxy(async (text) => ({ rows: [[await answer(text)]] }), {
    cache: queryCache(cache, options),
  });
  return { db, idOf: async () => (await db.select().from(USERS).$withCache())[0].id };
}

test.each(["select", "update"])(
  "A query has the new row when a slow %s overlapped the other",
  async (slow) => {
    let row = "old";
    let meanwhile;
    const { db, idOf } = scripted(async (text) => {
      const read = row;
      if (text.startsWith(slow)) await meanwhile.shift()?.();
      if (text.startsWith("update")) row = "new";
      return read;
    });
    const calls = { select: () => idOf().then(idOf), update: () => db.update(USERS).set({ id: 1 }) };
    meanwhile = [slow === "select" ? calls.update : calls.select];

    await calls[slow]();

    expect([meanwhile, await idOf()]).toEqual([[], "new"]);
  },
);

test.each([
  ["transaction()", (db, run) => db.transaction(run)],
  [
    "raw SQL",
    (db, run) =>
      db
        .run(sql`begin`)
        .then(run)
        .then(() => db.run(sql`rollback`)),
  ],
])("A query stores nothing while %s has a transaction open on its connection", async (_, inTransaction) => {
  let selects = 0;
  const { db, idOf } = scripted((text) => text.startsWith("select") && ++selects);

  await inTransaction(db, async () => expect([await idOf(), await idOf()]).toEqual([1, 2]));

  expect([await idOf(), await idOf()]).toEqual([3, 3]);
});

test("A query rejects with the database's error, after one attempt", async () => {
  const answer = vi.fn(() => Promise.reject(new Error("locked")));

  await expect(scripted(answer).idOf()).rejects.toMatchObject({ cause: { message: "locked" } });

  expect(answer).toHaveBeenCalledOnce();
});

test("Clients without an address share their queries when they have a prefix of their own", async () => {
  const [one, two] = [1, 2].map((id) => scripted(() => id, { prefix: "named:" }));

  expect([await one.idOf(), await two.idOf()]).toEqual([1, 1]);
});

test('queryCache stores a plain select under its prefix and ttl when the strategy is "all"', async () => {
  const { db } = scripted(() => 1, { prefix: "all:", ttl: "2h", strategy: "all" });

  for (const _ of [1, 2]) await db.select().from(USERS);

  expect((await onlyEntry("all:")).expiresAt).toBeGreaterThan(Date.now() + 3_600_000);
});

test("A query is cached when Drizzle is loaded with require", async () => {
  const answer = vi.fn(async () => ({ rows: [] }));
  const { drizzle } = createRequire(import.meta.url)("drizzle-orm/sqlite-proxy");
  const db = drizzle(answer, { cache: queryCache(cache) });

  for (const _ of [1, 2]) await db.select().from(USERS).$withCache();

  expect(answer).toHaveBeenCalledOnce();
});

test("A bundled Drizzle warns and caches nothing until trackWrites has its database", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const input = fileURLToPath(import.meta.resolve("drizzle-orm/sqlite-proxy"));
  const file = join(folder, "bundle.mjs");
  await build({ input, output: { file } });
  const answer = vi.fn(async () => ({ rows: [] }));
  const db = createRequire(import.meta.url)(file).drizzle(answer, { cache: queryCache(cache) });

  for (const _ of [1, 2]) await db.select().from(USERS).$withCache();
  expect(answer).toHaveBeenCalledTimes(2);
  expect(warn.mock.calls).toMatchObject([[expect.stringContaining("trackWrites"), {}]]);

  trackWrites(db);
  for (const _ of [1, 2]) await db.select().from(USERS).$withCache();
  expect(answer).toHaveBeenCalledTimes(3);
});

describe("A program that calls the query cache itself", () => {
  test("gets the rows of its put until their table changes", async () => {
    const queries = queryCache(cache);
    await queries.get("q");
    await queries.put("q", [1], ["goods"], false);
    expect([await queries.get("q"), await queryCache(cache).get("q")]).toEqual([[1], undefined]);

    await queries.onMutate({ tables: ["goods"] });

    expect(await queries.get("q")).toBeUndefined();
  });

  test.each([
    ["first", ["old", "new"]],
    ["last", ["new", "old"]],
  ])("gets no rows from before a write when they are put %s", async (_, puts) => {
    const queries = queryCache(cache);
    await queries.get("q");
    await queries.onMutate({ tables: ["goods"] });
    await queries.get("q");

    for (const row of puts) await queries.put("q", [row], ["goods"], false);

    expect(await queries.get("q")).toBeUndefined();
  });
});

test("trackWrites throws when the database has no queryCache", () => {
  expect(() => trackWrites(libsql(":memory:"))).toThrow(/queryCache/);
});

test("queryCache throws when the strategy is unknown", () => {
  expect(() => queryCache(cache, { strategy: "global" })).toThrow(/"explicit" or "all", received "global"/);
});

test("queryCache warns and stores nothing when a row has a class instance", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const { idOf } = scripted(() => new (class Money {})());

  for (const _ of [1, 2]) expect((await idOf()).constructor.name).toBe("Money");

  expect(warn.mock.calls).toMatchObject([[expect.stringContaining("fromDriver"), {}]]);
});
