// Warm-up: runs the common calls on a throwaway cluster inside this process, before the real node starts. V8
// compiles each function on its first use, and interprets it until it has run many times. Under a small CPU
// quota, doing that while serving clients would delay requests by more than half a second.
//
// The cluster has two nodes on free loopback ports, with a random secret. Some calls use the write mode `all`
// or the read mode `quorum`, which run the same code as calls during a node failure. Simulating a real
// failure would need three nodes, and starting those took 9 s with a quota of 0.25 cores.

import { randomBytes } from "node:crypto";
import { type Cache, connect } from "../../index.ts";
import { unlessAborted } from "../../io/time/abort-signals.ts";
import { openServer, type RunningServer } from "../../server/node.ts";

/** Rounds of warm-up calls. This is enough for V8's baseline compiler to compile the hot functions. */
const ROUNDS = 150;
const KEYS = 50;
const VALUE = "x".repeat(200);

/**
 * Starts a throwaway cluster, makes `rounds` rounds of calls, and stops it. Returns how many calls succeeded.
 *
 * @throws the signal's reason if it aborts; any error that keeps the cluster from starting
 */
export async function warmUp(signal: AbortSignal, rounds = ROUNDS): Promise<number> {
  const secret = randomBytes(16).toString("hex");
  const options = { listen: "127.0.0.1:0", memory: "2mb", secret, stopTimeout: 0 };
  const nodes: RunningServer[] = [];
  let cache: Cache | undefined;
  try {
    for (const name of ["warm-up-1", "warm-up-2"]) {
      const node = await openServer({ ...options, name, join: nodes[0]?.address });
      nodes.push(node);
      await unlessAborted(node.ready, signal);
    }
    cache = await connect(nodes[0]!.url, { secret });
    let succeeded = 0;
    for (let round = 0; round < rounds; round++) {
      signal.throwIfAborted();
      succeeded += await makeCalls(cache, round);
    }
    return succeeded;
  } finally {
    await cache?.close();
    await Promise.all(nodes.map((node) => node.stop()));
  }
}

/** Makes one round of concurrent reads and writes, and returns how many succeeded. */
async function makeCalls(cache: Cache, round: number): Promise<number> {
  const key = (offset: number): string => `key:${(round + offset) % KEYS}`;
  const results = await Promise.allSettled([
    cache.set(key(0), VALUE),
    cache.set(key(1), VALUE, { write: "all" }),
    cache.get(key(2)),
    cache.get(key(KEYS - 1)),
    cache.get(key(KEYS - 2), { read: "quorum" }),
    cache.increment(`count:${round % (2 * KEYS)}`),
  ]);
  return results.filter(({ status }) => status === "fulfilled").length;
}
