// A client process for the upgrade tests: the released SDK, the current SDK, or a Redis client. It generates
// load, checks every result, and tests the single-key guarantees (`promises.ts`). The parent process asks for
// a report after each upgrade step. At the end, the client verifies that no acknowledged write was lost.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Redis } from "ioredis6";
import type { LoadTarget } from "../../../src/benchmarks/load/client-interface.ts";
import { LoadGenerator } from "../../../src/benchmarks/traffic/load-generator.ts";
import type { Cache, connect } from "../../../src/index.ts";
import { keepPromises } from "./promises.ts";

/** The configuration that the parent process passes on the command line, as JSON. */
export interface CallerOrders {
  readonly name: string;
  /** The folder of the client's package; `undefined` for a Redis client. */
  readonly folder: string | undefined;
  readonly url: string;
  readonly secret: string | readonly string[] | undefined;
  /** The addresses of the nodes' Redis ports. */
  readonly redis: readonly string[];
}

/** What the client observed since its previous report. */
export interface CallerReport {
  readonly calls: number;
  /** Calls that failed, and answers that were wrong. */
  readonly wrong: readonly string[];
  /** The longest time without an answer. */
  readonly silenceMs: number;
}

/** Above the default, because a node can pause for over a second when CPU time is short. */
const CALL_TIMEOUT_MS = 5_000;
/** A light load, so that the nodes keep up even on a busy machine. */
const LOAD = { rate: 30, callers: 8, keys: 200, valueBytes: 200 };

const orders = JSON.parse(process.argv[2]!) as CallerOrders;
const seed = [...orders.name].reduce((sum, letter) => sum + letter.charCodeAt(0), 0);

const cache = orders.folder === undefined ? undefined : await connectWith(orders.folder);
const target = cache === undefined ? redisTarget() : below(cache);
// Redis clients make no increments, because a retry after a broken connection could count twice.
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
  const library = (await import(entry)) as { readonly connect: typeof connect };
  return library.connect(orders.url, {
    secret: orders.secret,
    timeout: CALL_TIMEOUT_MS,
    connectTimeout: 60_000,
  });
}

/** Prefixes all keys with this client's name, so that each client has its own keys. */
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

/** Retries an idempotent Redis command up to the SDK clients' timeout. A node gives up after two seconds. */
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
