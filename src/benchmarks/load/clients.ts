// Connects the cache clients that can be benchmarked. Third-party clients are loaded on demand.

import { createRequire } from "node:module";
import { join } from "node:path";
import { slotOfKey } from "../../base/hashing/hash.ts";
import { connect } from "../../index.ts";
import type { Target, TargetSpec } from "./client-interface.ts";
import { findPackage, loadPackage, notInstalled } from "./client-packages.ts";

const PACKAGES = {
  ioredis: "ioredis",
  "ioredis+auto": "ioredis",
  "node-redis": "redis",
  memjs: "memjs",
} as const;

/** Connects the client that `spec` names. Rejects if its package is missing or its servers do not answer. */
export async function openTarget(spec: TargetSpec): Promise<Target> {
  switch (spec.client) {
    case "null":
      return openNull();
    case "ringhold":
      return openRinghold(spec);
    case "ioredis":
    case "ioredis+auto":
      return spec.isStandalone ? openStandaloneIoredis(spec) : openIoredis(spec);
    case "node-redis":
      return openNodeRedis(spec);
    case "memjs":
      return openMemjs(spec);
  }
}

/** Returns whether the client's npm package is installed. */
export function hasClient(client: TargetSpec["client"]): boolean {
  return whyClientUnavailable(client) === undefined;
}

/** Returns how to install the client's npm package, or `undefined` if the client can be used. */
export function whyClientUnavailable(client: TargetSpec["client"]): string | undefined {
  if (client === "null" || client === "ringhold") return undefined;
  return findPackage(PACKAGES[client]) === undefined ? notInstalled(PACKAGES[client]) : undefined;
}

/** Returns an in-memory fake client, to measure the benchmark's own overhead. It answers asynchronously. */
function openNull(): Target {
  const values = new Map<string, string | undefined>();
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
  const write = (key: string, value: string | undefined): Promise<unknown> => {
    values.set(key, value);
    return get(key);
  };
  return {
    get,
    set: write,
    add: (key, value) => write(key, values.get(key) ?? value),
    delete: (key) => write(key, undefined),
    increment: (key) => write(key, `${Number(values.get(key) ?? 0) + 1}`),
    getMany: (keys) => Promise.all(keys.map(get)),
    setMany: (entries) => Promise.all(entries.map(([key, value]) => write(key, value))),
    close: async () => {},
  };
}

async function openRinghold({ addresses, write, timeoutMs, ttlMs, checkout }: TargetSpec): Promise<Target> {
  const open: typeof connect =
    checkout === undefined ? connect : createRequire(join(checkout, "package.json"))("ringhold").connect;
  const cache = await open(`ringhold://${addresses.join(",")}`, {
    timeout: timeoutMs ?? 5_000,
    ...(write === undefined ? {} : { write }),
  });
  const expiry = ttlMs === undefined ? undefined : { ttl: ttlMs };
  return {
    get: (key) => cache.get<string>(key),
    set: (key, value) => cache.set(key, value, expiry),
    add: (key, value) => cache.set(key, value, { ...expiry, ifAbsent: true }),
    delete: (key) => cache.delete(key),
    increment: (key) => cache.increment(key, 1, expiry),
    getMany: (keys) => cache.getMany<string>(keys),
    setMany: (entries) => cache.setMany(entries, expiry),
    close: () => cache.close(),
  };
}

/** The methods that ioredis and node-redis have in common. */
interface RedisClient {
  get(key: string): Promise<string | null>;
  set(key: string, value: string, ...expiry: readonly unknown[]): Promise<unknown>;
  del(key: string): Promise<number>;
  incr(key: string): Promise<number>;
  on(event: "error", listener: (error: Error) => void): void;
}

/** What differs between ioredis and node-redis. */
interface RedisDialect {
  /** The last arguments of `set` that give the key its TTL, and those that also require it to be absent. */
  readonly expiry: readonly unknown[];
  readonly ifAbsent: readonly unknown[];
  /** Gives a new counter its TTL. */
  readonly expire: (key: string) => Promise<unknown> | undefined;
}

function redisCalls(cluster: RedisClient, { expiry, ifAbsent, expire }: RedisDialect): Omit<Target, "close"> {
  return {
    get: (key) => cluster.get(key),
    set: (key, value) => cluster.set(key, value, ...expiry),
    add: (key, value) => cluster.set(key, value, ...ifAbsent),
    delete: (key) => cluster.del(key),
    increment: async (key) => (await cluster.incr(key)) === 1 && expire(key),
    getMany: (keys) => Promise.all(keys.map((key) => cluster.get(key))),
    setMany: (entries) => Promise.all(entries.map(([key, value]) => cluster.set(key, value, ...expiry))),
  };
}

