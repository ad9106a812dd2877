// A client that starts many calls at once: what goes first, what succeeds, and what the errors say.

import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type EmbeddedNode } from "../../../../src/index.ts";
import { startCluster } from "../../../../src/testing/index.ts";
import { closeDialled, dial, start, stopNodes } from "../../../support/redis-nodes.ts";

const PATIENT = { timeout: 60_000 };

let node: EmbeddedNode;

beforeAll(async () => {
  node = await start();
});
afterAll(async () => {
  closeDialled();
  await stopNodes();
});

const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index));

test("lock.release ends before most of the 20,000 sets that its client started earlier", async () => {
  await using cache = await connect(node.url, PATIENT);
  const lock = await cache.lock("job");
  let ended = 0;

  const sets = times(20_000, (index) => cache.set(`flood:${index}`, index).then(() => ended++));
  await lock.release();

  expect(ended).toBeLessThan(10_000);
  await Promise.all(sets);
});

test("get returns the last entry of an earlier setMany of 20,000 before most of the others are stored", async () => {
  await using cache = await connect(node.url, PATIENT);
  await using other = await connect(node.url, PATIENT);

  const bulk = cache.setMany(times(20_000, (index) => [`bulk:${index}`, index]));
  const last = await cache.get("bulk:19999");

  expect(last).toBe(19_999);
  expect(await other.has("bulk:19998")).toBe(false);
  await bulk;
});

test("getMany succeeds when its client makes 500 of them at once, and so does a single get", async () => {
  await using cache = await connect(node.url, PATIENT);

  const bulks = times(500, (call) => cache.getMany(times(300, (index) => `many:${call}:${index}`)));

  expect(await cache.get("single")).toBeUndefined();
  expect((await Promise.all(bulks)).flat()).toHaveLength(150_000);
});

test("getOrSet stores all of 5,000 rows that it loads at once, and a new client then loads none", async () => {
  let loads = 0;
  const burst = async () => {
    await using cache = await connect(node.url);
    const load = (index: number) => () => {
      loads++;
      return index;
    };
    return await Promise.all(times(5_000, (index) => cache.getOrSet(`row:${index}`, load(index), "1m")));
  };

  const [first, second] = [await burst(), await burst()];

  expect(loads).toBe(5_000);
  expect(second).toEqual(first);
});

test("set names setMany and timeout in its error when it waited too long behind 50,000 others", async () => {
  await using cache = await connect(node.url, { timeout: 50, connectTimeout: 20_000 });

  const results = await Promise.allSettled(times(50_000, (index) => cache.set(`late:${index}`, index)));

  expect(results.at(-1)).toMatchObject({
    reason: { code: "ERR_OVERLOADED", applied: "no", message: expect.stringMatching(/setMany.*timeout/) },
  });
  expect(cache.stats().refusals).toBeGreaterThan(0);
});

test("get succeeds for 2,000 keys that queue while the application blocks for longer than the timeout", async () => {
  // A node in another process answers during the block.
  await using cluster = await startCluster({ nodes: 1 });
  await using cache = await connect(cluster.url, { timeout: 2_000, connectTimeout: 20_000 });
  await cache.set("a", 1);
  await new Promise((resolve) => setTimeout(resolve, 10));

  const reads = times(2_000, () => cache.get("a"));
  queueMicrotask(() => block(2_100));

  expect(new Set(await Promise.all(reads))).toEqual(new Set([1]));
});

const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test("all calls of a burst succeed when making them takes longer than the default timeout", async () => {
  await using cluster = await startCluster({ nodes: 3, relays: false });
  await using cache = await connect(cluster.url, { connectTimeout: 20_000 });
  const { signal } = new AbortController();
  const kinds = [
    () => cache.invalidateTags("unused"),
    (key: string) => cache.get(key),
    (key: string) => cache.set(key, 1),
    (key: string) => cache.increment(key, 1, { signal }),
    (key: string) => cache.take(key),
    (key: string) => cache.getOrSet(key, () => 1),
    (key: string) => cache.lock(key).then((lock) => lock.release()),
  ];

  const calls = times(14_000, (index) => {
    if (index === 7_000) block(1_200);
    return kinds[index === 0 ? 0 : 1 + (index % 6)]!(`slow:${index}`);
  });

  expect((await Promise.allSettled(calls)).filter(({ status }) => status === "rejected")).toEqual([]);
  expect(cache.stats().loadsAlone).toBe(0);
});

test("all takes of a burst succeed when the application blocks for longer than the timeout meanwhile", async () => {
  await using cluster = await startCluster({ nodes: 3, relays: false });
  await using cache = await connect(cluster.url, { connectTimeout: 20_000 });

  const takes = times(4_000, (index) => cache.take(`paused:${index}`));
  await takes[0];
  block(1_300);

  expect((await Promise.allSettled(takes)).filter(({ status }) => status === "rejected")).toEqual([]);
});

test("get is refused at once beyond a million calls in a burst, and the others succeed", {
  tags: "soak",
}, async () => {
  await using cluster = await startCluster({ nodes: 1, relays: false });
  await using cache = await connect(cluster.url);
  let answered = 0;

  const reads = times(1_020_000, () =>
    cache.get("absent").then(
      () => void answered++,
      (error: unknown) => error,
    ),
  );

  expect(await reads.at(-1)).toMatchObject({ code: "ERR_OVERLOADED" });
  expect(answered).toBeLessThan(20_000);
  await Promise.all(reads);
  expect(answered).toBeGreaterThanOrEqual(1_000_000);
});

test("ringhold_queue_delay_seconds counts the requests at both ports", async () => {
  const count = async () => {
    const page = await (await fetch(`http://${new URL(node.url).host}/metrics`)).text();
    return Number(/^ringhold_queue_delay_seconds_count\S* (\d+)$/m.exec(page)?.[1]);
  };
  await using cache = await connect(node.url, PATIENT);
  const redis = await dial(node);
  const before = await count();

  await Promise.all(times(100, (index) => cache.get(`counted:${index}`)));
  const afterSdk = await count();
  redis.write("GET counted\r\n".repeat(100));
  for (let reply = 0; reply < 100; reply++) await redis.reply();

  expect(afterSdk - before).toBeGreaterThanOrEqual(100);
  expect((await count()) - afterSdk).toBeGreaterThanOrEqual(100);
});
