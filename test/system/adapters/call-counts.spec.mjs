// The cache calls that each library makes through its adapter for one miss and one hit.

import { tracingChannel } from "node:diagnostics_channel";
import { BentoCache, bentostore } from "bentocache";
import Keyv from "keyv";
import { connect } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { KeyvRinghold } from "ringhold/keyv";
import { componentCacheHandler, pageCacheHandler } from "ringhold/next";
import unstorageDriver from "ringhold/unstorage";
import { createStorage } from "unstorage";
import { afterAll, expect, test } from "vitest";

const cache = await connect(process.env.RINGHOLD_URL);
afterAll(() => cache.close());

async function callsOf(run) {
  const calls = [];
  const asyncEnd = ({ operation, result }) =>
    calls.push(operation === "getMany" ? `getMany(${result.length})` : operation);
  tracingChannel("ringhold:call").subscribe({ asyncEnd });
  await run();
  tracingChannel("ringhold:call").unsubscribe({ asyncEnd });
  return calls.join(" ");
}

const ROUTE_TAGS = ["_N_T_/layout", "_N_T_/page", "_N_T_/"];
const keyv = new Keyv({ store: new KeyvRinghold(cache) });
const storage = createStorage({ driver: unstorageDriver({ cache, base: "counted" }) });
const bento = new BentoCache({
  default: "a",
  stores: { a: bentostore().useL2Layer(ringholdDriver({ cache })) },
});
const apollo = new ApolloCache(cache);
const pages = new (pageCacheHandler(cache))({});
const components = componentCacheHandler(cache);
const component = async () => ({ value: new Blob(["x"]).stream(), tags: [], timestamp: 1, expire: 60 });
// The first entry creates the index of revalidations, and the first hit of each tag its record.
await components.set("first", component());
await components.get("first", ROUTE_TAGS);
await pages.set("/first", {}, {});

test.each([
  ["Keyv", "get", () => keyv.get("a"), () => keyv.set("a", 1)],
  ["unstorage", "get", () => storage.getItem("a"), () => storage.setItem("a", 1)],
  ["bentocache", "get", () => bento.get({ key: "a" }), () => bento.set({ key: "a", value: 1 })],
  ["Apollo", "get", () => apollo.get("a"), () => apollo.set("a", "1")],
  ["A Next.js page", "get getMany(3)", () => pages.get("/"), () => pages.set("/", {}, { tags: ROUTE_TAGS })],
  [
    '"use cache"',
    "get getMany(3)",
    () => components.get("a", ROUTE_TAGS),
    () => components.set("a", component()),
  ],
])("%s makes one call for a miss, one to store, and for a hit: %s", async (_name, hit, read, write) => {
  expect([await callsOf(read), await callsOf(write), await callsOf(read)]).toEqual(["get", "set", hit]);
});

test('30 concurrent "use cache" hits read the tags of their route once for each node that answers', async () => {
  const keys = Array.from({ length: 30 }, (_, index) => `part${index}`);
  await Promise.all(keys.map((key) => components.set(key, component())));

  const calls = await callsOf(() => Promise.all(keys.map((key) => components.get(key, ROUTE_TAGS))));

  expect(calls.match(/getMany\(3\)/g).length).toBeLessThanOrEqual(3);
});
