// The single calls that the report measures, made as an application would: Ringhold stores objects, and the
// Redis clients store their JSON.

import { randomBytes } from "node:crypto";
import { Redis } from "ioredis6";
import type { Send, Target, TargetSpec } from "../../../src/benchmarks/load/client-interface.ts";
import type { Load } from "../../../src/benchmarks/load/load-driver.ts";
import type { Cache } from "../../../src/index.ts";
import { generateDocuments } from "../../lib/documents.ts";
import { VALUES } from "../../lib/sample-values.ts";
import { replicatedWrites } from "./replicated-writes.ts";

const TTL_SECONDS = 600;
/** Locks and loaded values have a new key in each call, so they must not last. */
const BRIEF_MS = 10_000;
/** No key reaches this limit, so that every call of the rate limiter writes. */
const LIMIT = { limit: 1_000_000, per: 60_000 } as const;
const LIMIT_SCRIPT = `local count = redis.call("incr", KEYS[1])
if count == 1 then redis.call("pexpire", KEYS[1], ARGV[2]) end
return count <= tonumber(ARGV[1])`;
const RELEASE_SCRIPT = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end`;
/** The large values of one row, which all fit into a node's default memory with those of the others. */
const TEXTS_BYTES_MAX = 10_000_000;

export type Operation = "get" | "set" | "increment" | "rateLimit" | "getOrSet" | "lock";
type Calls = Readonly<Record<Operation, (key: string) => Promise<unknown>>>;

export interface Workload {
  readonly operation: Operation;
  /** Whether the sets take turns with several kinds of JSON documents, instead of storing a session. */
  readonly hasDocuments?: boolean;
  /** The size of a random text to store instead, which no client serializes. */
  readonly textBytes?: number;
  /** Whether a Redis client waits until a replica has each write. */
  readonly awaitsReplica?: boolean;
}

/** Writes the keys that the workload reads, and returns its calls. */
export async function prepareCalls(target: Target, spec: TargetSpec, workload: Workload): Promise<Load> {
  const { operation, hasDocuments, textBytes, awaitsReplica } = workload;
  const values = valuesOf(workload);
  let turn = 0;
  const value = (): unknown => values[turn++ % values.length];
  const write = awaitsReplica ? replicatedWrites(new Redis(`redis://${spec.addresses[0]}`)) : target.send;
  const calls =
    write === undefined
      ? ringholdCalls(target.cache!, value) // it is not a Redis client
      : await redisCalls({ get: target.get, write }, value, workload);
  const isCounter = operation === "increment" || operation === "rateLimit";
  const length = isCounter ? 5_000 : Math.min(200, Math.floor(TEXTS_BYTES_MAX / (textBytes ?? 1)));
  // Asynchronous writes take turns with default ones, which would have to repair shared keys.
  const suffix = spec.write === "async" ? "-async" : "";
  const prefix = `${operation}${suffix}:${textBytes ?? (hasDocuments ? "document" : "small")}`;
  const keys = Array.from({ length }, (_, index) => `${prefix}:${index}`);
  if (operation === "get") for (const key of keys) await calls.set(key);
  const needsNewKeys = operation === "getOrSet" || operation === "lock";
  let made = 0;
  const make = async (): Promise<void> => {
    const key = needsNewKeys ? `${operation}:${process.pid}:${made++}` : keys[made++ % length]!;
    const answer = await calls[operation](key);
    if (operation === "get" && !answer) throw new Error("A stored key is missing");
  };
  return { make };
}

function valuesOf({ hasDocuments, textBytes }: Workload): readonly unknown[] {
  if (textBytes !== undefined) return [randomBytes(textBytes / 2).toString("hex")];
  return hasDocuments ? Object.values(generateDocuments()) : [VALUES.session];
}

function ringholdCalls(cache: Cache, value: () => unknown): Calls {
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
  { get, write }: Pick<Target, "get"> & { readonly write: Send },
  value: () => unknown,
  { textBytes }: Workload,
): Promise<Calls> {
  const isJson = textBytes === undefined;
  const text = (): string => (isJson ? JSON.stringify(value()) : String(value()));
  const limit = String(await write(["script", "load", LIMIT_SCRIPT]));
  const release = String(await write(["script", "load", RELEASE_SCRIPT]));
  return {
    get: isJson ? async (key) => JSON.parse(String(await get(key))) : get,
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
