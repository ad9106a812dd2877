// Libraries log the errors of their stores, so those must not show a key that may be a credential.

import { inspect, promisify } from "node:util";
import Fastify from "fastify";
import { CacheError, connect, startNode } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { secondaryStorage } from "ringhold/better-auth";
import { RingholdStore } from "ringhold/express-session";
import { KeyvRinghold } from "ringhold/keyv";
import { RingholdThrottlerStorage } from "ringhold/nestjs";
import { RateLimitStore } from "ringhold/rate-limit";
import unstorageDriver from "ringhold/unstorage";
import { afterAll, expect, test } from "vitest";

const KEY = "s3cret";
const node = await startNode({ listen: "127.0.0.1:0" });
const cache = await connect(node.url);
await node.stop();
afterAll(() => cache.close());

const [sessions, auth, limits] = [
  new RingholdStore({ cache }),
  secondaryStorage(cache),
  new RateLimitStore({ cache }),
];
limits.init({ windowMs: 1000 });
const session = (method, ...args) => promisify(sessions[method]).call(sessions, KEY, ...args);

function logOf(error) {
  let log = inspect(error, { depth: null });
  Fastify({ logger: { stream: { write: (line) => (log += line) } } }).log.error(error);
  return log;
}

test.each([
  ["a session's get", () => session("get")],
  ["a session's set", () => session("set", { cookie: {} })],
  ["a session's touch", () => session("touch", { cookie: {} })],
  ["a session's compareAndSet", () => session("compareAndSet", KEY, { cookie: {} })],
  ["a session's destroy", () => session("destroy")],
  ...Object.keys(auth).map((method) => [`Better Auth's ${method}`, () => auth[method](KEY, "1")]),
])("The error of %s has no key in an outage", async (_, call) => {
  const error = await call().catch((thrown) => thrown);

  expect(error).toBeInstanceOf(CacheError);
  expect(error.details.operation).toBeDefined();
  expect(inspect(error, { depth: null, showHidden: true })).not.toContain(KEY);
});

test.each([
  ["Keyv", () => new KeyvRinghold(cache.view("keyv:")).get(KEY)],
  ["unstorage", () => unstorageDriver({ cache, base: "base" }).getItem(KEY)],
  ["bentocache", () => ringholdDriver({}).factory({ cache, prefix: "bento" }).get(KEY)],
  ["Apollo", () => new ApolloCache(cache).set(KEY, "1")],
  ["the throttler", () => new RingholdThrottlerStorage(cache).increment(KEY, 1000, 1, 1000, "default")],
  ...["get", "increment", "resetKey"].map((method) => [`a limiter's ${method}`, () => limits[method](KEY)]),
])("The error of %s has a key that no log shows", async (_, call) => {
  const error = await call().catch((thrown) => thrown);

  expect(error.details.key).toContain(KEY);
  expect(logOf(error)).not.toContain(KEY);
});
