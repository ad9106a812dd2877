// Compiles the files that docs/recipes.md shows, and uses each with its real library.
// @module-tag soak

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { serve } from "@hono/node-server";
import { ThrottlerStorageService } from "@nestjs/throttler";
import { betterAuth } from "better-auth";
import { getMigrations } from "better-auth/db/migration";
import { admin } from "better-auth/plugins";
import { drizzle } from "drizzle-orm/libsql";
import { integer, sqliteTable } from "drizzle-orm/sqlite-core";
import { connect } from "ringhold";
import { secondaryStorage } from "ringhold/better-auth";
import { trackWrites } from "ringhold/drizzle";
import { RingholdThrottlerStorage } from "ringhold/nestjs";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { cluster, downUrl, fillPinnedQuota, smallCache } from "../support.mjs";
import { hasPostgres, startPostgres } from "./databases.mjs";
import { devDependencies, oldest } from "./package.json";

const root = join(import.meta.dirname, "../../../..");
const folder = join(import.meta.dirname, ".manual");
const manual = readFileSync(join(root, "docs/recipes.md"), "utf8");
// A long timeout: all processes share a few cores, so a node may wait a second for CPU time.
const cache = await connect(process.env.RINGHOLD_URL, { timeout: 10_000 });

beforeAll(async () => {
  mkdirSync(folder, { recursive: true });
  for (const [, text, name] of manual.matchAll(/^```ts\n(\/\/ (\S+).*?)^```$/gms))
    writeFileSync(
      join(folder, name),
      text.replace("createCache()", "createCache({ timeout: Number(process.env.TIMEOUT ?? 10_000) })"),
    );
  writeFileSync(
    join(folder, "types.ts"),
    `import type { Cache } from "drizzle-orm/cache/core";
    import { drizzle } from "drizzle-orm/node-postgres";
    import { trackWrites } from "ringhold/drizzle";
    import { queryCache } from "./query-cache.js";
    trackWrites(drizzle("", { cache: queryCache satisfies Cache })).select();`,
  );
  const compilerOptions = {
    module: "nodenext",
    types: ["node"],
    strict: true,
    skipLibCheck: true,
    experimentalDecorators: true,
  };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  const compiled = promisify(execFile)(join(root, "node_modules/.bin/tsc"), ["-p", folder]);
  expect((await compiled.catch((error) => error)).stdout).toBe("");
});
afterAll(async () => {
  rmSync(folder, { recursive: true });
  await cache.close();
});

const load = (name) => import(join(folder, name));

async function startNest(env) {
  const child = spawn(process.execPath, [join(import.meta.dirname, "nest-app.mjs")], {
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "inherit"],
  });
  onTestFinished(() => child.kill("SIGKILL"));
  return { child, url: String(await once(child.stdout, "data")).trim() };
}

test("The NestJS install line names the packages and major versions under test", () => {
  for (const word of /^npm install (.*)/m.exec(manual)[1].split(" ")) {
    const [name, major = ""] = word.split(/\b@/);
    expect(devDependencies[name]).toMatch(new RegExp(`^${major}`));
  }
});

test("Two NestJS servers share a cached value and a limit through a node kill, and exit when closed", async () => {
  const servers = await Promise.all([startNest(), startNest()]);
  const stamp = await (await fetch(servers[0].url)).text();
  const { value: counter } = await cache.keys({ prefix: "throttler:" }).next();
  const [owner] = cache.locate(counter).replicas;

  const answers = [];
  for (let count = 2; count <= 110; count++) {
    if (count === 50) await cluster("kill", owner);
    const response = await fetch(servers[count % 2].url);
    answers.push(response.ok ? await response.text() : response.status);
  }
  const health = await fetch(`${servers[0].url}/health`);
  await cluster("restart", owner);

  expect(answers).toEqual([...Array(99).fill(stamp), ...Array(10).fill(429)]);
  expect(await health.json()).toBeGreaterThan(0);
  servers[0].child.kill();
  expect(await once(servers[0].child, "exit")).toEqual([0, null]);
});

