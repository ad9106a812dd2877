// The common interface of the benchmarked cache clients. Values are set and returned as strings, so that
// every client pays for decoding.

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

/** A connected client of Ringhold, Redis or memcached. */
export interface Target {
  get(key: string): Promise<string | null | undefined>;
  set(key: string, value: string): Promise<unknown>;
  /** Sets the key only if it has no value. */
  add?(key: string, value: string): Promise<unknown>;
  delete?(key: string): Promise<unknown>;
  /** Adds 1 to a counter, which it creates if needed. */
  increment?(key: string): Promise<unknown>;
  /** Returns the values in the order of `keys`. */
  getMany(keys: readonly string[]): Promise<readonly (string | null | undefined)[]>;
  setMany(entries: readonly (readonly [string, string])[]): Promise<unknown>;
  /** `set`, then wait for one replica (Redis `WAIT`). Only for clients that support it. */
  setAndWait?(key: string, value: string): Promise<unknown>;
  close(): Promise<void>;
}

/** Serializable connection settings, with which a child process connects to the cache under test. */
export interface TargetSpec {
  readonly client: ClientName;
  /** `host:port` of the servers. */
  readonly addresses: readonly string[];
  /** The servers' process ids, for measuring their CPU time. */
  readonly pids: readonly number[];
  /** The write consistency level. Only the Ringhold client uses it. */
  readonly write?: "async" | "quorum" | "all";
  /** The folder of the built checkout whose Ringhold client to use. @default this package */
  readonly checkout?: string;
  /** Whether ioredis connects to one server instead of a Redis Cluster. @default false */
  readonly isStandalone?: boolean;
  /** Call timeout in milliseconds, for clients that support one. */
  readonly timeoutMs?: number | undefined;
  /** The TTL of every written key, in whole milliseconds. @default none */
  readonly ttlMs?: number | undefined;
}

export const CLIENT_NAMES = ["null", "ringhold", "ioredis", "ioredis+auto", "node-redis", "memjs"] as const;
export type ClientName = (typeof CLIENT_NAMES)[number];
