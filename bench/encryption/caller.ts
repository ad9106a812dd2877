// The client process of the encryption benchmark. For each order, it makes calls and reports their number.

import assert from "node:assert";
import { readFileSync } from "node:fs";
import { drive } from "../../src/benchmarks/load/load-driver.ts";
import { connect } from "../../src/index.ts";

export interface Order {
  readonly call: "get" | "set";
  readonly valueBytes: number;
  readonly callers: number;
  readonly ms: number;
}

const KEYS_PER_CALLER = 8;

const [url, secret, caFile] = process.argv.slice(2);
const tls = caFile === undefined ? false : { ca: readFileSync(caFile, "utf8") };
const cache = await connect(url!, { secret, tls, timeout: 30_000, connectTimeout: 30_000 });

async function countCalls({ call, valueBytes, callers, ms }: Order): Promise<number> {
  const value = Buffer.alloc(valueBytes, "value");
  const keys = Array.from({ length: callers * KEYS_PER_CALLER }, (_, index) => `${valueBytes}:${index}`);
  const make = (index: number): Promise<unknown> => {
    const key = keys[index % keys.length]!;
    return call === "set" ? cache.set(key, value) : cache.get(key).then((found) => assert(found));
  };
  const { calls, failures } = await drive({ ms, callers, make });
  assert.deepEqual(failures, {});
  return calls;
}

process.on("message", async (order: Order) => process.send!(await countCalls(order)));
process.on("disconnect", () => process.exit());
process.send!(0);