/** The methods of the ioredis cluster client that the benchmarks use. */
export interface Ioredis extends RedisClient {
  readonly slots: readonly (readonly string[])[];
  pexpire(key: string, ms: number): Promise<unknown>;
  disconnect(): void;
  once(event: "ready", listener: () => void): void;
  nodes(role: "master"): readonly { pipeline(): IoredisPipeline; options: { host: string; port: number } }[];
}
interface IoredisPipeline {
  set(key: string, value: string, ...expiry: readonly unknown[]): IoredisPipeline;
  call(...command: readonly (string | number)[]): IoredisPipeline;
  exec(): Promise<unknown>;
}
type StandaloneIoredis = Omit<Ioredis, "slots" | "nodes">;
interface IoredisModule {
  readonly Redis: new (url: string, options: object) => StandaloneIoredis;
  readonly Cluster: new (nodes: readonly { host: string; port: number }[], options: object) => Ioredis;
}

/** Connects ioredis to a Redis Cluster, and resolves when the client is ready. */
export async function connectIoredis(addresses: readonly string[], options: object): Promise<Ioredis> {
  const { Cluster } = loadPackage("ioredis") as IoredisModule;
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
  const dialect = ioredisDialect(cluster, ttlMs);
  return {
    ...redisCalls(cluster, dialect),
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
        .set(key, value, ...dialect.expiry)
        .call("WAIT", 1, 1000)
        .exec();
    },
    close: async () => cluster.disconnect(),
  };
}

async function openStandaloneIoredis({ client, addresses, timeoutMs, ttlMs }: TargetSpec): Promise<Target> {
  const { Redis } = loadPackage("ioredis") as IoredisModule;
  const options = { enableAutoPipelining: client === "ioredis+auto", commandTimeout: timeoutMs };
  const redis = new Redis(`redis://${addresses[0]}`, options);
  redis.on("error", () => {});
  await new Promise<void>((resolve) => redis.once("ready", resolve));
  return { ...redisCalls(redis, ioredisDialect(redis, ttlMs)), close: async () => redis.disconnect() };
}

function ioredisDialect(redis: StandaloneIoredis, ttlMs: number | undefined): RedisDialect {
  if (ttlMs === undefined) return { expiry: [], ifAbsent: ["NX"], expire: () => undefined };
  return { expiry: ["PX", ttlMs], ifAbsent: ["PX", ttlMs, "NX"], expire: (key) => redis.pexpire(key, ttlMs) };
}

interface NodeRedis extends RedisClient {
  pExpire(key: string, ms: number): Promise<unknown>;
  connect(): Promise<unknown>;
  /** Replaces `disconnect` from version 5 on. */
  destroy?(): void;
  disconnect(): Promise<void>;
}
interface NodeRedisModule {
  createCluster(options: { rootNodes: readonly { url: string }[] }): NodeRedis;
}

async function openNodeRedis({ addresses, ttlMs }: TargetSpec): Promise<Target> {
  const { createCluster } = loadPackage("redis") as NodeRedisModule;
  const cluster = createCluster({ rootNodes: addresses.map((address) => ({ url: `redis://${address}` })) });
  cluster.on("error", () => {});
  await cluster.connect();
  // Version 4 knows only `PX` and `NX`, and ignores the newer options.
  const expiry = ttlMs === undefined ? [] : [{ expiration: { type: "PX", value: ttlMs }, PX: ttlMs }];
  return {
    ...redisCalls(cluster, {
      expiry,
      ifAbsent: [{ ...expiry[0], condition: "NX", NX: true }],
      expire: (key) => (ttlMs === undefined ? undefined : cluster.pExpire(key, ttlMs)),
    }),
    close: async () => (cluster.destroy ? cluster.destroy() : cluster.disconnect()),
  };
}

interface Memjs {
  get(key: string): Promise<{ value: Buffer | null }>;
  set(key: string, value: string, options: object): Promise<unknown>;
  add(key: string, value: string, options: object): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  increment(key: string, amount: number, options: object): Promise<unknown>;
  quit(): void;
}
interface MemjsModule {
  readonly Client: { create(servers: string): Memjs };
}

async function openMemjs({ addresses, ttlMs }: TargetSpec): Promise<Target> {
  const { Client } = loadPackage("memjs") as MemjsModule;
  const client = Client.create(addresses.join(","));
  const expiry = { expires: Math.ceil((ttlMs ?? 0) / 1_000) };
  const get = async (key: string) => (await client.get(key)).value?.toString();
  return {
    get,
    set: (key, value) => client.set(key, value, expiry),
    add: (key, value) => client.add(key, value, expiry),
    delete: (key) => client.delete(key),
    increment: (key) => client.increment(key, 1, { ...expiry, initial: 1 }),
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
