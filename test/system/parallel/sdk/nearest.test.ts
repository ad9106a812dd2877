// `readFrom: "nearest"` on three embedded nodes in this process, each of which holds every key.

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type Cache, type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";

const PATIENT = { timeout: 20_000 };
const KEYS = Array.from({ length: 30 }, (_, index) => `key:${index}`);

let nodes: EmbeddedNode[];
let writer: Cache;

const addressOf = (node: EmbeddedNode) => new URL(node.url).host;

beforeAll(async () => {
  const start = (join?: string) => startNode({ listen: "127.0.0.1:0", stopTimeout: 0, join });
  nodes = [await start()];
  nodes.push(...(await Promise.all([1, 2].map(() => start(addressOf(nodes[0]!))))));
  const isSafe = async () => (await fetch(`http://${addressOf(nodes[0]!)}/safez`)).ok;
  await waitFor(isSafe, { what: "/safez", timeoutMs: 60_000 });
  writer = nodes[1]!.cache({ ...PATIENT, write: "all" });
  await writer.setMany(KEYS.map((key) => [key, { key }] as const));
});

afterAll(() => Promise.all(nodes.map((node) => node.stop())));

async function openNearest(): Promise<Cache> {
  const cache = nodes[0]!.cache({ ...PATIENT, readFrom: "nearest" });
  onTestFinished(() => cache.close());
  await cache.has("connect");
  return cache;
}

/** Whether the call settles within the current event loop turn, which shows that it used no socket. */
function isInProcess(call: Promise<unknown>): Promise<boolean> {
  return Promise.race([call.then(() => true), new Promise<boolean>((done) => setImmediate(done, false))]);
}

describe("readFrom: nearest", () => {
  test("reads every key of an embedded node without a socket, and returns a copy", async () => {
    const cache = await openNearest();
    const load = () => Promise.reject(new Error("loaded"));

    for (const key of KEYS) await expect.poll(() => isInProcess(cache.get(key)), PATIENT).toBe(true);
    await expect.poll(() => isInProcess(cache.getMany(KEYS)), PATIENT).toBe(true);
    await expect.poll(() => isInProcess(cache.getOrSet(KEYS[0]!, load)), PATIENT).toBe(true);

    expect(await cache.getMany([...KEYS, "absent"])).toEqual([...KEYS.map((key) => ({ key })), undefined]);
    expect(await cache.get(KEYS[0]!)).not.toBe(await cache.get(KEYS[0]!));
    expect(await cache.getEntry(KEYS[0]!)).toEqual(await writer.getEntry(KEYS[0]!));
    expect(await isInProcess(cache.get(KEYS[0]!, { read: "quorum" }))).toBe(false);
  });

  test("sends a read of a key that this client is writing to the first replica", async () => {
    const cache = await openNearest();

    const writes = [cache.set("own:set", 1), cache.increment("own:increment")];
    const reads = [cache.get("own:increment"), cache.get("own:set")];

    expect(await Promise.all(reads.map(isInProcess))).toEqual([false, false]);
    await Promise.all(writes);
    await expect.poll(() => isInProcess(cache.get("own:set")), PATIENT).toBe(true);
    expect(await cache.getMany(["own:set", "own:increment"])).toEqual([1, 1]);
  });

  test("lets the event loop run during an endless loop of reads", async () => {
    const cache = await openNearest();
    let hasTurned = false;
    setTimeout(() => (hasTurned = true), 20);

    let reads = 0;
    while (!hasTurned && reads++ < 1_000_000) await cache.get(KEYS[0]!);

    expect(hasTurned).toBe(true);
  });

  test("rejects after close", async () => {
    const cache = await openNearest();
    await cache.close();

    await expect(cache.get(KEYS[0]!)).rejects.toMatchObject({ code: "ERR_CLOSED" });
  });
});
