// The clients whose calls the report measures, each used as an application would: Ringhold stores objects,
// and the Redis clients store their JSON.

import { randomBytes } from "node:crypto";
import { createRequire } from "node:module";
import type { Redis } from "ioredis6";
import type { connect } from "../../../src/index.ts";
import { generateDocuments } from "../../lib/documents.ts";
import { VALUES } from "../../lib/sample-values.ts";
import { replicatedWrites, type Send } from "./replicated-writes.ts";

const require = createRequire(import.meta.url);
const TTL_SECONDS = 600;
/** Locks and loaded values have a new key in each call, so they must not last. */
const BRIEF_MS = 10_000;
/** No key reaches this limit, so that every call of the rate limiter writes. */
const LIMIT = { limit: 1_000_000, per: 60_000 } as const;
const LIMIT_SCRIPT = `local count = redis.call("incr", KEYS[1])
if count == 1 then redis.call("pexpire", KEYS[1], ARGV[2]) end
return count <= tonumber(ARGV[1])`;
const RELEASE_SCRIPT = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end`;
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
export type Operation = "get" | "set" | "increment" | "rateLimit" | "getOrSet" | "lock";
export type Calls = Readonly<Record<Operation, (key: string) => Promise<unknown>>>;

export interface Workload {
  readonly operation: Operation;
  /** Whether the sets take turns with several kinds of JSON documents, instead of storing a session. */
  readonly hasDocuments?: boolean;
  /** The size of a random text to store instead, which no client serializes. */
  readonly textBytes?: number;
  /** Whether a Redis client waits until a replica has each write. */
  readonly awaitsReplica?: boolean;
}

interface NodeRedis {
  get(key: string): Promise<string | null>;
  sendCommand(args: readonly string[]): Promise<unknown>;
}

interface RedisClient {
  get(key: string): Promise<string | null>;
  readonly write: Send;
}

/** Connects a client. The connection lasts until the process exits. */
export async function openClient(
  name: ClientName,
  addresses: readonly string[],
  workload: Workload,
): Promise<Calls> {
  const values = valuesOf(workload);
  let turn = 0;
  const value = (): unknown => values[turn++ % values.length];
  const url = `redis://${addresses[0]}`;
  switch (name) {
    case "ringhold":
    case "ringhold+async":
    case "ringhold+near":
      return openRinghold(addresses, value, name);
    case "ioredis":
    case "ioredis+auto": {
      const library: { Redis: typeof Redis } = require("ioredis6");
      const client = new library.Redis(url, { enableAutoPipelining: name === "ioredis+auto" });
      const write: Send = workload.awaitsReplica
        ? replicatedWrites(new library.Redis(url))
        : ([command, ...args]) => client.call(command, ...args);
      return redisCalls({ get: (key) => client.get(key), write }, value, workload);
    }
    case "node-redis+near": {
      const redis: { createClient(options: object): { connect(): Promise<NodeRedis> } } = require("redis6");
      const client = await redis.createClient({ url, ...CLIENT_SIDE_CACHE }).connect();
      const write: Send = (command) => client.sendCommand(command.map(String));
      return redisCalls({ get: (key) => client.get(key), write }, value, workload);
    }
  }
}

function valuesOf({ hasDocuments, textBytes }: Workload): readonly unknown[] {
  if (textBytes !== undefined) return [randomBytes(textBytes / 2).toString("hex")];
  return hasDocuments ? Object.values(generateDocuments()) : [VALUES.session];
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
    rateLimit: (key) => cache.rateLimit(key, LIMIT),
    getOrSet: (key) => cache.getOrSet(key, value, BRIEF_MS),
    lock: async (key) => (await cache.lock(key)).release(),
  };
}

/** `INCR` sets no TTL, and a miss lets every caller load. Ringhold's calls do more in both cases. */
async function redisCalls(
  { get, write }: RedisClient,
  value: () => unknown,
  { textBytes }: Workload,
): Promise<Calls> {
  const isJson = textBytes === undefined;
  const text = (): string => (isJson ? JSON.stringify(value()) : String(value()));
  const limit = String(await write(["script", "load", LIMIT_SCRIPT]));
  const release = String(await write(["script", "load", RELEASE_SCRIPT]));
  return {
    get: isJson ? async (key) => JSON.parse((await get(key)) ?? "null") : get,
    set: (key) => write(["set", key, text(), "EX", TTL_SECONDS]),
    increment: (key) => write(["incr", key]),
    rateLimit: (key) => write(["evalsha", limit, 1, key, LIMIT.limit, LIMIT.per]),
    getOrSet: async (key) => (await get(key)) ?? write(["set", key, text(), "PX", BRIEF_MS]),
    async lock(key) {
      await write(["set", key, process.pid, "PX", BRIEF_MS, "NX"]);
      await write(["evalsha", release, 1, key, process.pid]);
    },
  };
}