test("A NestJS server starts and serves while the cache is down, and its health check fails", async () => {
  const { url } = await startNest({ RINGHOLD_URL: await downUrl(), TIMEOUT: "100" });

  expect([(await fetch(url)).status, (await fetch(`${url}/health`)).status]).toEqual([200, 503]);
});

test.each([0, 60_000, 6_000_000])(
  "RingholdThrottlerStorage blocks as NestJS's own storage with a blockDuration of %i",
  async (block) => {
    const storages = [new RingholdThrottlerStorage(cache), new ThrottlerStorageService()];

    for (let call = 0; call < 8; call++) {
      const [own, control] = await Promise.all(
        storages.map((one) => one.increment(`${block}`, 600_000, 2, block, "default")),
      );

      expect(own.isBlocked).toBe(control.isBlocked);
      if (own.isBlocked) expect(Math.abs(own.timeToBlockExpire - control.timeToBlockExpire)).toBeLessThan(20);
      else expect(own.totalHits).toBe(control.totalHits);
    }
  },
);

test.each([
  ["parallel requests start a long block", 6_000_000, [Array(12).fill(3), [3]]],
  ["parallel requests start a short block", 100_000, [Array(12).fill(3), [3]]],
  ["the limit falls below the count", 6_000_000, [Array(8).fill(10), [2], [2]]],
  ["the limit rises during a block", 6_000_000, [[2, 2, 2], [10], [Number.MAX_SAFE_INTEGER]]],
])("RingholdThrottlerStorage answers as NestJS's own storage when %s", async (key, block, rounds) => {
  const waitsOf = async (storage, limits) => {
    const records = await Promise.all(
      limits.map((limit) => storage.increment(key, 600_000, limit, block, "default")),
    );
    return records.map((one) => one.isBlocked && Math.round(one.timeToBlockExpire / 100)).sort();
  };
  const [own, control] = [new RingholdThrottlerStorage(cache), new ThrottlerStorageService()];

  for (const limits of rounds) expect(await waitsOf(own, limits)).toEqual(await waitsOf(control, limits));
});

test("RingholdThrottlerStorage counts anew when a block has ended", async () => {
  const storage = new RingholdThrottlerStorage(cache);
  const hit = () => storage.increment("brief", 600_000, 1, 50, "default");

  expect([await hit(), await hit()]).toMatchObject([{ isBlocked: false }, { isBlocked: true }]);

  await vi.waitFor(async () => expect(await hit()).toMatchObject({ totalHits: 1 }), 10_000);
});

test("Hono refuses the requests over its limit, whatever their headers", async () => {
  const { app } = await load("hono.js");
  app.get("/", (context) => context.text("hello"));
  const server = serve({ fetch: app.fetch, hostname: "127.0.0.1", port: 0, overrideGlobalObjects: false });
  onTestFinished(() => server.close());
  await once(server, "listening");
  const url = `http://127.0.0.1:${server.address().port}`;

  const responses = await Promise.all(
    Array.from({ length: 102 }, (_, index) => fetch(url, { headers: { "x-api-key": `${index}` } })),
  );

  expect(responses.filter(({ ok }) => !ok).map(({ status }) => status)).toEqual([429, 429]);
  expect(await cache.get("rl:hono:127.0.0.1")).toBe(102);
});

