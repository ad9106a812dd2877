// Apollo Server with response caching, set up as its manual describes: two servers, each with its own client.

import { once } from "node:events";
import { createServer } from "node:http";
import { RESTDataSource } from "@apollo/datasource-rest";
import { ApolloServer } from "@apollo/server";
import responseCachePlugin from "@apollo/server-plugin-response-cache";
import { connect } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { AWKWARD_KEYS } from "./support.mjs";

const caches = await Promise.all([1, 2].map(() => connect(process.env.RINGHOLD_URL)));
afterAll(() => Promise.all(caches.map((cache) => cache.close())));

test("Servers share the answers that they keep", async () => {
  await caches[0].view("apollo:").clear();
  let calls = 0;
  const typeDefs = `
    enum CacheControlScope { PUBLIC PRIVATE }
    directive @cacheControl(maxAge: Int, scope: CacheControlScope) on FIELD_DEFINITION | OBJECT
    type Query { count: Int @cacheControl(maxAge: 60) }`;
  const resolvers = { Query: { count: () => ++calls } };
  const servers = caches.map(
    (cache) =>
      new ApolloServer({
        ...{ typeDefs, resolvers, cache: new ApolloCache(cache), plugins: [responseCachePlugin()] },
      }),
  );

  const answers = [];
  for (const server of servers) {
    const { body } = await server.executeOperation({ query: "{ count }" });
    answers.push(body.singleResult.data.count);
    // Apollo responds before it has stored the response in the cache.
    await vi.waitFor(async () => expect(await caches[0].view("apollo:").size()).toBe(1), 10_000);
  }

  expect(answers).toEqual([1, 1]);
});

test("ApolloCache counts a ttl in seconds", async () => {
  const cache = new ApolloCache(caches[0], { prefix: "times:" });

  await cache.set("a", "text", { ttl: 60 });
  await cache.set("b", "text", { ttl: null });
  await cache.set("c", "text");
  await cache.set("d", "text", { ttl: 0 });

  const { expiresAt } = await caches[1].getEntry("times:a");
  expect(Math.round((expiresAt - Date.now()) / 1000)).toBe(60);
  expect((await caches[1].getEntry("times:b")).expiresAt).toBeUndefined();
  expect(await cache.get("c")).toBe("text");
  expect(await cache.get("d")).toBeUndefined();
  expect(await cache.delete("a")).toBe(true);
  expect(await cache.get("a")).toBeUndefined();
});

test("RESTDataSource caches the response to a URL with 30 UUIDs", async () => {
  let requests = 0;
  const server = createServer((_request, response) => {
    response.writeHead(200, { "content-type": "application/json", "cache-control": "max-age=60" });
    response.end(String(++requests));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close());
  const ids = Array.from({ length: 30 }, () => crypto.randomUUID());
  class Products extends RESTDataSource {
    baseURL = `http://127.0.0.1:${server.address().port}/`;
    list = () => this.get(`products?ids=${ids}`);
  }
  const list = (cache) => new Products({ cache: new ApolloCache(cache, { prefix: "rest:" }) }).list();

  expect(await list(caches[0])).toBe(1);
  await vi.waitFor(async () => expect(await caches[0].view("rest:").size()).toBe(1), 10_000);
  expect(await list(caches[1])).toBe(1);
});

test("ApolloCache takes keys that the cluster would refuse", async () => {
  const cache = new ApolloCache(caches[0], { prefix: "long:" });
  const keys = ["", ...AWKWARD_KEYS];

  for (const [index, key] of keys.entries()) await cache.set(key, `${index}`);

  for (const [index, key] of keys.entries()) {
    expect([await cache.get(key), await cache.delete(key)]).toEqual([`${index}`, true]);
  }
});

test("A key keeps its name up to the last byte that the cluster takes", async () => {
  const cache = new ApolloCache(caches[0].view("outer:"), { prefix: "é:" });
  const key = "k".repeat(1024 - Buffer.byteLength("outer:é:"));

  await cache.set(key, "fits");
  await cache.set(`${key}k`, "one byte more");

  expect(await caches[1].get(`outer:é:${key}`)).toBe("fits");
  expect(await cache.get(`${key}k`)).toBe("one byte more");
});

test("A key that spells the hashed name of another key has an entry of its own", async () => {
  const cache = new ApolloCache(caches[0], { prefix: "alias:" });
  const long = "k".repeat(2000);
  await cache.set(long, "long");
  const { value: name } = await caches[0].view("alias:").keys().next();

  expect(await cache.get(name)).toBeUndefined();
  await cache.set(name, "short");

  expect([await cache.get(long), await cache.get(name)]).toEqual(["long", "short"]);
});
