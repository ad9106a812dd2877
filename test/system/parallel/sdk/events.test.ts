// Tests key events and pub/sub on three real nodes, through the SDK and the Redis port. A process stall can
// cause a gap (lost events) at any time, so each test repeats its calls until it sees no gap.

import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { type Cache, connect, type EmbeddedNode, type EventStream } from "../../../../src/index.ts";
import {
  closeDialled,
  dial,
  PATIENT_NODE,
  start,
  startThree,
  stopNodes,
} from "../../../support/redis-nodes.ts";

const TIMEOUT_MS = 20_000;
let nodes: readonly EmbeddedNode[];
let cache: Cache;
let viewCount = 0;

beforeAll(async () => {
  nodes = await startThree(PATIENT_NODE);
  cache = await connect(nodes[0]!.url, { timeout: TIMEOUT_MS });
});
afterEach(closeDialled);
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

/** Runs the calls under a new key prefix. Returns the events up to the key `end`, without duplicates. */
async function eventsOf(calls: (view: Cache) => Promise<unknown>, last = "set end"): Promise<string[]> {
  for (;;) {
    const view = cache.view(`{v${++viewCount}}`);
    const events = view.watch({ prefix: "" });
    await calls(view);
    await view.set("end", 1);
    const seen: string[] = [];
    const latest = new Map<string, string>();
    for await (const { type, key } of events) {
      if (type === "gap") break;
      if (latest.get(key) !== type) seen.push(`${type} ${key}`);
      latest.set(key, type);
      if (seen.includes("set end") && seen.includes(last)) return seen.filter((each) => each !== "set end");
    }
  }
}

function collect<T>(stream: EventStream<T>): readonly T[] {
  const items: T[] = [];
  void (async () => {
    for await (const item of stream) items.push(item);
  })();
  return items;
}

test("watch reports the calls that follow it at once, with a view's own keys", async () => {
  const events = await eventsOf(async (view) => {
    await view.set("a", 1);
    await view.delete("a");
    await view.delete("absent");
    await view.increment("n");
    await view.getOrSet("loaded", () => 1);
  }, "set loaded");

  expect(events).toEqual(["set a", "delete a", "set n", "set loaded"]);
});

test("watch reports expiry, tag invalidation and the written keys of a transaction", async () => {
  const tagged = async (view: Cache): Promise<void> => {
    await view.set("t", 1, { tags: ["group"] });
    await view.invalidateTags(["group"]);
  };
  const copy = (view: Cache): Promise<void> =>
    view.transaction(async (tx) => {
      await tx.get("read");
      await tx.set("x", 1);
      await tx.set("y", 1);
    });

  expect(await eventsOf((view) => view.set("e", 1, 50), "expire e")).toEqual(["set e", "expire e"]);
  expect(await eventsOf(tagged, "delete t")).toEqual(["set t", "delete t"]);
  expect(await eventsOf(copy, "set y")).not.toContain("set read");
});

test("watch reports a clear as a gap, throws the reason of its signal, and ends with its client", async () => {
  const other = await connect(nodes[1]!.url, { timeout: TIMEOUT_MS });
  const abort = new AbortController();
  const events = other.watch("k", { signal: abort.signal });
  const untilClosed = other.subscribe("quiet").next();

  await other.clear();
  expect((await events.next()).value).toEqual({ type: "gap", key: "k" });
  abort.abort(new Error("enough"));
  await expect(events.next()).rejects.toThrow("enough");
  await other.close();
  expect(await untilClosed).toEqual({ done: true, value: undefined });
});

test("SDK and Redis clients share channels", async () => {
  const [subscriber, publisher] = [await dial(nodes[1]!), await dial(nodes[2]!)];
  await subscriber.ask("subscribe news");
  await using stream = cache.subscribe("news");
  const messages = collect(stream);

  await vi.waitFor(async () => {
    await cache.publish("news", "text");
    await cache.publish("news", { a: 1 });
    await publisher.ask("publish news from-redis");
    expect(messages).toEqual(expect.arrayContaining(["text", { a: 1 }, "from-redis"]));
    expect(subscriber.unread).toContain("$4\r\nnews\r\n$4\r\ntext\r\n");
  });
});

