// Large values are sent without a copy, from buffers that a node reuses. Each must still arrive as written.

import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cache, connect } from "../../../src/index.ts";
import { PATIENT_NODE, start, stopNodes } from "../../support/redis-nodes.ts";

const SIZES = [100, 5_000, 8_191, 8_192, 50_000, 65_536, 300_000, 1_000_000];
const KEYS = Array.from({ length: 2 * SIZES.length }, (_, index) => `key${index}`);
const bytesFor = (index: number): Buffer => Buffer.alloc(SIZES[index % SIZES.length]!, `value ${index}`);

let cache: Cache;

beforeAll(async () => {
  cache = await connect((await start(PATIENT_NODE)).url, { timeout: 60_000 });
});
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

test("set stores a large value as it was at the call, although the caller then overwrites it", async () => {
  await Promise.all(
    KEYS.map((key, index) => {
      const value = bytesFor(index);
      const stored = cache.set(key, value);
      value.fill(0);
      return stored;
    }),
  );

  for (const [index, key] of KEYS.entries())
    expect((await cache.get<Buffer>(key))!.equals(bytesFor(index))).toBe(true);
});

test("get returns each of many concurrent large values intact, and in memory of its own", async () => {
  await cache.setMany(KEYS.map((key, index) => [key, bytesFor(index)] as const));

  const rounds = await Promise.all([1, 2, 3, 4].map(() => cache.getMany<Buffer>(KEYS)));

  for (const [index, value] of rounds.flatMap((values) => [...values.entries()])) {
    expect(value!.equals(bytesFor(index))).toBe(true);
    expect(value!.buffer.byteLength).toBeLessThanOrEqual(Math.max(value!.length, Buffer.poolSize));
  }
});
