// Connects the cache clients that can be benchmarked. Third-party clients are loaded on demand.

import { createRequire } from "node:module";
import { join } from "node:path";
import { slotOfKey } from "../../base/hashing/hash.ts";
import { connect } from "../../index.ts";
import type { Send, Target, TargetSpec } from "./client-interface.ts";
import { loadPackage } from "./client-packages.ts";

const CLIENT_SIDE_CACHE = {
  RESP: 3,
  clientSideCache: { ttl: 0, maxEntries: 0, evictPolicy: "LRU" },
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
      return openIoredis(spec);
    case "node-redis":
      return openNodeRedis(spec);
    case "memjs":
      return openMemjs(spec);
  }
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

async function openRinghold(spec: TargetSpec): Promise<Target> {
  const { addresses, write, timeoutMs, ttlMs, checkout, isNear } = spec;
  const open: typeof connect =
    checkout === undefined ? connect : createRequire(join(checkout, "package.json"))("ringhold").connect;
  const cache = await open({ seeds: addresses, timeout: timeoutMs, write, near: isNear });
  const expiry = ttlMs === undefined ? undefined : { ttl: ttlMs };
  return {
    cache,
    get: (key) => cache.get(key),
    set: (key, value) => cache.set(key, value, expiry),
    add: (key, value) => cache.set(key, value, { ...expiry, ifAbsent: true }),
    delete: (key) => cache.delete(key),
    increment: (key) => cache.increment(key, 1, expiry),
    getMany: (keys) => cache.getMany(keys),
    setMany: (entries) => cache.setMany(entries, expiry),
    close: () => cache.close(),
  };
}

interface RedisClient {
  get(key: string): Promise<string | null>;
  on(event: "error", listener: () => void): void;
}

/** A read uses the client's own `get`, because only that looks into its client-side cache. */
function redisCalls(
  client: RedisClient,
  send: Send,
  { ttlMs, isStandalone }: TargetSpec,
): Omit<Target, "close"> {
  const expiry = expiryOf(ttlMs);
  const get = (key: string): Promise<unknown> => client.get(key);
  const set = (key: string, value: string): Promise<unknown> => send(["set", key, value, ...expiry]);
  return {
    send,
    get,
    set,
    add: (key, value) => send(["set", key, value, ...expiry, "NX"]),
    delete: (key) => send(["del", key]),
    increment: async (key) => (await send(["incr", key])) === 1 && ttlMs && send(["pexpire", key, ttlMs]),
    // A command cannot span the hash slots of a cluster, and MSET gives no TTL.
    getMany: (keys) => Promise.all(keys.map(get)),
    setMany: (entries) =>
      isStandalone && ttlMs === undefined
        ? send(["mset", ...entries.flat()])
        : Promise.all(entries.map(([key, value]) => set(key, value))),
  };
}

function expiryOf(ttlMs: number | undefined): (string | number)[] {
  return ttlMs === undefined ? [] : ["PX", ttlMs];
}

/** The methods of ioredis that the benchmarks use. Only its cluster client has `slots` and `nodes`. */
interface Ioredis extends RedisClient {
  readonly slots: readonly (readonly string[])[];
  readonly options: { readonly host: string; readonly port: number };
  nodes(role: "master"): readonly Ioredis[];
  call(...command: readonly (string | number)[]): Promise<unknown>;
  pipeline(commands: readonly (readonly (string | number)[])[]): { exec(): Promise<unknown> };
  disconnect(): void;
  once(event: "ready", listener: () => void): void;
}
type IoredisModule = Record<"Redis" | "Cluster", new (servers: unknown, options: object) => Ioredis>;

async function openIoredis(spec: TargetSpec): Promise<Target> {
  const { Redis, Cluster } = loadPackage("ioredis") as IoredisModule;
  const urls = spec.addresses.map((address) => `redis://${address}`);
  const options = { enableAutoPipelining: spec.client === "ioredis+auto" };
  const redisOptions = { commandTimeout: spec.timeoutMs };
  const client = spec.isStandalone
    ? new Redis(urls[0], { ...options, ...redisOptions })
    : new Cluster(urls, { ...options, redisOptions });
  client.on("error", () => {});
  await new Promise<void>((resolve) => client.once("ready", resolve));
  return {
    ...redisCalls(client, (command) => client.call(...command), spec),
    // Sends SET and WAIT to the key's master in one pipeline, so that both take a single round trip.
    async setAndWait(key, value) {
      const [address] = client.slots[slotOfKey(key)] ?? [];
      const master = client
        .nodes("master")
        .find(({ options: { host, port } }) => `${host}:${port}` === address);
      if (master === undefined) throw new Error("ioredis knows no Redis master for the slot of this key");
      const set = ["set", key, value, ...expiryOf(spec.ttlMs)];
      return master.pipeline([set, ["wait", 1, 1000]]).exec();
    },
    close: async () => client.disconnect(),
  };
}

interface NodeRedis extends RedisClient {
  /** The cluster client takes the key and whether the command only reads, before the command. */
  sendCommand(...args: readonly unknown[]): Promise<unknown>;
  connect(): Promise<unknown>;
  /** Replaces `disconnect` from version 5 on. */
  destroy?(): void;
  disconnect(): Promise<void>;
}
type NodeRedisModule = Record<"createClient" | "createCluster", (options: object) => NodeRedis>;

async function openNodeRedis(spec: TargetSpec): Promise<Target> {
  const { createClient, createCluster } = loadPackage("redis") as NodeRedisModule;
  const rootNodes = spec.addresses.map((address) => ({ url: `redis://${address}` }));
  const options = spec.isNear ? CLIENT_SIDE_CACHE : {};
  const client = spec.isStandalone
    ? createClient({ ...rootNodes[0], ...options })
    : createCluster({ rootNodes, ...options });
  client.on("error", () => {});
  await client.connect();
  const send: Send = (command) => {
    const words = command.map(String);
    return spec.isStandalone ? client.sendCommand(words) : client.sendCommand(words[1], false, words);
  };
  return {
    ...redisCalls(client, send, spec),
    close: async () => (client.destroy ? client.destroy() : client.disconnect()),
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