test("shard channels reach other nodes, apart from ordinary channels", async () => {
  const [subscriber, publisher] = [await dial(nodes[0]!), await dial(nodes[1]!)];
  expect(await subscriber.ask("ssubscribe room")).toBe("*3\r\n$10\r\nssubscribe\r\n$4\r\nroom\r\n:1\r\n");

  await vi.waitFor(async () => {
    await publisher.ask("publish room ordinary");
    await publisher.ask("spublish room hi");
    expect(await publisher.ask("pubsub shardnumsub room")).toBe("*2\r\n$4\r\nroom\r\n:1\r\n");
    expect(subscriber.unread).toContain("$8\r\nsmessage\r\n$4\r\nroom\r\n$2\r\nhi\r\n");
  });
  expect(subscriber.unread).not.toContain("ordinary");
});

test("a Redis client is notified of keys that expire on any node", async () => {
  const subscriber = await dial(nodes[0]!);
  await subscriber.ask("subscribe __keyevent@0__:expired");
  const keys = Array.from({ length: 12 }, (_, index) => `session${index}`);

  await vi.waitFor(
    async () => {
      const missing = keys.filter((key) => !subscriber.unread.includes(`\r\n${key}\r\n`));
      for (const key of missing) await cache.set(key, 1, 10);
      expect(missing).toEqual([]);
    },
    { interval: 200 },
  );
});

test("a Redis client is notified of long keys and collections on any node", async () => {
  const [subscriber, writer] = [await dial(nodes[0]!), await dial(nodes[1]!)];
  await subscriber.ask("subscribe __keyevent@0__:hset");
  const keys = Array.from({ length: 12 }, (_, index) => `${"x".repeat(2_000)}${index}`);

  await vi.waitFor(async () => {
    const missing = keys.filter((key) => !subscriber.unread.includes(`\r\n${key}\r\n`));
    for (const key of missing) await writer.ask(`hincrby ${key} field 1`);
    expect(missing.length).toBe(0);
  });
});

test("in cluster mode, shard commands work on any node and refuse channels of several slots", async () => {
  const first = await start({ ...PATIENT_NODE, redisCluster: true, name: "c1" });
  const second = await start({
    ...PATIENT_NODE,
    redisCluster: true,
    name: "c2",
    join: new URL(first.url).host,
  });
  const [subscriber, publisher] = [await dial(first), await dial(second)];

  for (const line of ["ssubscribe a b", "sunsubscribe a b"])
    expect(await subscriber.ask(line)).toMatch(/^-CROSSSLOT/);
  expect(await subscriber.ask("ssubscribe {a}1 {a}2")).toBe(
    "*3\r\n$10\r\nssubscribe\r\n$4\r\n{a}1\r\n:1\r\n",
  );
  await vi.waitFor(async () => {
    expect(await publisher.ask("spublish {a}2 hi")).toBe(":0\r\n");
    expect(subscriber.unread).toContain("$8\r\nsmessage\r\n$4\r\n{a}2\r\n$2\r\nhi\r\n");
  });
  // As in Redis Cluster, PUBSUB counts one node's subscribers.
  expect(await publisher.ask("pubsub shardnumsub {a}1")).toBe("*2\r\n$4\r\n{a}1\r\n:0\r\n");
  expect(await (await dial(first)).ask("pubsub shardnumsub {a}1")).toBe("*2\r\n$4\r\n{a}1\r\n:1\r\n");
});

test("a subscription and a watch continue after their node has stopped", async () => {
  const [first] = cache.locate("moving").replicas;
  await using subscription = cache.subscribe("moving");
  await using watch = cache.watch("moving");
  const [messages, events] = [collect(subscription), collect(watch)];
  await Promise.all([subscription.ready, watch.ready]);

  await nodes.find((node) => node.status().id === first)!.stop();

  await vi.waitFor(async () => {
    await cache.publish("moving", "after");
    await cache.set("moving", 1);
    expect(messages).toContain("after");
    expect(events).toContainEqual({ type: "gap", key: "moving" });
    expect(events.at(-1)).toEqual({ type: "set", key: "moving" });
  });
});
