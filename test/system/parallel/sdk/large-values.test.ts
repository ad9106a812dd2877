// What calls on a value of 50 kB send over all links of three nodes.

import { Socket } from "node:net";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { RecordTable } from "../../../../src/core/store/record-table.ts";
import { type Cache, connect } from "../../../../src/index.ts";
import { PATIENT_NODE, startThree, stopNodes } from "../../../support/redis-nodes.ts";

const VALUE = "needle ".padEnd(50_000, "x");
let cache: Cache;

beforeAll(async () => {
  const nodes = await startThree({ ...PATIENT_NODE, write: "all" });
  cache = await connect(nodes[0]!.url, { timeout: 5_000 });
});
afterEach(() => void vi.restoreAllMocks());
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

/**
 * How often a call sends the value. A stalled machine can cause a retry, so this is the least of five calls.
 */
async function copiesSent(call: () => Promise<unknown>, result: unknown): Promise<number> {
  const write = vi.spyOn(Socket.prototype, "write");
  const counts = [];
  while (counts.length < 5) {
    write.mockClear();
    expect(await call()).toBe(result);
    counts.push(
      write.mock.calls.filter(([chunk]) => Buffer.from(chunk as Uint8Array).includes("needle")).length,
    );
  }
  return Math.min(...counts);
}

test.each([
  ["touch", 0, true, (key: string) => cache.touch(key, "1h")],
  ["set with ifAbsent", 0, false, (key: string) => cache.set(key, 1, { ifAbsent: true })],
  ["has with a quorum", 0, true, (key: string) => cache.has(key, { read: "quorum" })],
  ["get with a quorum", 1, VALUE, (key: string) => cache.get(key, { read: "quorum" })],
])("%s sends the value %i times, and leaves it whole", async (key, copies, result, call) => {
  await cache.set(key, VALUE, { ttl: "1m", tags: ["large"], pinned: true });

  expect(await copiesSent(() => call(key), result)).toBe(copies);

  for (let read = 0; read < 10; read++) {
    const entry = await cache.getEntry(key, { readFrom: "any" });
    expect(entry).toMatchObject({ value: VALUE, tags: ["large"], pinned: true });
    expect(entry!.expiresAt! > Date.now() + 600_000).toBe(key === "touch");
  }
});

test("has copies no value out of the store", async () => {
  await cache.set("present", VALUE);
  const copy = vi.spyOn(RecordTable.prototype, "entryOf");

  expect(await cache.has("present")).toBe(true);

  expect(copy.mock.calls.filter(([, key]) => key === "present")).toEqual([]);
});

test("touch and a quorum read keep a value that has the bytes of a head", async () => {
  const value = Buffer.alloc(32, 0xc1);
  await cache.set("forged", value);

  expect(await cache.touch("forged", "1h")).toBe(true);

  expect(Buffer.from((await cache.get<Uint8Array>("forged", { read: "quorum" }))!)).toEqual(value);
});
