// Express and Fastify sessions, set up as their manuals describe, on two servers with one client each.

import { once } from "node:events";
import { promisify } from "node:util";
import fastifyCookie from "@fastify/cookie";
import fastifySession from "@fastify/session";
import express from "express";
import session from "express-session";
import { connect } from "ringhold";
import { RingholdStore } from "ringhold/express-session";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { AWKWARD_KEYS, isPrevious } from "./support.mjs";

// @fastify/session 10 is for Fastify 4, while @fastify/rate-limit 10 beside it needs Fastify 5.
const { default: Fastify } = await import(
  isPrevious ? "./previous/node_modules/fastify4/fastify.js" : "fastify"
);

const secret = "a secret of at least thirty-two characters";
const undo = [];
afterAll(async () => {
  for (const step of undo.reverse()) await step();
});

/** Holds a request for `/slow` between the load and the save of its session. */
const held = {
  promise: () => new Promise((resolve) => Object.assign(held, { release: resolve })),
  release: undefined,
};

async function newStore(options) {
  const cache = await connect(process.env.RINGHOLD_URL);
  undo.push(() => cache.close());
  return new RingholdStore({ cache, ...options });
}

async function startExpress(options) {
  const app = express();
  const store = await newStore(options);
  app.use(session({ store, secret, resave: false, saveUninitialized: false, cookie: { maxAge: 60_000 } }));
  app.get("/visit", (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1;
    response.json(request.session.visits);
  });
  app.get("/slow", async (request, response) => {
    await held.promise();
    response.json(++request.session.visits);
  });
  app.get("/look", (request, response) => response.json(request.session.visits ?? 0));
  app.get("/renew", (request, response) =>
    request.session.regenerate((error) => response.json(error ?? null)),
  );
  app.get("/leave", (request, response) => request.session.destroy((error) => response.json(error ?? null)));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  undo.push(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

async function startFastify(options) {
  const app = Fastify();
  await app.register(fastifyCookie);
  await app.register(fastifySession, {
    store: await newStore({ prefix: "fastify:", ...options }),
    ...{ secret, saveUninitialized: false, cookie: { secure: false, maxAge: 60_000 } },
  });
  app.get("/visit", (request) => {
    request.session.visits = (request.session.visits ?? 0) + 1;
    return request.session.visits;
  });
  app.get("/slow", async (request) => {
    await held.promise();
    return ++request.session.visits;
  });
  app.get("/look", (request) => request.session.visits ?? 0);
  app.get("/renew", (request) => request.session.regenerate().then(() => null));
  app.get("/leave", (request) => request.session.destroy().then(() => null));
  await app.listen({ port: 0, host: "127.0.0.1" });
  undo.push(() => app.close());
  return `http://127.0.0.1:${app.server.address().port}`;
}

/** Simulates a browser that remembers one cookie. */
function newBrowser() {
  let cookie = "";
  return async (url) => {
    const response = await fetch(url, { headers: { cookie } });
    expect(response.status).toBe(200);
    const [given] = response.headers.getSetCookie();
    if (given !== undefined) cookie = given.split(";")[0];
    return response.json();
  };
}

describe.each([
  ["Express", startExpress],
  ["Fastify", startFastify],
])("Sessions of %s", (kind, start) => {
  let one;
  let two;
  beforeAll(async () => {
    [one, two] = [await start(), await start()];
  });

  test("are the same at all servers, and end everywhere", async () => {
    const [ada, bob] = [newBrowser(), newBrowser()];

    expect(await ada(`${one}/visit`)).toBe(1);
    expect(await ada(`${two}/visit`)).toBe(2);
    expect(await ada(`${one}/look`)).toBe(2);
    expect(await bob(`${one}/look`)).toBe(0);
    await ada(`${two}/leave`);
    expect(await ada(`${one}/look`)).toBe(0);
  });

  test.each([
    ["stay ended after a logout", "leave", 0],
    ["are saved without a logout", "look", 2],
  ])("%s that a request in flight overlaps", async (_, path, visits) => {
    const login = await fetch(`${one}/visit`);
    await login.text();
    const [cookie] = login.headers.getSetCookie()[0].split(";");
    const send = (url) => fetch(url, { headers: { cookie } }).then((response) => response.text());
    held.release = undefined;
    const slow = send(`${one}/slow`);
    await vi.waitFor(() => expect(held.release).toBeDefined(), 10_000);

    await send(`${two}/${path}`);
    held.release();
    await slow;

    expect(await send(`${two}/look`)).toBe(`${visits}`);
  });

  test.each([true, undefined])("are pinned as the option %s says, also after a touch", async (pinned) => {
    const prefix = `${kind}-${pinned}:`;
    const server = await start({ prefix, pinned });
    const cache = await connect(process.env.RINGHOLD_URL);
    undo.push(() => cache.close());
    const ada = newBrowser();

    await ada(`${server}/visit`);
    await ada(`${server}/look`);

    const { value: key } = await cache.keys({ prefix }).next();
    expect((await cache.getEntry(key, { read: "quorum" })).pinned).toBe(pinned);
  });

  test("are not written again by a request that changes nothing", async () => {
    const prefix = `${kind}-unchanged:`;
    const server = await start({ prefix, touchAfter: "20s" });
    const cache = await connect(process.env.RINGHOLD_URL);
    undo.push(() => cache.close());
    const ada = newBrowser();
    await ada(`${server}/visit`);
    const { value: key } = await cache.keys({ prefix }).next();
    const { version } = await cache.getEntry(key);

    await ada(`${server}/look`);

    // @fastify/session 10 saves with `set`, which always writes.
    expect((await cache.getEntry(key)).version === version).toBe(kind === "Express" || !isPrevious);
  });

  test("survive 60 parallel requests of one browser", async () => {
    const ada = newBrowser();
    await ada(`${one}/visit`);

    await Promise.all(Array.from({ length: 60 }, (_, index) => ada(`${index % 2 ? one : two}/look`)));

    expect(await ada(`${one}/visit`)).toBe(2);
  });

  test("are saved by 60 parallel requests of one browser", async () => {
    const ada = newBrowser();
    await ada(`${one}/visit`);

    await Promise.all(Array.from({ length: 60 }, (_, index) => ada(`${index % 2 ? one : two}/visit`)));

    expect(await ada(`${one}/look`)).toBeGreaterThan(1);
  });

  test("are empty after regenerate", async () => {
    const ada = newBrowser();
    await ada(`${one}/visit`);

    await ada(`${one}/renew`);

    expect(await ada(`${two}/visit`)).toBe(1);
  });
});

describe("RingholdStore", () => {
  const later = (ms) => ({ expires: new Date(Date.now() + ms), originalMaxAge: ms });
  let cache;
  let store;
  let call;
  beforeAll(async () => {
    cache = await connect(process.env.RINGHOLD_URL);
    store = new RingholdStore({ cache, prefix: "own:", ttl: "1h" });
    call = (name, ...args) => promisify(store[name].bind(store))(...args);
  });
  afterAll(() => cache.close());

  const ttlOf = async (id) => (await cache.getEntry(`own:${id}`)).expiresAt - Date.now();

  test("keeps a session as long as its cookie, or as long as it is told", async () => {
    await call("set", "a", { cookie: later(60_000) });
    await call("set", "b", { cookie: { originalMaxAge: null } });
    expect(Math.round((await ttlOf("a")) / 10_000)).toBe(6);
    expect(Math.round((await ttlOf("b")) / 60_000)).toBe(60);

    await call("touch", "a", { cookie: later(120_000) });
    expect(Math.round((await ttlOf("a")) / 10_000)).toBe(12);

    await call("set", "a", { cookie: later(-1) });
    expect(await call("get", "a")).toBeNull();
  });

  const HOUR = 3_600_000;

  test.each([
    ["skips", -5_000, HOUR, undefined],
    ["applies", 2_000, HOUR, undefined],
    ["applies", -40_000, HOUR, "1h"],
    ["skips", -55_000, 24 * HOUR, undefined],
    ["applies", -65_000, 24 * HOUR, undefined],
    ["applies", 2_000, HOUR, 0],
    ["skips", 200_000, HOUR, "5m"],
    ["applies", 100_000, 60_000, "5m"],
  ])(
    "a renewal %s %i ms more for a session of %i ms, with touchAfter: %s",
    async (what, addedMs, ttlMs, touchAfter) => {
      const own = new RingholdStore({ cache, prefix: "renewal:", touchAfter });
      const ask = (name, ...args) => promisify(own[name].bind(own))("id", ...args);

      for (const renewal of [["touch"], ["compareAndSet", "id"]]) {
        await ask("set", { cookie: later(ttlMs) });
        const before = await cache.getEntry("renewal:id");
        await ask("get");

        await ask(...renewal, { cookie: { ...later(ttlMs), expires: new Date(before.expiresAt + addedMs) } });

        expect((await cache.getEntry("renewal:id")).version === before.version).toBe(what === "skips");
      }
    },
  );

  test.each([["touch"], ["compareAndSet", "id"]])(
    "%s never lets a session end before its cookie",
    async (name, ...args) => {
      const own = new RingholdStore({ cache, prefix: "margin:" });
      await own.set("id", { cookie: later(HOUR) });
      const versions = new Set();

      for (const addedMs of [1_000, 10_000, 20_000]) {
        const cookie = { ...later(HOUR), expires: new Date(Date.now() + HOUR + addedMs) };
        await own.get("id");
        await own[name]("id", ...args, { cookie });

        const { expiresAt, value, version } = await cache.getEntry("margin:id");
        const endsAt =
          name === "touch" ? expiresAt : Math.min(expiresAt, Date.parse(JSON.parse(value).cookie.expires));
        expect(endsAt).toBeGreaterThanOrEqual(cookie.expires.getTime());
        versions.add(version);
      }

      expect(versions.size).toBe(1);
    },
  );

  test("each method returns a promise of its result when it has no callback", async () => {
    const own = new RingholdStore({ cache, prefix: "promises:" });

    await own.set("a", { cookie: {}, user: "Ada" });

    expect([await own.get("a"), await own.ids(), await own.length()]).toMatchObject([
      { user: "Ada" },
      ["a"],
      1,
    ]);
    expect([await own.destroy("a"), await own.all()]).toEqual([true, []]);
  });

  test("a failed destroy rejects its promise, and is no unhandled rejection when that is discarded", async () => {
    const closed = await connect(process.env.RINGHOLD_URL);
    await closed.close();
    const [broken, onUnhandled] = [new RingholdStore({ cache: closed }), vi.fn()];
    process.on("unhandledRejection", onUnhandled);
    onTestFinished(() => process.off("unhandledRejection", onUnhandled));

    broken.destroy("a");

    await expect(broken.destroy("a")).rejects.toMatchObject({ code: "ERR_CLOSED" });
    await new Promise(setImmediate);
    expect(onUnhandled).not.toHaveBeenCalled();
  });

  test.each([
    ["disableTouch", 1],
    ["disableTTL", Number.NaN],
  ])("with %s, a touched session is kept for %d minutes", async (option, minutes) => {
    const own = new RingholdStore({ cache, prefix: "own:", [option]: true });
    await own.set(option, { cookie: later(60_000) });

    await own.touch(option, { cookie: later(HOUR) });

    expect(Math.round((await ttlOf(option)) / 60_000)).toBe(minutes);
  });

  test("set stores a new object under the ID of a destroyed session, but not a loaded one", async () => {
    await store.set("again", { cookie: {} });
    const loaded = await store.get("again");
    await store.destroy("again");

    await store.set("again", loaded);
    expect(await store.get("again")).toBeNull();
    await store.set("again", { cookie: {} });
    expect(await store.get("again")).not.toBeNull();
  });

  test.each([3_600, 18_000, 36_000, 86_400, 2_592_000, "soon"])(
    "the constructor refuses the ttl %j",
    (ttl) => {
      expect(() => new RingholdStore({ cache, ttl })).toThrow(/Option ttl/);
    },
  );

  test("the constructor throws ERR_INVALID_OPTION for a touchAfter that is no duration", () => {
    for (const touchAfter of ["soon", -1])
      expect(() => new RingholdStore({ cache, touchAfter })).toThrow(/touchAfter/);
  });

  test.each([
    [undefined, 0],
    [true, 1],
  ])("get with near: %s has %i near cache hits, on a client with a near cache", async (near, hits) => {
    const client = await connect(process.env.RINGHOLD_URL, { near: { staleFor: "1h" } });
    undo.push(() => client.close());
    const own = new RingholdStore({ cache: client, prefix: "own:", near });
    await call("set", "near", { cookie: later(60_000) });

    for (const _ of [1, 2]) await promisify(own.get.bind(own))("near");

    expect(client.stats().near.hits).toBe(hits);
    await call("destroy", "near");
  });

  test("touch does not bring back a destroyed session", async () => {
    await call("set", "gone", { cookie: later(60_000) });
    await call("destroy", "gone");
    await call("touch", "gone", { cookie: later(60_000) });

    expect(await call("get", "gone")).toBeNull();
  });

  const generation = (name, user) => ({
    cookie: later(60_000),
    user,
    __fastifySessionMetadata: { generation: name },
  });

  test.each(["short", AWKWARD_KEYS[1]])(
    "compareAndSet lets one of several regenerations win (%#)",
    async (id) => {
      await call("set", id, { cookie: later(60_000) });

      const results = await Promise.allSettled(
        [0, 1, 2].map((user) => call("compareAndSet", id, id, generation(`new${user}`, user))),
      );

      expect(results.map(({ reason }) => reason?.code).sort()).toEqual(["ENOENT", "ENOENT", undefined]);
      expect(results[(await call("get", id)).user].status).toBe("fulfilled");
    },
  );

  test("compareAndSet succeeds for 200 concurrent saves, and fails with ENOENT after destroy", async () => {
    const save = (user) => call("compareAndSet", "busy", "first", generation("first", user));
    await call("set", "busy", generation("first"));

    await Promise.all(Array.from({ length: 200 }, (_, user) => save(user)));
    expect((await call("get", "busy")).user).toBeTypeOf("number");
    await call("destroy", "busy");

    await expect(save(0)).rejects.toMatchObject({ code: "ENOENT" });
    expect(await call("get", "busy")).toBeNull();
  });

  test("lists, counts and clears its own sessions only", async () => {
    await call("clear");
    await cache.set("other", 1);
    await call("set", "x", { cookie: later(60_000), user: "Ada" });

    expect(await call("ids")).toEqual(["x"]);
    expect(await call("length")).toBe(1);
    expect(await call("all")).toMatchObject([{ id: "x", user: "Ada" }]);
    await call("clear");
    expect(await call("all")).toEqual([]);
    expect(await cache.get("other")).toBe(1);
  });

  test("takes ids that the cluster would refuse as keys", async () => {
    await call("clear");

    for (const [user, id] of AWKWARD_KEYS.entries()) await call("set", id, { cookie: later(60_000), user });

    expect((await call("ids")).sort()).toEqual(AWKWARD_KEYS.toSorted());
    for (const { id, user } of await call("all")) expect(id).toBe(AWKWARD_KEYS[user]);
    for (const [user, id] of AWKWARD_KEYS.entries()) {
      expect(await call("touch", id, { cookie: later(120_000) })).toBe(true);
      expect(await call("get", id)).toMatchObject({ user });
      await call("destroy", id);
    }
    expect(await call("length")).toBe(0);
  });

  test("reports what goes wrong", async () => {
    const closed = await connect(process.env.RINGHOLD_URL);
    await closed.close();
    const broken = new RingholdStore({ cache: closed });

    await expect(promisify(broken.get.bind(broken))("x")).rejects.toMatchObject({ code: "ERR_CLOSED" });
  });
});

test("set and touch keep a session whose cookie has a timestamp as its maxAge", async () => {
  const store = await newStore({ touchAfter: 0 });
  const data = { cookie: new session.Cookie({ maxAge: Date.now() + 86_400_000 }), user: "ada" };

  await store.set("timestamp", data);

  expect(await store.touch("timestamp", data)).toBe(true);
  expect(await store.get("timestamp")).toMatchObject({ user: "ada" });
});
