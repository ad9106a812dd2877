// What every adapter and recipe promises: any key works, a hit equals what was stored, and a failure of the cache
// is an error or a warning, and needs no restart. An unhandled rejection, which ends a process, fails the run.

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { drizzle } from "drizzle-orm/libsql";
import { integer, sqliteTable } from "drizzle-orm/sqlite-core";
import { connect, startNode } from "ringhold";
import { queryCache, trackWrites } from "ringhold/drizzle";
import { RingholdStore } from "ringhold/express-session";
import { RateLimitStore } from "ringhold/rate-limit";
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { AWKWARD_KEYS } from "../support.mjs";
import { LIMITERS, STORES } from "./contract-subjects.mjs";

const KEYS = [...AWKWARD_KEYS, "", "{}", "{a}1", "{a}2", "}{", "__proto__", "a\0b", "a\r\nb", "*"];
const UNREACHABLE = /^ERR_(UNREACHABLE|TIMEOUT)$/;
const [stores, limiters] = [Object.entries(STORES), Object.entries(LIMITERS)];

const undo = [];
afterAll(async () => {
  for (const step of undo.reverse()) await step();
});
const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
const warnedCodes = () => warn.mock.calls.map(([, { code }]) => code);
beforeEach(() => void warn.mockClear());

const viewOf = (cache) => cache.view(`${crypto.randomUUID()}:`);
const sampleOf = (store, text = "Ada") => store.sample?.(text) ?? text;
const repeat = (length, call) => Array.from({ length }, () => call());

async function open(url, options) {
  const cache = await connect(url, { timeout: 3_000, connectTimeout: 30_000, ...options });
  undo.push(() => cache.close());
  return cache;
}

async function start(options) {
  const node = await startNode({ listen: "127.0.0.1:0", ...options });
  undo.push(() => node.stop());
  return node;
}

async function downCache() {
  const node = await start();
  const cache = await open(node.url, { timeout: 100 });
  await node.stop();
  return cache;
}

/** Returns a client that pins its entries, on a node that has no room for another. */
async function fullCache() {
  const cache = await open((await start({ memory: "16mb" })).url, { pinned: true });
  let key = 0;
  for (let size = 2 ** 18; size >= 1; size /= 8)
    while (await cache.set(`${key++}`, "x".repeat(size)).catch(({ code }) => code !== "ERR_FULL"));
  return cache;
}

/** Returns a client whose user has only the prefix "own:". */
async function restrictedCache() {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-contract-"));
  undo.push(() => rmSync(folder, { recursive: true }));
  const [main, usersFile] = [
    join(import.meta.dirname, "../../../../dist/src/cli/main.js"),
    join(folder, "users"),
  ];
  const args = [
    "user",
    "set",
    "app",
    "--users-file",
    usersFile,
    "--allow",
    "read,write,delete",
    "--prefix",
    "own:",
  ];
  const { secret } = JSON.parse(execFileSync(process.execPath, [main, ...args, "--json"]));
  return open((await start({ secret: crypto.randomUUID(), usersFile })).url, { user: "app", secret });
}

const USERS = sqliteTable("users", { id: integer() });

/** Returns a Drizzle database, and a cached query whose result is how many have reached the database. */
function countedSelect(cache, options) {
  let count = 0;
  const execute = async ({ sql }) => ({ rows: sql.startsWith("select") ? [[++count]] : [] });
  const db = trackWrites(drizzle({ client: { execute }, cache: queryCache(cache, options) }));
  return { db, select: async () => (await db.select().from(USERS).$withCache())[0].id };
}

const shared = await open(process.env.RINGHOLD_URL, { timeout: 10_000 });
const restricted = await restrictedCache();

describe("With keys as visitors make them, and parallel calls", () => {
  test.each(stores)("the store of %s misses, and then returns each key's own value", async (_, create) => {
    const store = await create(viewOf(shared));
    const values = KEYS.map((_, index) => sampleOf(store, `${index} 😀`));
    const getAll = () => Promise.all(KEYS.map((key) => store.get(key)));
    expect((await getAll()).filter(Boolean)).toEqual([]);

    await Promise.all(KEYS.map((key, index) => store.set(key, values[index])));

    expect(await getAll()).toStrictEqual(values);
    expect(warnedCodes()).toEqual([]);
  });

  test.each(limiters)("the limiter of %s counts each call of each key once", async (_, create) => {
    const hit = await create(viewOf(shared), 100);

    const counts = await Promise.all(KEYS.map((key) => Promise.all(repeat(4, () => hit(key)))));

    expect(counts.map((list) => list.sort())).toEqual(KEYS.map(() => [1, 2, 3, 4]));
    expect(warnedCodes()).toEqual([]);
  });
});

