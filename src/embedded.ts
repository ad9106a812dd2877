// The embedded node that `startNode` returns: a node inside the calling process, with its own client. That
// client is an ordinary one with the node as its seed. It connects through a socket, so it fails over like
// any other client when the node is down.

import { optionError } from "./base/errors.ts";
import { Cache } from "./client/cache.ts";
import type { CacheOptions } from "./client/calls/options.ts";
import { ClientDriver } from "./client/driver/client-driver.ts";
import type { NodeStatus } from "./core/status.ts";
import { ownClientOptions } from "./hosting/backend.ts";
import { warn } from "./hosting/warn.ts";
import { loadHashes } from "./io/hashes.ts";
import type { RunningServer } from "./server/node.ts";
import type { NodeOptions } from "./server/options.ts";

/** Options of an embedded node's cache: those of `connect`, except the cluster name and credentials. */
export type NodeCacheOptions = Omit<CacheOptions, "secret" | "user" | "tls" | "cluster">;

/** A node that runs in this process. */
export interface EmbeddedNode {
  readonly id: string;
  /** For {@link connect}: `ringhold://host:port`. */
  readonly url: string;
  /** `host:port` for Redis clients; `undefined` when the node runs no Redis (RESP) server. */
  readonly redisAddress: string | undefined;
  /**
   * Returns a cache connected to the node's cluster. Without options, every call returns the same cache, or a
   * new one if that was closed. With options, every call returns a new cache. {@link EmbeddedNode.stop}
   * closes them all.
   */
  cache(options?: NodeCacheOptions): Cache;
  /** Returns the node's status and its view of the cluster. */
  status(): NodeStatus;
  /**
   * Transfers the node's slots to the other nodes, leaves the ring permanently, then stops. Idempotent: a
   * second call waits for the first to finish.
   */
  leave(): Promise<void>;
  /**
   * Closes the caches and stops the node, which can later rejoin under the same name. Idempotent: a second
   * call waits for the first to finish.
   */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a node in this process and resolves once it is in the ring and serves requests.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming the option; ERR_UNREACHABLE, ERR_UNAUTHORIZED, ERR_PROTOCOL
 * or ERR_TIMEOUT when it could not join the cluster
 * @example
 * ```ts
 * import { startNode } from "ringhold";
 * const node = await startNode({ listen: "127.0.0.1:7400" });
 * const cache = node.cache();
 * await cache.set("greeting", "hello");
 * ```
 */
export async function startNode(options: NodeOptions = {}): Promise<EmbeddedNode> {
  // Imported lazily, so that client-only programs do not load the server.
  const { startServer } = await import("./server/node.ts");
  await checkWorkerHasSeeds(options);
  const server = await startServer(options, { onBusyLoop: warn });
  const { cluster } = options;
  const hashes = await loadHashes();
  // The client defaults to `unref: true`, because the running node already keeps the process alive.
  const openDriver = (given: NodeCacheOptions) =>
    new ClientDriver(ownClientOptions(server, { unref: true, ...given, cluster }), hashes);
  const driver = openDriver({});
  const node = new Embedded(server, driver, openDriver);
  // Return the node even if its own client cannot connect in time. The client keeps retrying.
  await driver.ready(CACHE_READY_MS_MAX);
  return node;
}

/** Refuses the node of a `node:cluster` worker that joins no other, because workers would share no data. */
async function checkWorkerHasSeeds(options: NodeOptions): Promise<void> {
  if (!(await import("node:cluster")).default.isWorker) return;
  const { listen, join, bootstrap } = options;
  if (!String(listen).endsWith(":0") || join?.length || bootstrap) return;
  throw optionError(
    "join",
    "This worker's node has no seeds, so other workers would not share its cache or its locks: " +
      "use createCache() or set join, or set bootstrap: true if this is intended",
  );
}

/** How long `startNode` waits for its client to connect to the node, which normally takes milliseconds. */
const CACHE_READY_MS_MAX = 2_000;

type OpenDriver = (options: NodeCacheOptions) => ClientDriver;

class Embedded implements EmbeddedNode {
  readonly #server: RunningServer;
  readonly #openDriver: OpenDriver;
  readonly #others = new Set<Cache>();
  #driver: ClientDriver;
  #cache: Cache;
  #leaving: Promise<void> | undefined;
  #isOver = false;

  constructor(server: RunningServer, driver: ClientDriver, openDriver: OpenDriver) {
    this.#server = server;
    this.#openDriver = openDriver;
    this.#driver = driver;
    this.#cache = new Cache(this.#driver);
  }

  get id(): string {
    return this.#server.id;
  }

  get redisAddress(): string | undefined {
    return this.#server.redisAddress;
  }

  get url(): string {
    return this.#server.url;
  }

  cache(options?: NodeCacheOptions): Cache {
    if (options !== undefined) {
      const other = new Cache(this.#openDriver(options));
      this.#others.add(other);
      return other;
    }
    // If the application has closed the default cache (for example with `await using`), open a new one.
    if (this.#driver.isClosed && !this.#isOver) {
      this.#driver = this.#openDriver({});
      this.#cache = new Cache(this.#driver);
    }
    return this.#cache;
  }

  status(): NodeStatus {
    return this.#server.status();
  }

  leave(): Promise<void> {
    this.#leaving ??= this.#leave();
    return this.#leaving;
  }

  async #leave(): Promise<void> {
    try {
      await this.#server.leave();
    } catch (error) {
      // Leaving timed out. Forget the failed promise, so that the next `leave()` tries again.
      this.#leaving = undefined;
      throw error;
    }
    this.#isOver = true;
    await this.#closeCaches();
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#closeCaches();
    await this.#server.stop();
  }

  async #closeCaches(): Promise<void> {
    await Promise.all([this.#cache, ...this.#others].map((cache) => cache.close()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}
