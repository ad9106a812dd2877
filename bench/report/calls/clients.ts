// The clients whose calls the report measures, each used as an application would: Ringhold stores objects,
// and the Redis clients store their JSON.

import { createRequire } from "node:module";
import type { connect } from "../../../src/index.ts";
import { generateDocuments } from "../../lib/documents.ts";
import { VALUES } from "../../lib/sample-values.ts";

const require = createRequire(import.meta.url);
const TTL_SECONDS = 600;
const RINGHOLD_OPTIONS = {
  ringhold: {},
  "ringhold+async": { write: "async" },
  "ringhold+near": { near: true },
} as const;
const CLIENT_SIDE_CACHE = {
  RESP: 3,
  clientSideCache: { ttl: 0, maxEntries: 0, evictPolicy: "LRU" },
} as const;

export type ClientName = keyof typeof RINGHOLD_OPTIONS | "ioredis" | "ioredis+auto" | "node-redis+near";
export type Operation = "get" | "set" | "increment";
export type Calls = Readonly<Record<Operation, (key: string) => Promise<unknown>>>;

export interface Workload {
  readonly operation: Operation;
  /** Whether the sets take turns with several kinds of JSON documents, instead of storing a session. */
  readonly hasDocuments?: boolean;
}

interface RedisClient {
  get(key: string): Promise<string>;
  set(key: string, value: string, ...options: readonly unknown[]): Promise<unknown>;
  incr(key: string): Promise<number>;
}

/** Connects a client. The connection lasts until the process exits. */
export async function openClient(
  name: ClientName,
  addresses: readonly string[],
  workload: Workload,
): Promise<Calls> {
  const values = workload.hasDocuments ? Object.values(generateDocuments()) : [VALUES.session];
  let turn = 0;
  const value = (): unknown => values[turn++ % values.length];
  const text = (): string => JSON.stringify(value());
  const url = `redis://${addresses[0]}`;
  switch (name) {
    case "ringhold":
    case "ringhold+async":
    case "ringhold+near":
      return openRinghold(addresses, value, name);
    case "ioredis":
    case "ioredis+auto": {
      const { Redis }: { Redis: new (url: string, options: object) => RedisClient } = require("ioredis6");
      const client = new Redis(url, { enableAutoPipelining: name === "ioredis+auto" });
      return redisCalls(client, (key) => client.set(key, text(), "EX", TTL_SECONDS));
    }
    case "node-redis+near": {
      const redis: { createClient(options: object): { connect(): Promise<RedisClient> } } = require("redis6");
      const client = await redis.createClient({ url, ...CLIENT_SIDE_CACHE }).connect();
      return redisCalls(client, (key) => client.set(key, text(), { EX: TTL_SECONDS }));
    }
  }
}

async function openRinghold(
  addresses: readonly string[],
  value: () => unknown,
  name: keyof typeof RINGHOLD_OPTIONS,
): Promise<Calls> {
  // Load the built package rather than the sources, because that is what applications run.
  const library: { connect: typeof connect } = require("ringhold");
  const cache = await library.connect({ seeds: addresses, ...RINGHOLD_OPTIONS[name] });
  return {
    get: (key) => cache.get(key),
    set: (key) => cache.set(key, value(), 1_000 * TTL_SECONDS),
    increment: (key) => cache.increment(key, 1, "1m"),
  };
}

/** `INCR` sets no TTL, unlike Ringhold's increment. A rate limiter would need a further command for that. */
function redisCalls(client: RedisClient, set: Calls["set"]): Calls {
  return {
    get: async (key) => JSON.parse(await client.get(key)),
    set,
    increment: (key) => client.incr(key),
  };
}