test.runIf(hasPostgres)(
  "Two Better Auth servers share users and sessions until a sign-out or an emptied cache",
  async () => {
    const postgres = await startPostgres();
    onTestFinished(postgres.stop);
    vi.stubEnv("DATABASE_URL", postgres.url);
    onTestFinished(() => vi.unstubAllEnvs());
    const { api, options } = (await load("auth.js")).auth;
    await (await getMigrations(options)).runMigrations();
    const other = (await load("auth.js?other")).auth;
    onTestFinished(() => Promise.all([options.database.end(), other.options.database.end()]));
    const body = { name: "Ada", email: "ada@example.com", password: "a long password" };
    const signIn = async (how) => {
      const { headers } = await how({ body, returnHeaders: true });
      const request = { headers: new Headers({ cookie: headers.getSetCookie()[0].split(";")[0] }) };
      expect(await api.getSession(request)).toMatchObject({ user: { name: "Ada" } });
      return request;
    };
    const [first, second] = [await signIn(api.signUpEmail), await signIn(other.api.signInEmail)];

    await api.signOut(first);
    expect(await api.getSession(first)).toBeNull();
    await cache.view("auth:").clear();
    expect(await api.getSession(second)).toBeNull();
    const { increment, getAndDelete } = options.secondaryStorage;
    expect([await increment("n", 60), await getAndDelete("n"), await getAndDelete("n")]).toEqual([
      1,
      1,
      null,
    ]);
  },
);

/** Returns a function that sends a request to Better Auth, with a limit of 3 for each path, and gives its status. */
function authOn(client) {
  const { handler } = betterAuth({
    baseURL: "http://localhost",
    secondaryStorage: secondaryStorage(client),
    emailAndPassword: { enabled: true, sendResetPassword: async () => {} },
    rateLimit: { enabled: true, window: 600, max: 3 },
  });
  return async (path, body) => {
    const post = body && {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    };
    return (await handler(new Request(`http://localhost/api/auth/${path}`, post))).status;
  };
}

test("Better Auth answers a long path with 404, and a long reset token with 400", async () => {
  const [send, long] = [authOn(cache), "a".repeat(1100)];

  expect(await send(long)).toBe(404);
  expect(await send("reset-password", { token: long, newPassword: "a long password" })).toBe(400);
});

test("Better Auth pins sessions, and has what an anonymous visitor creates evicted last", async () => {
  const view = cache.view("pins:");
  const send = authOn(view);
  await send("sign-up/email", { name: "Ada", email: "ada@example.com", password: "a long password" });
  await send("request-password-reset", { email: "ada@example.com" });

  const kinds = new Set();
  for await (const key of view.keys()) {
    const { pinned, evictLast } = await view.getEntry(key);
    kinds.add(
      `${/verification|sign-up|reset/.exec(key) ?? "session"} ${pinned ? "pinned" : evictLast && "last"}`,
    );
  }

  expect(kinds).toEqual(new Set(["session pinned", "verification last", "sign-up last", "reset last"]));
});

const BAN_REASON = "A reason that makes each session longer. ".repeat(10);

test.each([
  ["signOut", (api, { other }) => api.signOut(other)],
  ["revokeSessions", (api, { own }) => api.revokeSessions(own)],
  ["revokeOtherSessions", (api, { own }) => api.revokeOtherSessions(own)],
  ["banUser", (api, { boss, userId }) => api.banUser({ ...boss, body: { userId, banReason: BAN_REASON } })],
])("Better Auth's %s ends a session when the pinned quota is used up", async (_, end) => {
  const small = await smallCache();
  const { api } = betterAuth({
    baseURL: "http://localhost",
    secondaryStorage: secondaryStorage(small),
    emailAndPassword: { enabled: true, password: { hash: async () => "hash", verify: async () => true } },
    plugins: [admin({ defaultRole: "admin" })],
  });
  const signIn = async (how, name) => {
    const body = { name, email: `${name}@example.com`, password: "a long password" };
    const { headers } = await how({ body, returnHeaders: true });
    return { headers: new Headers({ cookie: headers.getSetCookie()[0].split(";")[0] }) };
  };
  const [boss, own] = [await signIn(api.signUpEmail, "boss"), await signIn(api.signUpEmail, "ada")];
  const other = await signIn(api.signInEmail, "ada");
  const { user } = await api.getSession(other);
  await fillPinnedQuota(small);
  await expect(signIn(api.signUpEmail, "new")).rejects.toThrow();

  await end(api, { boss, own, other, userId: user.id });

  expect(await api.getSession(other)).toBeNull();
});

