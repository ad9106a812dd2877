// Tests that an argument which other cache clients take is refused, and never dropped in silence.

import { afterAll, beforeAll, expect, test } from "vitest";
import {
  type Cache,
  connect,
  createCache,
  type EmbeddedNode,
  loaded,
  startNode,
} from "../../../../src/index.ts";
import { byKey } from "../../../support/by-key.ts";

let node: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0", memory: "8Mi" });
  cache = await connect(new URL(node.url), { timeout: 20_000 });
  await cache.set("kept", 1);
});

afterAll(async () => {
  await cache.close();
  await node.stop();
});

class Period {
  readonly #ms = 1_000;
  toMs(): number {
    return this.#ms;
  }
}

const OBJECTS = {
  "a Date": new Date(),
  "a RegExp": /^page:/,
  "a Set": new Set(["page:1"]),
  "a promise": Promise.resolve({ ttl: "1m" }),
  "a URL": new URL("ringhold://127.0.0.1:1"),
  "a signal": new AbortController().signal,
  "an instance with private fields": new Period(),
} as Record<string, unknown> as Record<string, never>;

const CALLS: Record<string, (given: never) => unknown> = {
  set: (given) => cache.set("new", 1, given),
  getOrSet: (given) => cache.getOrSet("new", () => 1, given),
  getOrSetMany: (given) =>
    cache.getOrSetMany(
      ["new"],
      byKey(() => [1]),
      given,
    ),
  increment: (given) => cache.increment("new", 1, given),
  "setMany's options": (given) => cache.setMany({ new: 1 }, given),
  "setMany's entries": (given) => cache.setMany(given),
  hash: (given) => cache.hash("new", given).set("a", 1),
  "hash.set": (given) => cache.hash("new").set(given),
  loaded: (given) => loaded(1, given),
  clear: (given) => cache.clear(given),
  keys: (given) => cache.keys(given).next(),
  watch: (given) => cache.watch(given),
  namespace: (given) => cache.namespace("n", given),
  view: (given) => cache.view("v:", given),
};

const OPENERS: Record<string, (given: never) => unknown> = {
  createCache: (given) => createCache(given),
  "createCache's node": (given) => createCache({ node: given }),
  connect: (given) => connect(node.url, given),
  "connect's near": (given) => connect(node.url, { near: given }),
  startNode: (given) => startNode(given),
};

test.each(Object.entries(OBJECTS))(
  "every call refuses %s as its options, and changes nothing",
  async (_, given) => {
    const codeOf = async ([name, call]: [string, (given: never) => unknown]) =>
      [
        name,
        await Promise.resolve()
          .then(() => call(given))
          .catch((error) => error.code),
      ] as const;

    for (const call of Object.entries(CALLS))
      expect(await codeOf(call)).toEqual([call[0], "ERR_INVALID_ARGUMENT"]);
    for (const call of Object.entries(OPENERS))
      expect(await codeOf(call)).toEqual([call[0], "ERR_INVALID_OPTION"]);
    expect(await cache.getMany(["kept", "new"])).toEqual([1, undefined]);
  },
);

test("set takes options from an instance's fields or getters, and from an object without a prototype", async () => {
  class WithField {
    ttl = "1h";
  }
  class WithGetter {
    get ttl(): string {
      return "1h";
    }
  }
  const bare = Object.assign(Object.create(null), { ttl: "1h" });

  for (const options of [new WithField(), new WithGetter(), bare]) {
    await cache.set("taken", 1, options);
    expect((await cache.getEntry("taken"))?.expiresAt).toBeGreaterThan(Date.now());
  }
});

test("a duration that is a timestamp is refused, while 10 and 100 years are taken", async () => {
  const soon = Date.now() + 600_000;
  const calls = [
    () => cache.set("new", 1, soon),
    () => cache.set("new", 1, { ttl: 1_000, staleFor: soon }),
    () => cache.touch("kept", Date.now() - 1_000),
    () => cache.lock("new", { lease: soon }),
  ];

  for (const call of calls) await expect(call()).rejects.toThrow("a duration, not a point in time");
  for (const years of [10, 100]) expect(await cache.set("far", 1, years * 365 * 86_400_000)).toBe(true);
});
