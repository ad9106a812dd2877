import { afterEach, describe, expect, test } from "vitest";
import type { Cache } from "../../../../../src/client/cache.ts";
import { connect } from "../../../../../src/client/connect.ts";
import { FakeCluster, type FakeNode } from "../../fake-node.ts";

const KEYS = Array.from({ length: 300 }, (_, index) => `key ${index}`);
const PATIENT = { timeout: 20_000, connectTimeout: 20_000 };

const opened: AsyncDisposable[] = [];

afterEach(async () => {
  for (const each of opened.splice(0).reverse()) await each[Symbol.asyncDispose]();
});

/** Starts 80 fake nodes and a client that has written keys to them. Each node holds only its own keys. */
async function crowd(): Promise<{ readonly cluster: FakeCluster; readonly cache: Cache }> {
  const cluster = await FakeCluster.start({ nodes: 80 });
  opened.push(cluster);
  const cache = await connect(`ringhold://${cluster.nodes[0]!.address}`, PATIENT);
  opened.push(cache);
  await cache.setMany(KEYS.map((key) => [key, 1] as const));
  const places = KEYS.map((key) => ({ key, ...cache.locate(key) }));
  const keysOf = (node: FakeNode, slots: readonly number[]) =>
    places
      .filter(
        ({ slot, replicas }) => (replicas as readonly string[]).includes(node.id) && slots.includes(slot),
      )
      .map(({ key }) => key);
  for (const node of cluster.nodes) {
    node.answer = (request) => {
      const { id } = request;
      if (request.kind === "count") return { kind: "counted", id, count: keysOf(node, request.slots).length };
      if (request.kind !== "scan") return "usual";
      const keys = keysOf(node, request.slots);
      return { kind: "scanned", id, keys, slotsDone: request.slots.length, after: "" };
    };
  }
  return { cluster, cache };
}

async function listed(cache: Cache): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of cache.keys()) keys.push(key);
  return keys.sort();
}

describe("A client of eighty nodes", () => {
  test("counts and lists all keys, each once", async () => {
    const { cache } = await crowd();

    expect(await cache.size()).toBe(KEYS.length);
    expect(await listed(cache)).toEqual([...KEYS].sort());
  });

  test("asks others for what a node that is gone would tell", async () => {
    const { cluster, cache } = await crowd();
    await cluster.nodes[7]!.kill();

    expect(await cache.size()).toBe(KEYS.length);
    expect(new Set(await listed(cache))).toEqual(new Set(KEYS));
  });

  test("clears all of them", async () => {
    const { cache } = await crowd();

    await cache.clear();

    expect(await cache.getMany(KEYS)).toEqual(KEYS.map(() => undefined));
  });
});
