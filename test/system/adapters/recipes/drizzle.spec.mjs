// `ringhold/drizzle` on real databases. The control is the same query without the cache. `run` writes through
// a database without a cache, so rows that outlive its `delete` come from the cache.

import { deepStrictEqual } from "node:assert";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createClient } from "@libsql/client";
import { eq, getTableColumns, inArray, sql } from "drizzle-orm";
import { drizzle as libsql } from "drizzle-orm/libsql";
import { int, mysqlSchema, mysqlTable } from "drizzle-orm/mysql-core";
import { drizzle as mysql2 } from "drizzle-orm/mysql2";
import { drizzle as nodePostgres } from "drizzle-orm/node-postgres";
import { integer, pgSchema, pgTable } from "drizzle-orm/pg-core";
import { drizzle as postgresJs } from "drizzle-orm/postgres-js";
import { integer as sqliteInteger, sqliteTableCreator } from "drizzle-orm/sqlite-core";
import { drizzle as sqliteProxy } from "drizzle-orm/sqlite-proxy";
import { drizzle as libsql1 } from "drizzle-orm-1/libsql";
import { drizzle as nodePostgres1 } from "drizzle-orm-1/node-postgres";
import * as pgCore1 from "drizzle-orm-1/pg-core";
import * as sqliteCore1 from "drizzle-orm-1/sqlite-core";
import mysql from "mysql2/promise";
import pg from "pg";
import postgresClient from "postgres";
import { connect } from "ringhold";
import { queryCache, trackWrites } from "ringhold/drizzle";
import { build } from "rolldown";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { hasMariaDb, hasPostgres, startMariaDb, startPostgres } from "./databases.mjs";
import { MYSQL_COLUMNS, POSTGRES_COLUMNS, SQLITE_COLUMNS } from "./drizzle-columns.mjs";

const cache = await connect(process.env.RINGHOLD_URL);
const [mariaDb, postgres] = await Promise.all([hasMariaDb && startMariaDb(), hasPostgres && startPostgres()]);
afterAll(() => Promise.all([cache.close(), postgres.stop?.(), mariaDb.stop?.()]));
const folder = mkdtempSync(join(tmpdir(), "ringhold-drizzle-"));
afterAll(() => rmSync(folder, { recursive: true }));
beforeEach(() => cache.view("drizzle:").clear());

const open = (drizzle, config, options) =>
  trackWrites(drizzle({ ...config, cache: queryCache(cache, options) }));
const rawOf = (db) => (query) => (db.run ? db.run(query) : db.execute(query));

