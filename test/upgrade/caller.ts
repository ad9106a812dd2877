// One client in a process of its own: of the released package or of the present one, or a Redis client at the
// nodes' Redis ports. It makes a load whose every call is judged, and keeps promises of its own to itself
// (`promises.ts`). Its parent asks what has happened after each step, and at the end whether everything that
// was acknowledged is there.

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { Redis } from "ioredis6";
import { LoadGenerator, type LoadTarget } from "../../src/benchmarks/traffic/load-generator.ts";
import type { Cache, CacheError, connect } from "../../src/index.ts";
import { keepPromises } from "./promises.ts";

/** What the parent tells it on the command line, as JSON. */
export interface CallerOrders {
  readonly name: string;
  /** The folder of the client's package; `undefined` for a Redis client. */
  readonly folder: string | undefined;
  readonly url: string;
  /** Of the Redis ports. */
  readonly redis: readonly string[];
}

/** What happened since the last question. */
export interface CallerReport {
  readonly calls: number;
  /** Calls that failed, and answers that were wrong. */
  readonly wrong: readonly string[];
  /** The longest time without an answer. */
  readonly silenceMs: number;
}

/** Generous: nodes share a busy machine with the clients. How long callers really waited is reported. */
const CALL_TIMEOUT_MS = 60_000;
/** So little that nodes are not short of time even on a machine that does other things as well. */
const LOAD = { rate: 30, callers: 8, keys: 200, valueBytes: 200 };

const orders = JSON.parse(process.argv[2]!) as CallerOrders;
const seed = [...orders.name].reduce((sum, letter) => sum + letter.charCodeAt(0), 0);

const cache = orders.folder === undefined ? undefined : await connectWith(orders.folder);
const target = cache === undefined ? redisTarget() : below(cache);
// What a Redis client repeats because its connection broke may count twice.
const mix = { get: 60, set: 30, delete: 5, increment: cache === undefined ? 0 : 5 };
const load = new LoadGenerator(target, { ...LOAD, seed, mix });
await load.fill();
load.start();
const other = orders.name === "old" ? "new" : "old";
const promises = cache === undefined ? undefined : keepPromises(cache, orders.name, other);

process.on("disconnect", () => process.exit());
process.on("message", (question) => void answer(question as "report" | "end"));
process.send!("ready");

async function answer(question: "report" | "end"): Promise<void> {
  const wrong: string[] = [];
  if (question === "end") {
    await Promise.all([load.stop(), promises?.stop()]);
    const { lost, phantoms, examples } = await load.verify();
    if (lost + phantoms > 0) wrong.push(`${lost} writes lost, ${phantoms} phantoms: ${examples.join("; ")}`);
  }
  const result = load.takeResult();
  const { failed, staleReads, skipped } = result;
  if (failed > 0) wrong.push(`${failed} calls failed: ${result.failures.join("; ")}`);
  if (staleReads > 0) wrong.push(`${staleReads} reads were stale: ${result.staleExamples.join("; ")}`);
  if (skipped > 0) wrong.push(`${skipped} calls were never made`);
  const kept = promises?.take();
  const report: CallerReport = {
    calls: result.calls + (kept?.calls ?? 0),
    wrong: [...wrong, ...(kept?.broken ?? [])],
    silenceMs: result.silenceMaxMs,
  };
  process.send!(report);
}

async function connectWith(folder: string): Promise<Cache> {
  const entry = pathToFileURL(join(folder, "dist", "src", "index.js")).href;
  // The released package has less than this type says; nothing of that is called here.
  const library = (await import(entry)) as { readonly connect: typeof connect };
  return patient(
    await library.connect(orders.url, { timeout: CALL_TIMEOUT_MS, connectTimeout: CALL_TIMEOUT_MS }),
  );
}

/**
 * The same cache, which repeats what was refused for want of time, as the manual says: that tells something
 * of this machine, and nothing of upgrades.
 */
function patient(cache: Cache): Cache {
  const repeat = async (call: () => unknown): Promise<unknown> => {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        const { code, applied, details } = error as CacheError;
        if (code !== "ERR_OVERLOADED" || applied === "maybe") throw error;
        await sleep(Number(details.retryAfterMs ?? 100));
      }
    }
  };
  return new Proxy(cache, {
    get(target, name) {
      const method: unknown = Reflect.get(target, name, target);
      if (typeof method !== "function") return method;
      if (name === "keys") return method.bind(target);
      return (...values: unknown[]) => repeat(() => method.apply(target, values));
    },
  });
}

/** The cache below a prefix, so that every caller has keys of its own. */
function below(cache: Cache): LoadTarget {
  const own = (key: string) => `${orders.name}/${key}`;
  return {
    get: (key) => cache.get(own(key)),
    set: (key, value) => cache.set(own(key), value),
    delete: (key) => cache.delete(own(key)),
    increment: (key) => cache.increment(own(key)),
    getMany: (keys) => cache.getMany(keys.map(own)),
    setMany: (entries) => cache.setMany(entries.map(([key, value]) => [own(key), value] as const)),
  };
}

function redisTarget(): LoadTarget {
  const nodes = orders.redis.map((address) => {
    const { hostname: host, port } = new URL(`redis://${address}`);
    return { host, port: Number(port) };
  });
  const redis = new Redis.Cluster(nodes, {
    clusterRetryStrategy: () => 100,
    retryDelayOnFailover: 100,
    maxRedirections: 100,
    keyPrefix: `${orders.name}/`,
  });
  redis.on("error", () => {});
  const get = async (key: string) => (await untilAnswered(() => redis.get(key))) ?? undefined;
  const set = (key: string, value: string) => untilAnswered(() => redis.set(key, value));
  return {
    get,
    set,
    delete: (key) => untilAnswered(() => redis.del(key)),
    increment: (key) => redis.incr(key),
    getMany: (keys) => Promise.all(keys.map(get)),
    setMany: (entries) => Promise.all(entries.map(([key, value]) => set(key, value))),
  };
}

/** Gives an idempotent Redis command as long as the other callers have: a node gives up after two seconds. */
async function untilAnswered<T>(command: () => Promise<T>): Promise<T> {
  const deadlineMs = performance.now() + CALL_TIMEOUT_MS;
  for (;;) {
    try {
      return await command();
    } catch (error) {
      if (!(error as Error).message.startsWith("TIMEOUT") || performance.now() > deadlineMs) throw error;
    }
  }
}
