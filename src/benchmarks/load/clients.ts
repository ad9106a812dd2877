// Connects the cache clients that can be benchmarked. Third-party clients are loaded on demand with
// `require`. TypeScript does not resolve `require` calls, so these packages remain optional.

import { createRequire } from "node:module";
import { slotOfKey } from "../../base/hash.ts";
import { connect } from "../../index.ts";
import type { Target, TargetSpec } from "./client-interface.ts";

const require = createRequire(import.meta.url);

/** Connects the client that `spec` names. Rejects if its package is missing or its servers do not answer. */
export async function openTarget(spec: TargetSpec): Promise<Target> {
  switch (spec.client) {
    case "null":
      return openNull();
    case "ringhold":
      return openRinghold(spec);
    case "ioredis":
    case "ioredis+auto":
      return openIoredis(spec);
    case "node-redis":
      return openNodeRedis(spec);
    case "memjs":
      return openMemjs(spec);
  }
}

/** Returns whether the client's npm package is installed. */
export function hasClient(client: TargetSpec["client"]): boolean {
  if (client === "null" || client === "ringhold") return true;
  const packages = {
    ioredis: "ioredis6",
    "ioredis+auto": "ioredis6",
    "node-redis": "redis6",
    memjs: "memjs",
  };
  try {
    require.resolve(packages[client]);
    return true;
  } catch {
    return false;
  }
}

/** Returns an in-memory fake client, to measure the benchmark's own overhead. It answers asynchronously. */
function openNull(): Target {
  const values = new Map<string, string>();
  let due: (() => void)[] = [];
  const answer = () => {
    const ready = due;
    due = [];
    for (const resolve of ready) resolve();
  };
  const get = (key: string) =>
    new Promise<string | undefined>((resolve) => {
      if (due.length === 0) setImmediate(answer);
      due.push(() => resolve(values.get(key)));
    });
  return {
    get,
    set: async (key, value) => values.set(key, value),
    getMany: (keys) => Promise.all(keys.map(get)),
    setMany: async (entries) => {
      for (const [key, value] of entries) values.set(key, value);
    },
    close: async () => {},
  };
}

async function openRinghold({ addresses, write, timeoutMs, ttlMs }: TargetSpec): Promise<Target> {
  const cache = await connect(`ringhold://${addresses.join(",")}`, {
    timeout: timeoutMs ?? 5_000,
    ...(write === undefined ? {} : { write }),
  });
  const expiry = ttlMs === undefined ? undefined : { ttl: ttlMs };
  return {
    get: (key) => cache.get<string>(key),
    set: (key, value) => cache.set(key, value, expiry),
    getMany: (keys) => cache.getMany<string>(keys),
    setMany: (entries) => cache.setMany(entries, expiry),
    close: () => cache.close(),
  };
}

/** The methods that ioredis and node-redis have in common. */
interface RedisClient {
  get(key: string): Promise<string | null>;
  set(key: string, value: string, ...expiry: readonly unknown[]): Promise<unknown>;
  on(event: "error", listener: (error: Error) => void): void;
}

function redisCalls(cluster: RedisClient, expiry: readonly unknown[]): Omit<Target, "close"> {
  return {
    get: (key) => cluster.get(key),
    set: (key, value) => cluster.set(key, value, ...expiry),
    getMany: (keys) => Promise.all(keys.map((key) => cluster.get(key))),
    setMany: (entries) => Promise.all(entries.map(([key, value]) => cluster.set(key, value, ...expiry))),
  };
}

/** The methods of the ioredis cluster client that the benchmarks use. */
export interface Ioredis extends RedisClient {
  readonly slots: readonly (readonly string[])[];
  del(key: string): Promise<number>;
  incr(key: string): Promise<number>;
  disconnect(): void;
  once(event: "ready", listener: () => void): void;
  nodes(role: "master"): readonly { pipeline(): IoredisPipeline; options: { host: string; port: number } }[];
}
interface IoredisPipeline {
  set(key: string, value: string, ...expiry: readonly unknown[]): IoredisPipeline;
  call(...command: readonly (string | number)[]): IoredisPipeline;
  exec(): Promise<unknown>;
}
interface IoredisModule {
  readonly Cluster: new (nodes: readonly { host: string; port: number }[], options: object) => Ioredis;
}

/** Connects ioredis to a Redis Cluster, and resolves when the client is ready. */
export async function connectIoredis(addresses: readonly string[], options: object): Promise<Ioredis> {
  const { Cluster } = require("ioredis6") as IoredisModule;
  const cluster = new Cluster(hostsOf(addresses), options);
  cluster.on("error", () => {});
  await new Promise<void>((resolve) => cluster.once("ready", resolve));
  return cluster;
}

async function openIoredis({ client, addresses, timeoutMs, ttlMs }: TargetSpec): Promise<Target> {
  const cluster = await connectIoredis(addresses, {
    enableAutoPipelining: client === "ioredis+auto",
    ...(timeoutMs === undefined ? {} : { redisOptions: { commandTimeout: timeoutMs } }),
  });
  const expiry = ttlMs === undefined ? [] : ["PX", ttlMs];
  return {
    ...redisCalls(cluster, expiry),
    // Sends SET and WAIT to the key's master in one pipeline, so that both take a single round trip.
    setAndWait(key, value) {
      const [address] = cluster.slots[slotOfKey(key)] ?? [];
      const master = cluster
        .nodes("master")
        .find(({ options }) => `${options.host}:${options.port}` === address);
      if (master === undefined)
        return Promise.reject(new Error("ioredis knows no Redis master for the slot of this key"));
      return master
        .pipeline()
        .set(key, value, ...expiry)
        .call("WAIT", 1, 1000)
        .exec();
    },
    close: async () => cluster.disconnect(),
  };
}

interface NodeRedis extends RedisClient {
  connect(): Promise<unknown>;
  destroy(): void;
}
interface NodeRedisModule {
  createCluster(options: { rootNodes: readonly { url: string }[] }): NodeRedis;
}

async function openNodeRedis({ addresses, ttlMs }: TargetSpec): Promise<Target> {
  const { createCluster } = require("redis6") as NodeRedisModule;
  const cluster = createCluster({ rootNodes: addresses.map((address) => ({ url: `redis://${address}` })) });
  cluster.on("error", () => {});
  await cluster.connect();
  const expiry = ttlMs === undefined ? [] : [{ expiration: { type: "PX", value: ttlMs } }];
  return { ...redisCalls(cluster, expiry), close: async () => cluster.destroy() };
}

interface Memjs {
  get(key: string): Promise<{ value: Buffer | null }>;
  set(key: string, value: string, options: object): Promise<unknown>;
  quit(): void;
}
interface MemjsModule {
  readonly Client: { create(servers: string): Memjs };
}

async function openMemjs({ addresses, ttlMs }: TargetSpec): Promise<Target> {
  const { Client } = require("memjs") as MemjsModule;
  const client = Client.create(addresses.join(","));
  const expiry = { expires: Math.ceil((ttlMs ?? 0) / 1_000) };
  const get = async (key: string) => (await client.get(key)).value?.toString();
  return {
    get,
    set: (key, value) => client.set(key, value, expiry),
    getMany: (keys) => Promise.all(keys.map(get)),
    setMany: (entries) => Promise.all(entries.map(([key, value]) => client.set(key, value, expiry))),
    close: async () => client.quit(),
  };
}

function hostsOf(addresses: readonly string[]): { host: string; port: number }[] {
  return addresses.map((address) => {
    const colon = address.lastIndexOf(":");
    return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) };
  });
}