/** Returns a query cache that has not warned yet, and the warnings from now on. */
function watched() {
  const warnings = [];
  const warn = vi.spyOn(process, "emitWarning").mockImplementation((text) => warnings.push(text));
  onTestFinished(() => warn.mockRestore());
  return { warnings, queries: queryCache(cache.view("drizzle:")) };
}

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
    const run = (query) => rawOf(drizzle({ client: db.$client }))(query);
    const items = table("items", { id: id() });
    const grants = table("grants", { id: id() });
    const count = async (options) => (await db.select().from(items).$withCache(options)).length;
    beforeAll(async () => {
      db = open(drizzle, { connection });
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
      ["a write to another table", {}, () => db.delete(grants)],
      ["a prepared write", {}, () => db.delete(grants).prepare("revoke").execute()],
      ["raw SQL", {}, () => rawOf(db)(sql`/* select */ delete from ${grants}`)],
      ["raw SQL in a transaction", {}, () => db.transaction((tx) => rawOf(tx)(sql`delete from ${grants}`))],
      ["a raw call of a function", {}, () => rawOf(db)(sql`select abs (1)`)],
      ["a failed write", {}, () => rawOf(db)(sql`delete from nowhere`).catch(() => {})],
      [
        "a write without trackWrites",
        {},
        () => drizzle({ client: db.$client, cache: db.$cache }).delete(grants),
      ],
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
      ["a select", {}, () => db.select({ one: sql`abs(1)` }).from(grants)],
      ["a raw select", {}, () => rawOf(db)(sql`select 'update; set a' from ${grants}`)],
      ["$count", {}, () => db.$count(grants, inArray(grants.id, [1]))],
      [
        "a relational query",
        {},
        () =>
          open(drizzle, { client: db.$client, schema: { grants }, mode: "default" }).query.grants.findMany({
            extras: { one: sql`abs(1)`.as("one") },
          }),
      ],
      [
        "a transaction that only reads",
        {},
        () => db.transaction((tx) => tx.transaction((inner) => inner.select().from(grants))),
      ],
      [
        "a write under another prefix",
        {},
        () => open(drizzle, { client: db.$client }, { prefix: "other:" }).delete(grants),
      ],
      ["a write, without autoInvalidate", { autoInvalidate: false }, () => db.delete(grants)],
    ])("stays cached after %s", async (_, options, call) => {
      await count(options);
      await run(sql`insert into ${items} values (1)`);

      await call();

      expect(await count(options)).toBe(0);
    });

    test("is cached for each value of a placeholder when it is prepared", async () => {
      const byId = db
        .select()
        .from(items)
        .where(eq(items.id, sql.placeholder("id")))
        .$withCache()
        .prepare("byId");
      await run(sql`insert into ${items} values (1)`);
      await byId.execute({ id: 1 });

      await run(sql`update ${items} set id = 2`);

      expect([await byId.execute({ id: 1 }), await byId.execute({ id: 2 })]).toEqual([
        [{ id: 1 }],
        [{ id: 2 }],
      ]);
    });

    test.runIf(table === POSTGRES.table)(
      "reaches the database again after a select whose CTE writes",
      async () => {
        const added = db.$with("added").as(db.insert(items).values({ id: 1 }).returning());
        await count();

        for (const _ of [1, 2]) await db.with(added).select().from(added).$withCache();

        expect(await count()).toBe(2);
      },
    );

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
      ["is shared with another client of its database", {}, 0],
      ["is not shared with another database", elsewhere, name === "mysql2" ? 1 : "no such table"],
    ])("%s", async (_, settings, expected) => {
      const other = open(drizzle, { connection: { ...connection, ...settings } });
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

/** A remote database of libSQL, whose statements `answer` runs. `idOf` makes a cached query. */
function scripted(answer, options) {
  const client = {
    protocol: "http",
    execute: async (statement) => ({ rows: [[await answer(statement.sql)]] }),
  };
  const db = open(libsql, { client }, options);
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

test("A query rejects with the database's error, after one attempt", async () => {
  const answer = vi.fn(() => Promise.reject(new Error("locked")));

  await expect(scripted(answer).idOf()).rejects.toMatchObject({ cause: { message: "locked" } });

  expect(answer).toHaveBeenCalledOnce();
});

test('queryCache stores a plain select under its prefix and ttl when the strategy is "all"', async () => {
  const { db } = scripted(() => 1, { prefix: "all:", ttl: "2h", strategy: "all" });

  for (const _ of [1, 2]) await db.select().from(USERS);

  expect((await onlyEntry("all:")).expiresAt).toBeGreaterThan(Date.now() + 3_600_000);
});

describe.runIf(postgres)("On PostgreSQL", () => {
  const notes = pgTable("notes", { id: integer() });
  const settings = { host: postgres.host, database: "tenants", user: "app" };
  function ending(client) {
    onTestFinished(() => client.end());
    return client;
  }
  const pool = (more) => ending(new pg.Pool({ ...settings, ...more }));
  const single = () =>
    Promise.resolve(ending(new pg.Client(settings))).then((one) => one.connect().then(() => one));
  const poolJs = (more) => ending(postgresClient({ ...settings, ...more }));
  const idsOf = async (db, source = notes) =>
    (await db.select({ id: sql`id` }).from(source).$withCache()).map(({ id }) => id);
  let owner;
  beforeAll(async () => {
    const first = new pg.Pool({ host: postgres.host, user: "postgres" });
    await first.query("create database tenants").finally(() => first.end());
    owner = new pg.Pool({ ...settings, user: "postgres" });
    const tenant = (id) => `create schema t${id}; create table t${id}.notes as select ${id} as id;
      create role r${id} login; alter role r${id} set search_path = t${id}; grant r${id} to app;
      grant usage on schema t${id} to public; grant all on t${id}.notes to public;`;
    await owner.query(`create role app login; ${tenant(1)} ${tenant(2)}
      alter default privileges grant all on tables to public;
      create table open as select generate_series(1, 2) as id; create table "Own rows" as table open;
      alter table "Own rows" enable row level security;
      create policy own on "Own rows" using (id = current_setting('app.tenant')::int);
      create view invoked with (security_invoker) as table "Own rows";
      create view filtered as select * from open where id = current_setting('app.tenant')::int;
      create function own() returns setof open language sql as 'table "Own rows"'`);
    return () => owner.end();
  });

  test.each([
    [
      "node-postgres's options",
      (id) => nodePostgres(pool({ options: `-c search_path=t${id}` }), { cache: queryCache(cache) }),
    ],
    [
      "Postgres.js's options",
      (id) => postgresJs(poolJs({ connection: { search_path: `t${id}` } }), { cache: queryCache(cache) }),
    ],
    [
      "Postgres.js's options, with a transform of column names",
      (id) =>
        postgresJs(poolJs({ connection: { search_path: `t${id}` }, transform: postgresClient.pascal }), {
          cache: queryCache(cache),
        }),
    ],
    ["the role", (id) => nodePostgres(pool({ user: `r${id}` }), { cache: queryCache(cache) })],
  ])("each tenant's rows are cached apart when its schema comes from %s", async (_, dbOf) => {
    const both = async () => [await idsOf(trackWrites(dbOf(1))), await idsOf(trackWrites(dbOf(2)))];
    const first = await both();
    onTestFinished(() => owner.query("update t2.notes set id = 2"));

    await owner.query("update t2.notes set id = 0");

    expect([first, await both()]).toEqual([
      [[1], [2]],
      [[1], [2]],
    ]);
  });

  test("each tenant gets its own rows when a subclass of the pool routes its queries", async () => {
    const pools = [1, 2].map((id) => pool({ options: `-c search_path=t${id}` }));
    let tenant;
    class Router extends pg.Pool {
      query(...args) {
        return tenant.query(...args);
      }
    }
    const db = open(nodePostgres, { client: new Router() });
    const seen = [];

    for (tenant of [...pools, ...pools]) seen.push(...(await idsOf(db)));

    expect(seen).toEqual([1, 2, 1, 2]);
  });

  test("the first 50 concurrent queries of a pool ask once for its name", async () => {
    const query = vi.spyOn(Object.getPrototypeOf(pg.Pool.prototype), "query");
    onTestFinished(() => query.mockRestore());
    const db = open(nodePostgres, { client: pool() });

    await Promise.all(Array.from({ length: 50 }, () => idsOf(db, sql`open`)));

    // The name, the rows, and the name again.
    expect(query).toHaveBeenCalledTimes(3);
  });

  test("a miss of a plain table reads neither pg_settings nor the catalog of policies", async () => {
    const client = await single();
    const db = open(nodePostgres, { client });
    await idsOf(db, sql`open`);
    const query = vi.spyOn(client, "query");

    await idsOf(db, sql`open where true`);

    const [text, values] = query.mock.calls.at(-1);
    const { rows } = await client.query(`explain ${text}`, values);
    expect(JSON.stringify(rows)).not.toMatch(/pg_show_all_settings|pg_policy/);
  });

  test("a miss asks the catalog once when a column has the name of a built-in function", async () => {
    const client = await single();
    const db = open(nodePostgres, { client });
    await idsOf(db, sql`open`);
    const query = vi.spyOn(client, "query");

    await idsOf(db, sql`(select id, 1 as age from open) as people`);

    expect(query.mock.calls.filter(([text]) => String(text).includes("pg_class"))).toHaveLength(1);
  });

  test("a query that was cached is not stored again once its table has row security", async () => {
    await owner.query("create table later as table open");
    const db = trackWrites(nodePostgres(pool(), { cache: watched().queries }));
    await idsOf(db, sql`later`);
    await cache.view("drizzle:").clear();

    await owner.query("alter table later enable row level security");

    expect([await idsOf(db, sql`later`), await onlyEntry("drizzle:")]).toEqual([[], undefined]);
  });

  test("a write of one role invalidates the queries of another", async () => {
    const reader = open(nodePostgres, { client: pool({ user: "r1" }) });
    await idsOf(reader);
    onTestFinished(() => owner.query("update t1.notes set id = 1"));

    await open(postgresJs, { client: poolJs() }).execute("update t1.notes set id = 7");

    expect(await idsOf(reader)).toEqual([7]);
  });

  const inFirst = { options: "-c search_path=t1" };
  test.each([
    ["Drizzle on a pool", nodePostgres, () => pool(inFirst), (db) => db.execute("set search_path = t2")],
    [
      "Drizzle's transaction",
      nodePostgres,
      () => pool(inFirst),
      (db) => db.transaction((tx) => tx.execute("select 1; SET search_path = t2")),
    ],
    [
      "set_config",
      nodePostgres,
      () => pool(inFirst),
      (db) => db.execute(sql`select set_config('search_path', ${"t2"}, false)`),
    ],
    [
      "a pool of one connection",
      nodePostgres,
      () => pool({ ...inFirst, max: 1 }),
      (db) => db.$client.query("set search_path = t2"),
    ],
    [
      "Postgres.js",
      postgresJs,
      () => poolJs({ max: 1, connection: { search_path: "t1" } }),
      (db) => db.$client`set search_path = t2`,
    ],
    [
      "a pool's listener",
      nodePostgres,
      () => pool(inFirst).on("acquire", () => {}),
      (db) => db.$client.on("acquire", (one) => void one.query("set search_path = t2")),
    ],
  ])(
    "a query has the new schema's rows, and warns once, after a SET through %s",
    async (_, drizzle, clientOf, set) => {
      const { queries, warnings } = watched();
      const db = trackWrites(drizzle(clientOf(), { cache: queries }));
      expect(await idsOf(db)).toEqual([1]);

      await set(db);

      expect([await idsOf(db), await idsOf(db)]).toEqual([[2], [2]]);
      expect(warnings.filter((text) => text.includes("SET"))).toHaveLength(1);
    },
  );

  test("nothing more is stored after a pool's connection has SET another spelling of its path", async () => {
    const db = trackWrites(nodePostgres(pool(), { cache: watched().queries }));
    await idsOf(db, sql`open`);
    await cache.view("drizzle:").clear();

    await db.$client.query("set search_path = public");

    expect([await idsOf(db, sql`open`), await onlyEntry("drizzle:")]).toEqual([[1, 2], undefined]);
  });

  test("nothing is stored for pools that run SET on connecting", async () => {
    const { queries } = watched();
    const clientOf = (id) => pool({ onConnect: (one) => one.query(`set search_path = t${id}`) });

    for (const id of [1, 2])
      expect(await idsOf(trackWrites(nodePostgres(clientOf(id), { cache: queries })))).toEqual([id]);

    expect(await onlyEntry("drizzle:")).toBeUndefined();
  });

  test.each([
    ["a table with row security", sql`"Own rows"`],
    ["a view of that table", sql`invoked`],
    ["a function that reads that table", sql`OWN()`],
    ["a view that reads a setting", sql`public.filtered`],
    ["a setting", sql`open where '"' <> '' and id = current_setting('app.tenant')::int`],
  ])("each tenant gets its own rows of %s, and other tables stay cached", async (_, source) => {
    const { queries, warnings } = watched();
    const db = trackWrites(nodePostgres(await single(), { cache: queries }));

    for (const id of [1, 2, 1]) {
      await db.$client.query(`set app.tenant = ${id}`);
      expect(await idsOf(db, source)).toEqual([id]);
    }

    expect([warnings, await onlyEntry("drizzle:")]).toEqual([
      [expect.stringContaining("row security")],
      undefined,
    ]);
    await idsOf(db, sql`open`);
    expect(await onlyEntry("drizzle:")).toBeDefined();
  });

  test.each([
    "set local search_path = t2; select set_config('app.tenant', '2', true)",
    "select set_config('app.tenant', cast(2 as text), true)",
    `select set_config('request.jwt.claims', '{"name":"Ada (work)"}', TRUE)`,
  ])("a query is cached after settings that end with their transaction: %s", async (local) => {
    const db = open(nodePostgres, { client: pool(inFirst) });
    await db.transaction((tx) => tx.execute(local));

    await idsOf(db);

    expect(await onlyEntry("drizzle:")).toBeDefined();
  });

  const rollBack = (run) => async (db, body) => {
    await run(db, "begin");
    await body();
    await run(db, "rollback");
  };
  test.each([
    ["transaction()", (db, body) => db.transaction((tx) => body().then(() => tx.rollback())).catch(() => {})],
    ["raw SQL", rollBack((db, text) => db.execute(text))],
    ["the driver", rollBack((db, text) => db.$client.query(text))],
  ])(
    "a query keeps no rows of a transaction that %s rolls back on its connection",
    async (_, inTransaction) => {
      const db = open(nodePostgres, { client: await single() });
      const seen = [];

      await inTransaction(db, async () => {
        await db.execute("delete from open");
        seen.push(await idsOf(db, sql`open`));
      });

      expect([...seen, await idsOf(db, sql`open`)]).toEqual([[], [1, 2]]);
      expect(await onlyEntry("drizzle:")).toBeDefined();
    },
  );
});

describe.runIf(mariaDb)("On MariaDB", () => {
  const notes = mysqlTable("notes", { id: int() });
  const idsOf = async (db, source = notes) =>
    (await db.select({ id: sql`id` }).from(source).$withCache()).map(({ id }) => id);
  async function dbOf(create) {
    const client = await create({ socketPath: mariaDb.socketPath, user: "root", database: "t1" });
    onTestFinished(() => client.end());
    return trackWrites(mysql2(client, { cache: watched().queries }));
  }
  beforeAll(async () => {
    const owner = await mysql.createConnection({
      socketPath: mariaDb.socketPath,
      user: "root",
      multipleStatements: true,
    });
    for (const id of [1, 2])
      await owner.query(`create database t${id}; create table t${id}.notes as select ${id} as id`);
    await owner.query(
      "use t1; create function tenant() returns int return @tenant; create view own as select tenant() as id",
    );
    await owner.end();
  });

  test.each([
    ["Drizzle", mysql.createPool, (db) => db.execute("USE t2")],
    ["the driver", mysql.createConnection, (db) => db.$client.query("use t2")],
    ["changeUser", mysql.createConnection, (db) => db.$client.changeUser({ database: "t2" })],
  ])("a query has the rows of the database that was chosen through %s", async (_, create, use) => {
    const db = await dbOf(create);
    expect([await idsOf(db), await onlyEntry("drizzle:")]).toEqual([[1], expect.anything()]);

    await use(db);

    expect(await idsOf(db)).toEqual([2]);
  });

  test.each([
    ["directly", sql`(select @tenant as id) as one`],
    ["through a function", sql`(select tenant() as id) as one`],
    ["through a view", sql`own`],
  ])("each tenant gets its own rows when a query reads a variable %s", async (_, source) => {
    const db = await dbOf(mysql.createConnection);

    for (const id of [1, 2]) {
      await db.$client.query(`set @tenant = ${id}`);
      expect(await idsOf(db, source)).toEqual([id]);
    }
  });
});

test.each([
  ["a file", (id) => `file:${folder}/tenant-${id}.db`],
  ["a database in memory", () => ":memory:"],
])("Each tenant's rows are cached apart when it has %s of SQLite, under one prefix", async (_, urlOf) => {
  for (const id of [1, 2]) {
    const client = createClient({ url: urlOf(id) });
    await client.execute(`create table users as select ${id} as id`);
    const db = open(libsql, { client }, { prefix: "drizzle:shop:" });

    const miss = await db.select().from(USERS).$withCache();
    await client.execute("delete from users");

    expect([miss, await db.select().from(USERS).$withCache()]).toEqual([[{ id }], [{ id }]]);
  }
});

describe("On a libSQL client with one connection, as in 0.15", () => {
  /** Such a client's `batch` rolls back a transaction that is open. */
  async function openSingle() {
    const { default: Database } = await import("libsql");
    const file = new Database(join(folder, `${crypto.randomUUID()}.db`));
    onTestFinished(() => file.close());
    const execute = async (given) => {
      const statement = file.prepare(given.sql ?? given);
      const names = statement.columns().map(({ name }) => name);
      if (names.length === 0) return statement.run([]);
      const named = (row) => Object.assign(row, Object.fromEntries(names.map((name, at) => [name, row[at]])));
      return { rows: statement.raw(true).all([]).map(named) };
    };
    const batch = async (texts) => {
      if (file.inTransaction) file.exec("rollback");
      return Promise.all(texts.map(execute));
    };
    const db = open(libsql, { client: { protocol: "file", execute, batch } });
    await db.run("create table users (id integer)");
    return db;
  }

  test.each([
    ["is released", "release a", [{ id: 1 }]],
    ["is rolled back", "rollback to a", []],
  ])("a query within a savepoint leaves the right rows when that %s", async (_, ending, expected) => {
    const db = await openSingle();
    await db.run("savepoint a");
    await db.run("insert into users values (1)");
    await db.select().from(USERS).$withCache();

    await db.run(ending);

    expect(await db.select().from(USERS).$withCache()).toEqual(expected);
  });
});

test.each([
  ["an ES module", "mjs", []],
  ["CommonJS", "cjs", []],
  ["TypeScript under tsx", "mts", ["--import", "tsx"]],
  ["a bundle", "js", []],
])("A query is cached when the program is %s", async (_, extension, flags) => {
  const own = mkdtempSync(join(import.meta.dirname, "node_modules/.program-"));
  onTestFinished(() => rmSync(own, { recursive: true }));
  const modules = {
    "drizzle-orm/libsql": "drizzle",
    "drizzle-orm/sqlite-core": "integer, sqliteTable",
    ringhold: "connect",
    "ringhold/drizzle": "queryCache, trackWrites",
  };
  const imports = Object.entries(modules).map(([name, parts]) =>
    extension === "cjs" ? `const { ${parts} } = require("${name}");` : `import { ${parts} } from "${name}";`,
  );
  const file = join(own, `app.${extension}`);
  writeFileSync(
    file,
    `${imports.join("")}
    connect(process.env.RINGHOLD_URL).then(async (cache) => {
      const db = trackWrites(drizzle(":memory:", { cache: queryCache(cache) }));
      await db.run("create table users as select 1 as id");
      const select = () => db.select().from(sqliteTable("users", { id: integer() })).$withCache();
      await select();
      await db.$client.execute("delete from users");
      console.log(JSON.stringify(await select()));
      await cache.close();
    });`,
  );
  const bundle = join(own, "bundle.mjs");
  if (extension === "js")
    await build({ input: file, external: [/^ringhold/, /^@libsql/], output: { file: bundle } });

  const output = execFileSync(process.execPath, [...flags, extension === "js" ? bundle : file], {
    encoding: "utf8",
  });

  expect(output).toBe('[{"id":1}]\n');
});

test.each([
  ["without trackWrites", "trackWrites", USERS, (config) => libsql(":memory:", config)],
  [
    "with an unknown driver",
    "driver",
    USERS,
    (config) => {
      const client = createClient({ url: ":memory:" });
      return trackWrites(sqliteProxy((text, args) => client.execute({ sql: text, args }), config));
    },
  ],
  [
    "with Drizzle 1.0 on SQLite",
    "version",
    sqliteCore1.sqliteTable("users", { id: sqliteCore1.integer() }),
    (config) => trackWrites(libsql1(":memory:", config)),
  ],
  ...(postgres
    ? [
        [
          "with Drizzle 1.0 on PostgreSQL",
          "version",
          pgCore1.pgTable("users", { id: pgCore1.integer() }),
          (config) => trackWrites(nodePostgres1(postgres.url, config)),
        ],
      ]
    : []),
])("Statements run, nothing is stored, and one warning says why %s", async (_, reason, users, dbOf) => {
  const { queries, warnings } = watched();
  const db = dbOf({ cache: queries });
  onTestFinished(() => db.$client?.end?.());
  await rawOf(db)("create table users (id integer)");

  await db.insert(users).values({ id: 1 });
  if (reason !== "driver") await db.transaction((tx) => tx.update(users).set({ id: 1 }));

  for (const _ of [1, 2]) expect(await db.select().from(users).$withCache()).toEqual([{ id: 1 }]);
  expect([warnings, await onlyEntry("drizzle:")]).toEqual([[expect.stringContaining(reason)], undefined]);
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