test("Better Auth does not bring back a session that is signed out while a request updates it", async () => {
  const [own, other] = [secondaryStorage(cache), secondaryStorage(cache)];
  const storage = { ...own };
  const auth = betterAuth({
    baseURL: "http://localhost",
    secondaryStorage: storage,
    emailAndPassword: { enabled: true },
  });
  const body = { name: "Eve", email: "eve@example.com", password: "a long password" };
  const { token } = await auth.api.signUpEmail({ body });
  storage.get = (key) => own.get(key).finally(() => key === token && other.delete(key));

  await (await auth.$context).internalAdapter.updateSession(token, { userAgent: "another" });

  expect(await other.get(token)).toBeNull();
});

test("secondaryStorage names the oldest Better Auth, and pins nothing, when an older one stores a count", async () => {
  const warned = once(process, "warning");

  await secondaryStorage(cache).set("192.0.2.1|/ok", '{"key":"192.0.2.1|/ok","count":1,"lastRequest":1}', 10);

  expect((await warned)[0].message).toContain(`Better Auth to ${oldest["better-auth"]} or later`);
  expect((await cache.getEntry("auth:192.0.2.1|/ok")).pinned).toBeUndefined();
});

test.each([
  ["window", 5],
  ["block", 0],
])("RingholdThrottlerStorage takes the duration of a %s as text", async (key, limit) => {
  const storage = new RingholdThrottlerStorage(cache);

  const { timeToExpire } = await storage.increment(key, "600000", `${limit}`, "600000", "text");

  expect(Math.round(timeToExpire / 60)).toBe(10);
});

test("Better Auth refuses requests, and accepts no DPoP proof, while the cache is down", async () => {
  const down = await connect(await downUrl(), { lazy: true, timeout: 100 });
  onTestFinished(() => down.close());
  const send = authOn(down);

  expect(await send("ok")).toBe(429);
  await expect(secondaryStorage(down).increment("dpop-proof:a", 60)).rejects.toThrow();
});

test("Drizzle repeats a query only after a write, or an invalidation of its tag", async () => {
  const db = trackWrites(drizzle(":memory:", { cache: (await load("query-cache.js")).queryCache }));
  await db.run("create table users (id integer)");
  const users = sqliteTable("users", { id: integer() });
  const count = async (options) => (await db.select().from(users).$withCache(options)).length;
  const counts = async () => [await count(), await count({ tag: "all" })];
  await counts();

  await db.$client.execute("insert into users values (1)");
  expect(await counts()).toEqual([0, 0]);
  await db.$cache.invalidate({ tags: "all" });
  expect(await counts()).toEqual([0, 1]);
  await db.insert(users).values({ id: 2 });
  expect(await counts()).toEqual([2, 2]);
});

test("once runs a request once for concurrent and later callers, and again after it has failed", async () => {
  const { once: runOnce } = await load("idempotency.js");
  const key = `payment ${Math.random()}`;
  const pay = vi.fn(async () => "paid");

  await expect(runOnce(key, () => Promise.reject(new Error("declined")))).rejects.toThrow("declined");
  const replies = await Promise.all([1, 2, 3].map(() => runOnce(key, pay)));

  expect([...replies, await runOnce(key, pay)]).toEqual(["paid", "paid", "paid", "paid"]);
  expect(pay).toHaveBeenCalledTimes(1);
});

test("two shapes of a user do not see each other, and an invalidation reaches both", async () => {
  const { getUser, forgetUser } = await load("users.js");
  const old = cache.view("user:v1:", { tags: ["user:7"] });
  await old.set("7", "Ada");

  expect(await getUser("7", () => ({ name: "Ada" }))).toEqual({ name: "Ada" });
  await forgetUser("7");

  expect([await old.get("7"), await getUser("7", () => "reloaded")]).toEqual([undefined, "reloaded"]);
});