describe.each([
  ["down", UNREACHABLE, await downCache()],
  ["full", /^ERR_FULL$/, await fullCache()],
  ["forbidden", /^ERR_FORBIDDEN$/, restricted],
])("While the cache is %s", (state, pattern, cache) => {
  const code = expect.stringMatching(pattern);

  /** Makes 20 calls, which must reject unless the subject goes on, and warn once for each code. */
  async function expectReported({ goesOn }, call) {
    const results = await Promise.allSettled(repeat(20, call));

    expect(results).toMatchObject(
      repeat(20, () => (goesOn ? { status: "fulfilled" } : { reason: { code } })),
    );
    expect(warnedCodes()).toEqual([...new Set(warnedCodes())]);
    expect(warnedCodes()).toContainEqual(code);
  }

  test.each(stores)("the store of %s reports a write", async (_, create) => {
    const store = await create(viewOf(cache));

    await expectReported(store, () => store.set("a", sampleOf(store)));
  });

  test.each(limiters)("the limiter of %s counts, or reports that it cannot", async (_, create) => {
    const hit = await create(viewOf(cache), 100);

    if (state === "full" && hit.neverPins) expect([await hit("a"), warnedCodes()]).toEqual([1, []]);
    else await expectReported(hit, () => hit("a"));
  });

  // A full cache still reads and deletes.
  if (state === "full") return;

  test.each(stores)("the store of %s reports a read", async (_, create) => {
    const store = await create(viewOf(cache));

    await expectReported(store, () => store.get("a"));
  });

  test.each([
    ["Drizzle's invalidation", queryCache(cache), (store) => store.onMutate({ tables: "users" })],
    ["Drizzle's query", countedSelect(cache), ({ select }) => select()],
    ["a rate limiter's decrement", new RateLimitStore({ cache }), (store) => store.decrement("a")],
  ])("%s warns, and does not reject", (_, store, call) =>
    expectReported({ goesOn: true }, () => call(store)),
  );
});

test("A lasting failure is reported again after a minute, with the number of those in between", async () => {
  const closed = await open(process.env.RINGHOLD_URL);
  await closed.close();
  const invalidate = queryCache(closed).onMutate.bind(undefined, { tables: "users" });
  await Promise.all(repeat(5, invalidate));
  const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now() + 60_000);

  await invalidate().finally(() => clock.mockRestore());

  expect(warn.mock.calls.map(([text]) => text.includes("and 4 more"))).toEqual([false, true]);
});

test("Drizzle's invalidation removes a query when the user is limited to a prefix", async () => {
  const { select, db } = countedSelect(await restrictedCache(), { prefix: "own:" });
  expect([await select(), await select()]).toEqual([1, 1]);

  await db.delete(USERS);

  expect(await select()).toBe(2);
});

describe("An application that keeps running", () => {
  let node;
  let cache;
  const opened = new Map();
  const store = (create) => opened.get(create).set("a", sampleOf(opened.get(create)));
  const read = (create) => opened.get(create).get("a");
  const hit = (create) => opened.get(create)("a");
  async function flood() {
    for (const [, create] of limiters) for (let count = 0; count < 10; count++) await hit(create);
  }

  beforeAll(async () => {
    node = await start();
    cache = await open(node.url);
    for (const [, create] of [...stores, ...limiters]) opened.set(create, await create(viewOf(cache), 1));
    for (const [, create] of stores) expect(await store(create).then(() => read(create))).toBeTruthy();
    await flood();
    await node.stop();
  });

  test.each(limiters)(
    "soon learns of an outage from the limiter of %s, even in a flood",
    async (_, create) => {
      await vi.waitFor(async () => {
        await Promise.allSettled([hit(create)]);
        expect(warnedCodes()).toContainEqual(expect.stringMatching(UNREACHABLE));
      }, 20_000);
    },
  );

  test.each(stores)("gets no remembered value from the store of %s in an outage", async (_, create) => {
    expect(await read(create).catch(() => undefined)).toBeFalsy();
  });

  describe("after the cache has restarted empty", () => {
    beforeAll(async () => {
      await start({ listen: new URL(node.url).host });
      await vi.waitFor(() => cache.ping(), 30_000);
    });

    test.each(stores)("misses in the store of %s, and stores again", async (_, create) => {
      expect(await read(create)).toBeFalsy();
      expect(await store(create).then(() => read(create))).toBeTruthy();
    });

    test.each(limiters)("counts from one in the limiter of %s", async (_, create) => {
      expect([await hit(create), await hit(create)]).toEqual([1, 2]);
    });
  });

  describe("after the cache was cleared", () => {
    beforeAll(() => flood().then(() => cache.clear()));

    test.each(limiters)("soon has a flood forgotten by the limiter of %s", async (_, create) => {
      await vi.waitFor(async () => expect(await hit(create)).toBe(1), 20_000);
    });

    test("does not bring back a session that it had read by touching it", async () => {
      const sessions = new RingholdStore({ cache });
      const call = (name, ...args) => promisify(sessions[name]).call(sessions, "a", ...args);
      await call("set", { cookie: {} });
      await call("get");
      await cache.clear();

      await call("touch", { cookie: {} });

      expect(await call("get")).toBeNull();
    });
  });
});
