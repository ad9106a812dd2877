// The common interface of the benchmarked cache clients. Values are set and returned as strings, so that
// every client pays for decoding.

import type { Cache } from "../../index.ts";

export const OPERATIONS = [
  "get",
  "set",
  "add",
  "delete",
  "increment",
  "setAndWait",
  "getMany",
  "setMany",
] as const;
export type Operation = (typeof OPERATIONS)[number];

/** The calls that every load can make. Ringhold's `Cache` has them. */
export interface LoadTarget {
  /** A Redis client returns `null` for a miss, and a counter as text. */
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  /** Adds 1 to a counter, which it creates if needed. */
  increment(key: string): Promise<unknown>;
  /** Returns the values in the order of `keys`. */
  getMany(keys: readonly string[]): Promise<readonly unknown[]>;
  setMany(entries: readonly (readonly [string, string])[]): Promise<unknown>;
}

/** Sends a command to Redis. In a cluster, its first argument must be a key. */
export type Send = (command: readonly [name: string, ...args: (string | number)[]]) => Promise<unknown>;

/** A connected client of Ringhold, Redis or memcached. */
export interface Target extends LoadTarget {
  /** Sets the key only if it has no value. */
  add(key: string, value: string): Promise<unknown>;
  /** `set`, then wait for one replica (Redis `WAIT`). Only for clients that support it. */
  setAndWait?(key: string, value: string): Promise<unknown>;
  close(): Promise<void>;
  /** For other calls: Ringhold's client has `cache`, and a Redis client `send`. */
  readonly cache?: Cache;
  readonly send?: Send;
}

/** Serializable connection settings, with which a child process connects to the cache under test. */
export interface TargetSpec {
  readonly client: ClientName;
  /** `host:port` of the servers. */
  readonly addresses: readonly string[];
  /** The write consistency level. Only the Ringhold client uses it. */
  readonly write?: "async" | "quorum" | "all";
  /** The folder of the built checkout whose Ringhold client to use. @default this package */
  readonly checkout?: string;
  /** Whether a Redis client connects to one server instead of a Redis Cluster. @default false */
  readonly isStandalone?: boolean;
  /** Whether Ringhold's client has a near cache, or node-redis a client-side cache. @default false */
  readonly isNear?: boolean;
  /** Call timeout in milliseconds, for clients that support one. @default the client's */
  readonly timeoutMs?: number | undefined;
  /** The TTL of every written key, in whole milliseconds. @default none */
  readonly ttlMs?: number | undefined;
}

export const CLIENT_NAMES = ["null", "ringhold", "ioredis", "ioredis+auto", "node-redis", "memjs"] as const;
export type ClientName = (typeof CLIENT_NAMES)[number];

/** The systems of the rebalance benchmark. */
export const SUBJECT_NAMES = ["ringhold", "redis", "valkey-atomic"] as const;
