// A save writes only what its request changed. Express and Fastify, on servers with one client each.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import fastifyCookie from "@fastify/cookie";
import fastifySession from "@fastify/session";
import express from "express";
import expressSession from "express-session";
import { connect } from "ringhold";
import { RingholdStore } from "ringhold/express-session";
import { startCluster } from "ringhold/testing";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { isPrevious, libraries } from "./support.mjs";

const { default: Fastify } = await import(
  isPrevious ? "./previous/node_modules/fastify4/fastify.js" : "fastify"
);

const HOUR = 3_600_000;
const secret = "a secret of at least thirty-two characters";
const cache = await connect(process.env.RINGHOLD_URL);
const undo = [() => cache.close()];
afterAll(async () => {
  for (const step of undo.reverse()) await step();
});

/** What each request does, by the number in its path. */
const handlers = [];

async function handle(request) {
  await handlers[request.params.number](request.session, request);
  const { cookie: _, __fastifySessionMetadata: __, ...fields } = request.session ?? {};
  return fields;
}

async function startExpress(store) {
  const options = { store, secret, resave: false, saveUninitialized: false, cookie: { maxAge: HOUR } };
  const server = express()
    .use(expressSession(options))
    .get("/:number", (request, response, next) => handle(request).then((body) => response.json(body), next))
    .listen(0, "127.0.0.1");
  await once(server, "listening");
  undo.push(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

async function startFastify(store) {
  const app = Fastify().register(fastifyCookie);
  await app.register(fastifySession, { store, secret, cookie: { secure: false, maxAge: HOUR } });
  undo.push(() => app.close());
  return app.get("/:number", handle).listen({ port: 0, host: "127.0.0.1" });
}

const call = (session, method) => promisify(session[method]).call(session);
// The callback form of `reload` is broken in @fastify/session 10.
const reload = (session) => ("sessionId" in session ? session.reload() : call(session, "reload"));

describe.each([
  ["Express", startExpress],
  ["Fastify", startFastify],
])("%s", (kind, start) => {
  const sessions = cache.view(`${kind}:`);
  const servers = [];
  beforeAll(async () => {
    for (const _ of [1, 2, 3]) {
      const client = await connect(process.env.RINGHOLD_URL);
      undo.push(() => client.close());
      servers.push(await start(new RingholdStore({ cache: client, prefix: `${kind}:`, touchAfter: 0 })));
    }
  });

  /** Starts the only session, and returns a function that runs a request of it on a server. */
  async function logIn(fields) {
    await sessions.clear();
    let cookie = "";
    const send = async (handler = () => {}, server = 1) => {
      const response = await fetch(`${servers[server]}/${handlers.push(handler) - 1}`, {
        headers: { cookie },
      });
      expect(response.status).toBe(200);
      cookie ||= response.headers.getSetCookie()[0].split(";")[0];
      return response.json();
    };
    await send((session) => Object.assign(session, structuredClone(fields)));
    return send;
  }

  /** Runs `other` to its end on one server, between the load and the handler of `slow` on another. */
  const overlap = (send, slow, other) =>
    send(async (...args) => {
      await send(other);
      await slow(...args);
    }, 0);

  const storedEntry = async () => sessions.getEntry((await sessions.keys().next()).value);
  const ADA = { user: { name: "ada", role: "admin" }, token: "first", cart: ["book"] };

  describe.each([
    ["changes nothing", () => {}, {}],
    ["adds a field", (session) => (session.page = 1), { page: 1 }],
    ["deletes a field", (session) => delete session.cart, { cart: undefined }],
    ["adds to an array", (session) => session.cart.push("pen"), { cart: ["book", "pen"] }],
    ["calls touch", (session) => session.touch(), {}],
    [
      "saves twice",
      async (session) => {
        session.page = 1;
        await call(session, "save");
        session.page = 2;
      },
      { page: 2 },
    ],
    [
      "takes back a change whose save it did not await",
      (session) => {
        session.cart = [];
        session.save(() => {});
        session.cart = ["book"];
        return call(session, "save");
      },
      {},
    ],
  ])("a request in flight that %s", (what, slow, changes) => {
    test.each([
      ["user = null", (session) => (session.user = null), { user: null }],
      ["a deleted user", (session) => delete session.user, { user: undefined }],
      ["a new role", (session) => (session.user.role = "guest"), { user: { name: "ada", role: "guest" } }],
    ])("keeps %s", async (_, other, othersChanges) => {
      const send = await logIn(ADA);

      await overlap(send, slow, other);

      expect(await send()).toEqual({ ...ADA, ...changes, ...othersChanges });
    });

    // @fastify/session 11 reports the refusal of an explicit save to the handler.
    test.skipIf(what.includes("save"))("does not bring back a destroyed session", async () => {
      const send = await logIn(ADA);

      await overlap(send, slow, (session) => call(session, "destroy"));

      expect(await sessions.size()).toBe(0);
    });
  });

  test("a request in flight that changes the user and the token does not undo their removal", async () => {
    const send = await logIn(ADA);
    const slow = (session) => Object.assign(session, { user: { ...session.user, seen: 1 }, token: "second" });

    await overlap(send, slow, (session) => Object.assign(session, { user: null, token: undefined }));

    expect(await send()).toEqual({ user: null, cart: ["book"] });
  });

  test("two requests that each assign another user leave one of them whole", async () => {
    const send = await logIn({ user: { name: "ada", role: "guest" } });
    const become = (name, role) => (session) => (session.user = { name, role });

    await overlap(send, become("eve", "guest"), become("root", "admin"));

    expect(await send()).toEqual({ user: { name: "eve", role: "guest" } });
  });

  test.each([
    ["changes the same field in place", (session) => (session.user.seen = 2), 1],
    ["assigns a copy with another field", (session) => (session.user = { ...session.user, seen: 2 }), 0],
  ])("a request in flight that %s keeps a new role", async (_, slow, seen) => {
    const send = await logIn({ user: { role: "admin", seen: 0 } });

    await overlap(send, slow, (session) => Object.assign(session.user, { role: "guest", seen }));

    expect(await send()).toEqual({ user: { role: "guest", seen: 2 } });
  });

  test("a save after reload writes what changed since the reload", async () => {
    const send = await logIn(ADA);
    const slow = async (session, request) => {
      await reload(session);
      await send((other) => (other.user = null));
      Object.assign(request.session, { token: "first", page: 1 });
    };

    await overlap(send, slow, (session) => (session.token = "second"));

    expect(await send()).toEqual({ ...ADA, user: null, page: 1 });
  });

  test("a second save of a new session keeps what another request has stored", async () => {
    await sessions.clear();
    const store = new RingholdStore({ cache, prefix: `${kind}:` });
    const login = async (session) => {
      await call(Object.assign(session, { user: "ada" }), "save");
      const [other] = await store.all();
      await store.set(other.id, Object.assign(other, { user: null }));
      session.page = 1;
    };

    await (await fetch(`${servers[0]}/${handlers.push(login) - 1}`)).text();

    expect(await store.all()).toMatchObject([{ user: null, page: 1 }]);
  });

  test("regenerate keeps no field that another request added meanwhile", async () => {
    const send = await logIn(ADA);
    const slow = async (session, request) => {
      await call(session, "regenerate");
      request.session.isNew = true;
    };

    await overlap(send, slow, (session) => (session.page = 1));

    const all = await new RingholdStore({ cache, prefix: `${kind}:` }).all();
    expect(all.filter(({ isNew }) => isNew).map(({ user, page }) => user ?? page)).toEqual([undefined]);
  });

  test.each([
    ["changes nothing", () => {}],
    ["adds a field", (session) => (session.page = 1)],
  ])("a request in flight that %s keeps a longer maxAge", async (_, slow) => {
    const send = await logIn(ADA);

    await overlap(send, slow, (session) => {
      session.remember = true;
      session.cookie.maxAge = 100 * HOUR;
    });

    expect(Math.round(((await storedEntry()).expiresAt - Date.now()) / HOUR)).toBe(100);
  });

  test.runIf(kind === "Express")("a save keeps the session when its cookie has expires: false", async () => {
    const send = await logIn(ADA);

    await send((session) => {
      session.remember = false;
      session.cookie.expires = false;
    });

    expect(await send()).toEqual({ ...ADA, remember: false });
  });

  test("150 parallel requests on three servers each store their field", async () => {
    const send = await logIn({ seen: {} });
    const numbers = Array.from({ length: 150 }, (_, number) => number);

    await Promise.all(numbers.map((number) => send((session) => (session.seen[number] = 1), number % 3)));

    expect(Object.keys((await send()).seen).map(Number)).toEqual(numbers);
  });

  test("the stored JSON has no field of the store", async () => {
    const send = await logIn(ADA);

    await send((session) => (session.page = 1));

    expect((await storedEntry()).value).not.toContain("ringhold");
  });
});

test("set keeps another store's change of a session that get has returned", async () => {
  const [one, two] = [1, 2].map(() => new RingholdStore({ cache }));
  await one.set("id", { cookie: {}, user: "ada" });
  const [slow, other] = [await one.get("id"), await two.get("id")];

  await two.set("id", Object.assign(other, { user: null }));
  one.set("id", Object.assign(slow, { page: 1 }));

  expect(await one.get("id")).toStrictEqual({ cookie: {}, user: null, page: 1 });
});

test("set does not bring back a session that a concurrent save has ended with an expired cookie", async () => {
  const store = new RingholdStore({ cache });
  await store.set("ended", { cookie: { expires: new Date(Date.now() + HOUR) } });
  const sessions = await Promise.all([1, 2, 3].map(() => store.get("ended")));
  for (const [index, ms] of [HOUR, -HOUR, 2 * HOUR].entries())
    sessions[index].cookie.expires = new Date(Date.now() + ms);

  await Promise.all(sessions.map((session) => store.set("ended", session)));

  expect(await store.get("ended")).toBeNull();
});

test("set stores a session when the destroy before it still waits for earlier saves", async () => {
  const store = new RingholdStore({ cache });
  const save = (step) => store.set("again", { cookie: {}, step });

  await Promise.all([save(1), save(2), store.destroy("again"), save(3)]);

  expect(await store.get("again")).toEqual({ cookie: {}, step: 3 });
});

test("get, touch, destroy and set fail by their own deadline when earlier saves wait in an outage", async () => {
  const stalled = await startCluster({ nodes: 1 });
  onTestFinished(() => stalled.stop());
  const store = new RingholdStore({ cache: await stalled.connect({ timeout: 1_000 }) });
  await stalled.pause(stalled.names[0]);
  const save = () => store.set("late", { cookie: {} });
  const startedAt = performance.now();

  const calls = [save(), save(), store.get("late"), store.touch("late", {}), store.destroy("late"), save()];
  const outcomes = await Promise.allSettled(calls);

  expect(performance.now() - startedAt).toBeLessThan(1_500);
  expect(outcomes.map(({ status }) => status)).toEqual(calls.map(() => "rejected"));
  expect(outcomes[4].reason).toMatchObject({ code: "ERR_TIMEOUT", applied: "maybe" });
});

test("get waits for earlier saves that succeed when the event loop is blocked beyond the timeout", async () => {
  const store = new RingholdStore({ cache });
  const saves = [1, 2].map((step) => store.set("blocked", { cookie: {}, step }));
  const loaded = store.get("blocked");

  await new Promise(setImmediate);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_200);

  const [session] = await Promise.all([loaded, ...saves]);
  expect(session).toEqual({ cookie: {}, step: 2 });
});

test("set copies a loaded session to another ID, and to another store", async () => {
  const [source, target] = ["source:", "target:"].map((prefix) => new RingholdStore({ cache, prefix }));
  await source.set("id", { cookie: {}, user: "ada" });
  const session = await source.get("id");

  await target.set("id", session);
  await source.set("copy", session);

  expect([await target.get("id"), await source.get("copy")]).toEqual([session, session]);
});

test("get ignores a marker that a structured clone has put into the stored JSON", async () => {
  const store = new RingholdStore({ cache });
  await store.set("cloned", { cookie: {}, __ringholdOrigin: {} });
  const session = await store.get("cloned");
  await store.destroy("cloned");

  await store.set("cloned", session);

  expect(await store.get("cloned")).toBeNull();
});

test("A subclass compiles with the signatures of express-session, and callers get typed promises", async () => {
  const folder = mkdtempSync(join(libraries, ".subclass-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(
    join(folder, "store.ts"),
    `import type { SessionData, Store } from "express-session";
    import { RingholdStore } from "ringhold/express-session";
    type Done<T = never> = (error?: any, result?: T) => void;
    export class Audited extends RingholdStore {
      override get(id: string, done: Done<SessionData | null>): void { super.get(id, done); }
      override set(id: string, data: SessionData, done?: (error?: any) => void): void { super.set(id, data, done); }
      override touch(id: string, data: SessionData, done?: () => void): void { super.touch(id, data, done); }
      override destroy(id: string, done?: (error?: any) => void): void { super.destroy(id, done); }
      override clear(done?: (error?: any) => void): void { super.clear(done); }
      override length(done: Done<number>): void { super.length(done); }
      override all(done: Done<SessionData[] | Record<string, SessionData> | null>): void { super.all(done); }
    }
    export class Promised extends RingholdStore {
      override async destroy(id: string, done?: () => void) { return super.destroy(id).finally(done); }
    }
    export const stores: (new (...args: never[]) => Store)[] = [RingholdStore, Audited, Promised];
    export const count = (store: RingholdStore): Promise<number> => store.length().then((length) => length + 1);
    // @ts-expect-error The session may be null.
    export const load = (store: RingholdStore): Promise<SessionData> => store.get("id");`,
  );
  const tsc = join(import.meta.dirname, "../../../node_modules/.bin/tsc");
  const options = "--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --types node store.ts";

  const { stdout } = await promisify(execFile)(tsc, options.split(" "), { cwd: folder }).catch(
    (error) => error,
  );

  expect(stdout).toBe("");
});
