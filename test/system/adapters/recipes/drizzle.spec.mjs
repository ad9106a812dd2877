// `ringhold/drizzle` on real databases. The control is the same query without the cache. Drizzle does not
// invalidate after raw SQL, so rows that outlive a raw `delete` come from the cache.

import { deepStrictEqual } from "node:assert";
import { getTableColumns, sql } from "drizzle-orm";
import { drizzle as libsql } from "drizzle-orm/libsql";
import { int, mysqlSchema } from "drizzle-orm/mysql-core";
import { drizzle as mysql2 } from "drizzle-orm/mysql2";
import { drizzle as nodePostgres } from "drizzle-orm/node-postgres";
import { integer, pgSchema } from "drizzle-orm/pg-core";
import { drizzle as postgresJs } from "drizzle-orm/postgres-js";
import { integer as sqliteInteger, sqliteTableCreator } from "drizzle-orm/sqlite-core";
import { connect } from "ringhold";
import { queryCache } from "ringhold/drizzle";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { hasMariaDb, hasPostgres, startMariaDb, startPostgres } from "./databases.mjs";
import { MYSQL_COLUMNS, POSTGRES_COLUMNS, SQLITE_COLUMNS } from "./drizzle-columns.mjs";

const cache = await connect(process.env.RINGHOLD_URL, { timeout: 10_000 });
const [mariaDb, postgres] = await Promise.all([hasMariaDb && startMariaDb(), hasPostgres && startPostgres()]);
afterAll(() => Promise.all([cache.close(), postgres.stop?.(), mariaDb.stop?.()]));
beforeEach(() => cache.view("drizzle:").clear());

const POSTGRES = {
  connection: postgres && { host: postgres.host, user: "postgres", onnotice() {} },
  setUp:
    "drop schema if exists shop cascade; drop type if exists mood; create schema shop; create type mood as enum ('glad')",
  table: pgSchema("shop").table,
  columns: POSTGRES_COLUMNS,
  id: integer,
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
  },
  libSQL: {
    drizzle: libsql,
    connection: { url: ":memory:" },
    table: sqliteTableCreator((name) => `shop_${name}`),
    columns: SQLITE_COLUMNS,
    id: sqliteInteger,
  },
};

for (const [name, { drizzle, connection, setUp, table, columns, id }] of Object.entries(DRIVERS))
  describe.runIf(connection)(`A cached query of ${name}`, () => {
    let db;
    const run = (query) => (db.run ? db.run(query) : db.execute(query));
    const items = table("items", { id: id() });
    const count = async (options) => (await db.select().from(items).$withCache(options)).length;
    beforeAll(async () => {
      db = drizzle({ connection, cache: queryCache(cache) });
      if (setUp) await run(sql.raw(setUp));
      await run(sql`create table ${items} (id integer)`);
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

    test.each([
      ["no option", 1, () => undefined],
      ["ex", 10, () => ({ ex: 600 })],
      ["px", 10, () => ({ px: 600_000 })],
      ["exat", 10, () => ({ exat: Math.floor(Date.now() / 1000) + 600 })],
      ["pxat", 10, () => ({ pxat: Date.now() + 600_000 })],
      ["keepTtl and hexOptions", 1, () => ({ keepTtl: true, hexOptions: "NX" })],
      ["a past exat", 0, () => ({ exat: 1 })],
    ])("with %s is kept for %i minutes", async (_, minutes, configOf) => {
      await count({ tag: "timed", config: configOf() });

      const entry = await cache.getEntry("drizzle:query:timed");
      expect(entry ? Math.round((entry.expiresAt - Date.now()) / 60_000) : 0).toBe(minutes);
    });
  });

test('queryCache stores a plain select under its prefix and ttl when the strategy is "all"', async () => {
  const db = libsql(":memory:", { cache: queryCache(cache, { prefix: "all:", ttl: "2h", strategy: "all" }) });

  await db.select({ name: sql`name` }).from(sql`sqlite_master`);

  const { value: key } = await cache.keys({ prefix: "all:" }).next();
  expect((await cache.getEntry(key)).expiresAt).toBeGreaterThan(Date.now() + 3_600_000);
});

test("queryCache throws when the strategy is unknown", () => {
  expect(() => queryCache(cache, { strategy: "global" })).toThrow(/"explicit" or "all", received "global"/);
});

test("queryCache warns and stores nothing when a row has a class instance", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const queries = queryCache(cache);

  await queries.put("money", { rows: [[new (class Money {})()]] }, [], false);

  expect(await queries.get("money")).toBeUndefined();
  expect(warn.mock.calls).toMatchObject([[expect.stringContaining("fromDriver"), {}]]);
});
