// The option `records` on a real node: every way to store a value uses it, and every way to read one decodes
// it, whatever the reader's options are.

import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cache, connect, type EmbeddedNode, startNode } from "../../../../src/index.ts";

const ROWS = Array.from({ length: 100 }, (_, id) => ({ id, aLongPropertyName: true, at: new Date(id) }));
/** The test's rows fit within this limit when encoded as records, but not when encoded as maps. */
const VALUE_BYTES_MAX = 2_048;

let node: EmbeddedNode;
let writer: Cache;
let plain: Cache;
let near: Cache;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0", replicas: 1, valueBytesMax: VALUE_BYTES_MAX });
  writer = await connect(node.url, { timeout: 20_000, records: true });
  plain = await connect(node.url, { timeout: 20_000 });
  near = await connect(node.url, { timeout: 20_000, near: true, buffers: true });
});

afterAll(async () => {
  await Promise.all([writer?.close(), plain?.close(), near?.close()]);
  await node?.stop();
});

test("A client writes no records without the option", async () => {
  await expect(plain.set("rows", ROWS)).rejects.toMatchObject({ code: "ERR_TOO_LARGE" });
});

test.each<[string, (key: string) => Promise<unknown>]>([
  ["set", (key) => writer.set(key, ROWS)],
  ["set with tags", (key) => writer.set(key, ROWS, { tags: ["rows"] })],
  ["setMany", (key) => writer.setMany([[key, ROWS]])],
  ["getOrSet", (key) => writer.getOrSet(key, () => ROWS)],
  ["a transaction", (key) => writer.transaction((tx) => tx.set(key, ROWS))],
  ["a view", (key) => writer.view(key[0]!).set(key.slice(1), ROWS)],
])("Other clients read the records that %s stored", async (key, store) => {
  await store(key);

  await expect.poll(() => plain.get(key), { timeout: 20_000 }).toEqual(ROWS);
  expect(await plain.getOrSet(key, () => [])).toEqual(ROWS);
  expect([await near.get(key), await near.get(key)]).toEqual([ROWS, ROWS]);
  expect(await plain.take(key)).toEqual(ROWS);
});
