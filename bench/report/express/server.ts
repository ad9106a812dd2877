// The application of the `express` table. Each request passes express-rate-limit and express-session, and
// makes three cached queries. Every store is set up as its manual shows.

import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { createRequire } from "node:module";
import { serveParent } from "../../../src/benchmarks/child.ts";
import type * as Ringhold from "../../../src/index.ts";

export interface ServerPlan {
  readonly port: number;
  /** The Redis server to use. Without one, the environment tells `createCache` where the cache is. */
  readonly redisAddress?: string | undefined;
  readonly isNear?: boolean;
}

interface Stores {
  readonly sessions: unknown;
  readonly limits: unknown;
  cached(key: string): Promise<readonly object[]>;
}

interface Request extends IncomingMessage {
  readonly params: { readonly id: string };
  readonly session: { user: { id: unknown; token: string } };
}

interface Response {
  json(body: unknown): void;
}

// NODE_PATH has the libraries.
const require = createRequire(import.meta.url);

async function query(key: string): Promise<readonly object[]> {
  return Array.from({ length: 20 }, (_, id) => ({
    id,
    name: `${key} item ${id}`,
    price: id * 1.5,
    inStock: true,
  }));
}

async function openRedis(address: string): Promise<Stores> {
  const client = await require("redis")
    .createClient({ url: `redis://${address}` })
    .connect();
  const sendCommand = (...words: string[]): unknown => client.sendCommand(words);
  return {
    sessions: new (require("connect-redis").RedisStore)({ client }),
    limits: new (require("rate-limit-redis").RedisStore)({ sendCommand }),
    async cached(key) {
      const hit = await client.get(key);
      if (hit !== null) return JSON.parse(hit);
      const value = await query(key);
      await client.set(key, JSON.stringify(value), { EX: 600 });
      return value;
    },
  };
}

async function openRinghold(plan: ServerPlan): Promise<Stores> {
  const { createCache } = require("ringhold") as typeof Ringhold;
  const cache = await createCache();
  const queries = plan.isNear ? cache.view("query:", { near: true }) : cache;
  return {
    sessions: new (require("ringhold/express-session").RingholdStore)({ cache, pinned: true }),
    limits: new (require("ringhold/rate-limit").RateLimitStore)({ cache }),
    cached: (key) => queries.getOrSet(key, () => query(key), "10m"),
  };
}

async function listen(plan: ServerPlan): Promise<void> {
  const { sessions, limits, cached } = await (plan.redisAddress
    ? openRedis(plan.redisAddress)
    : openRinghold(plan));
  const userOf = (request: Request): unknown => request.headers["x-user"];
  const cookie = { maxAge: 86_400_000 };
  const server = require("express")()
    .use(
      require("express-rate-limit").rateLimit({
        windowMs: 60_000,
        limit: 1e6,
        store: limits,
        keyGenerator: userOf,
      }),
    )
    .use(
      require("express-session")({
        store: sessions,
        secret: "bench",
        resave: false,
        saveUninitialized: false,
        cookie,
      }),
    )
    .get("/login", (request: Request, response: Response) => {
      request.session.user = { id: userOf(request), token: "x".repeat(800) };
      response.json([]);
    })
    .get("/:id", async ({ session, params: { id } }: Request, response: Response) => {
      const menu = await cached("menu");
      const list = await cached(`list:${Number(id) % 20}`);
      response.json([session.user.id, menu.length, list.length, await cached(`product:${id}`)]);
    })
    .listen(plan.port, "127.0.0.1");
  await once(server, "listening");
}

serveParent({ listen });
