// Many streams of one topic in one client, and the order of a publisher's messages, on real nodes.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type Cache, connect, type EmbeddedNode, type EventStream } from "../../../../src/index.ts";
import { PATIENT_NODE, startThree, stopNodes } from "../../../support/redis-nodes.ts";

const timeout = 20_000;
let nodes: readonly EmbeddedNode[];
let cache: Cache;

beforeAll(async () => {
  nodes = await startThree(PATIENT_NODE);
  cache = await connect(nodes[0]!.url, { timeout });
});
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

async function take<T>(stream: EventStream<T>, count: number): Promise<T[]> {
  const items: T[] = [];
  for await (const item of stream) if (items.push(item) === count) break;
  return items;
}

function times<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => make(index));
}

test.each([
  [10_000, 1, 100_000],
  [300, 500, 1_000],
])("subscribe gives %i subscribers all %i messages of %i bytes", async (subscribers, count, bytes) => {
  const channel = `crowd-${subscribers}`;
  const messages = times(count, (index) => String(index).padEnd(bytes));
  const readers = times(subscribers, () => take(cache.subscribe<string>(channel), count));

  await Promise.all(messages.map((message) => cache.publish(channel, message)));

  const whole = (await Promise.all(readers)).filter((got) => messages.every((sent, at) => got[at] === sent));
  expect(whole.length).toBe(subscribers);
});

test("watch tells 10,000 watchers of one key, each with the key of its own view", async () => {
  const readers = times(10_000, (index) =>
    take(index % 2 ? cache.watch("v:a") : cache.view("v:").watch("a"), 1),
  );

  await cache.set("v:a", 1);

  const keys = (await Promise.all(readers)).map(([event]) => event?.key);
  expect(keys).toEqual(times(10_000, (index) => (index % 2 ? "v:a" : "a")));
});

test("subscribe reports a gap only to the subscriber that reads too slowly", async () => {
  const [onSlowGap, onFastGap] = [vi.fn(), vi.fn()];
  const slow = cache.subscribe<{ index: number }>("pace", { onGap: onSlowGap });
  await using fast = cache.subscribe<{ index: number }>("pace", { onGap: onFastGap });

  for (let index = 0; index < 18; index++) {
    await cache.publish("pace", { index, bytes: new Uint8Array(1_000_000) });
    expect((await fast.next()).value.index).toBe(index);
  }

  expect((await take(slow, 2)).map(({ index }) => index)).toEqual([16, 17]);
  expect([onSlowGap.mock.calls.length, onFastGap.mock.calls.length]).toEqual([1, 0]);
});

test("subscribe gives later subscribers their own copies of later messages when the first has left", async () => {
  const abort = new AbortController();
  const first = cache.subscribe("room", { signal: abort.signal });
  await cache.publish("room", "early");
  await first.next();
  const later = times(2, () => take(cache.subscribe("room"), 1));

  abort.abort(new Error("left"));
  await cache.publish("room", { is: "late" });

  await expect(first.next()).rejects.toThrow("left");
  const [one, other] = (await Promise.all(later)).flat();
  expect([one, other]).toEqual([{ is: "late" }, { is: "late" }]);
  expect(one).not.toBe(other);
});

test("publish keeps the order of large and small messages that are not awaited", async () => {
  const received = take(cache.subscribe<string>("order"), 120);

  await Promise.all(
    times(120, (index) => cache.publish("order", String(index).padEnd(index % 3 ? 0 : 200_000))),
  );

  expect((await received).map(Number)).toEqual(times(120, (index) => index));
});
