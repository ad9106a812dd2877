// The node lifecycle: resolves options, binds ports, builds the shell, and shuts down. Embedding programs use
// `startServer` (through `startNode`, which adds a client); the command line uses `openServer`, which does
// not wait for a cluster.
//
// A node ends in one of three ways:
// - stop: graceful shutdown, so that it can restart under the same name without a failed call. New requests
//   are rejected so that clients fail over, in-flight requests are answered (up to a timeout), and then the
//   links close. Clients that still wait retry on another node, and retried writes are deduplicated.
// - leave: transfers its slots first, then stops.
// - a bug: the core threw. It is never stepped again, and everything closes at once: peers treat it as a
//   crash.

import type { Server } from "node:http";
import type { Server as NetServer } from "node:net";
import { type Address, formatAddress } from "../base/address.ts";
import { CacheError } from "../base/errors.ts";
import { formatDuration } from "../base/units.ts";
import type { NodeStatus } from "../core/status.ts";
import { loadHashes } from "../io/hashes.ts";
import { clearTimeout, setTimeout } from "../io/timers.ts";
import type { CreateCore } from "./core-factory.ts";
import { pageAnswer } from "./dashboard/routes.ts";
import { advertisedAddress, holdConnections, listen } from "./links/listen.ts";
import { nameByAddress } from "./node-name.ts";
import { NodeShell, type ShellSetup } from "./node-shell.ts";
import { createHttpServer, type HttpPages, servePages, type Verdict } from "./observability/http.ts";
import { createLogger, harmless, type NodeLogger } from "./observability/logger.ts";
import { isWildcardHost, type NodeOptions, type ResolvedNodeOptions, resolveNodeOptions } from "./options.ts";
import { warnOfMemory } from "./resources/entry-memory.ts";
import { affordableConnections } from "./resources/file-descriptors.ts";
import { Credentials } from "./security/credentials.ts";
import { secureContext } from "./security/tls.ts";
import type { Snapshots } from "./snapshots.ts";
import { deferred, until } from "./wait.ts";

/** How long a stop waits for requests in flight. Most end within a replica's timeout (150 ms). */
const DRAIN_MS_MAX = 2_000;
/** How long a stop waits for links to close; they cut themselves after a second. */
const CLOSE_MS_MAX = 1_500;
/** How long `leave` waits for the slots to be handed over, unless told otherwise. */
const LEAVE_MS_DEFAULT = 300_000;

/** A node that listens. */
export interface RunningServer {
  readonly id: string;
  /** `host:port` that others reach it at. */
  readonly address: string;
  /** For `connect`: `ringhold://host:port`. */
  readonly url: string;
  /** `host:port` for Redis clients; `undefined` when the node has no Redis server. */
  readonly redisAddress: string | undefined;
  /**
   * Resolves once the node is in the ring and answers. Rejects with ERR_CLOSED, or the bug, when it ends
   * before.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves when the node has ended: to `undefined` after a stop, to the error after a bug or when its last
   * snapshot could not be written. Never rejects.
   */
  readonly ended: Promise<Error | undefined>;
  /** The node, and the cluster as it sees it, now. */
  status(): NodeStatus;
  /** Secrets and certificates as they are now: for clients of the same process. */
  readonly credentials: Pick<Credentials, "secrets" | "tls">;
  /** By seed: why the last discovery round found no cluster there. Empty once a cluster is found. */
  seedErrors(): ReadonlyMap<string, Error>;
  /**
   * Hands the slots over to the other nodes, leaves the ring for good, and stops.
   *
   * @throws {CacheError} ERR_TIMEOUT when that takes longer than `timeoutMs` (default 5 minutes); the node
   * goes on trying. ERR_CLOSED when it ends before it has left.
   */
  leave(options?: { readonly timeoutMs?: number }): Promise<void>;
  /**
   * Stops, after {@link RunningServer.leave} when `leaveOnStop` is set. Idempotent: joins a stop in progress.
   */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a node and resolves as soon as it listens; {@link RunningServer.ready} tells when it is in the ring.
 * It keeps looking for the nodes that `join` names for as long as it runs.
 *
 * @param createCore replaces the core; for tests
 * @throws {CacheError} ERR_INVALID_OPTION naming the option (`listen` also when the address cannot be bound)
 */
export async function openServer(options: NodeOptions = {}, createCore?: CreateCore): Promise<RunningServer> {
  return NodeServer.open(resolveNodeOptions(options, nameByAddress), createCore);
}

/**
 * Starts a node and resolves once it is in the ring and answers.
 *
 * @param createCore replaces the core; for tests
 * @throws {CacheError} ERR_INVALID_OPTION naming the option (`listen` also when the address cannot be bound);
 * ERR_UNAUTHORIZED or ERR_PROTOCOL when every seed refuses this node; ERR_UNREACHABLE when there was no
 * cluster within `readyTimeout`, naming who did not answer and why; ERR_TIMEOUT when the cluster answered but
 * did not take the node in
 */
export async function startServer(
  options: NodeOptions = {},
  createCore?: CreateCore,
): Promise<RunningServer> {
  const resolved = resolveNodeOptions(options, nameByAddress);
  const server = await NodeServer.open(resolved, createCore);
  try {
    await server.readyWithin(resolved.readyTimeoutMs);
    return server;
  } catch (error) {
    // It is not in the ring: there is nothing to hand over, whatever `leaveOnStop` says.
    await server.close();
    throw error;
  }
}

class NodeServer implements RunningServer {
  readonly id: string;
  readonly address: string;
  readonly url: string;
  readonly #options: ResolvedNodeOptions;
  readonly #credentials: Credentials;
  readonly #snapshots: Snapshots | undefined;
  readonly #logger: NodeLogger;
  readonly #http: Server;
  readonly #shell: NodeShell;
  readonly #ready = deferred<void>();
  readonly #released = deferred<void>();
  readonly #ended = deferred<Error | undefined>();
  /** Set while `readyWithin` waits; called when the start cannot succeed. */
  #failStart: ((error: CacheError) => void) | undefined;
  #isReady = false;
  #bug: Error | undefined;
  #stopping: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  /**
   * Binds the ports first, because the core must know its address. Early connections are held until the node
   * is built.
   */
  static async open(options: ResolvedNodeOptions, createCore?: CreateCore): Promise<NodeServer> {
    const hashes = await loadHashes();
    const logger = harmless(options.logger ?? createLogger(options.logLevel, options.name));
    // Before listening: a node with invalid credential files must never be reachable.
    const credentials = new Credentials(options, logger);
    const connectionsMax = affordableConnections(options.connectionsMax);
    if (connectionsMax < options.connectionsMax) {
      const facts = { connectionsMax, option: options.connectionsMax };
      logger.warn(facts, "fewer connections than connectionsMax: the limit of open files is low");
    }
    warnOfMemory(options.memoryBytes, logger);
    const snapshots =
      options.data === undefined || createCore !== undefined
        ? undefined
        : await (await import("./snapshots.ts")).Snapshots.open(options.data, { options, hashes, logger });
    try {
      return await NodeServer.#listen({
        options,
        credentials,
        connectionsMax,
        hashes,
        logger,
        createCore,
        snapshots,
      });
    } catch (error) {
      await snapshots?.abandon();
      throw error;
    }
  }

  /** Holds early connections until the node is built. */
  static async #listen(prepared: Omit<ShellSetup, "address" | "redis">): Promise<NodeServer> {
    const { options, credentials, connectionsMax } = prepared;
    const redisModule = options.redis === undefined ? undefined : await import("../redis/redis-server.ts");
    const http = createHttpServer({ tls: credentials.tls, connectionsMax });
    const held = [holdConnections(http)];
    const bound = await listen(http, options.listen);
    let redis: ShellSetup["redis"];
    try {
      const address = advertisedAddress(bound, options.advertise);
      if (redisModule !== undefined && options.redis !== undefined) {
        const server = redisModule.createRedisListener(credentials.tls && secureContext(credentials.tls));
        held.push(holdConnections(server));
        const redisAt = await listenForRedis(server, options.redis, address);
        redis = { server, address: redisAt, RedisServer: redisModule.RedisServerHandle };
      }
      const setup = { ...prepared, address: formatAddress(address), redis };
      const handOver = held.map((release) => release());
      const node = new NodeServer(http, setup);
      for (const each of handOver) each();
      return node;
    } catch (error) {
      redis?.server.close();
      http.close();
      throw error;
    }
  }

  constructor(http: Server, setup: ShellSetup) {
    const { options, address, logger } = setup;
    this.id = options.name;
    this.address = address;
    this.url = `ringhold://${address}`;
    this.#options = options;
    this.#credentials = setup.credentials;
    this.#snapshots = setup.snapshots;
    this.#logger = logger;
    this.#http = http;
    // Avoids unhandled rejections when the caller does not await these.
    this.#ready.promise.catch(() => {});
    this.#released.promise.catch(() => {});
    this.#shell = new NodeShell(setup, {
      onChange: () => this.#onChange(),
      onReleased: () => this.#onReleased(),
      onFatal: (error) => this.#onBug(error),
    });
    servePages(http, this.#pages(), {
      isSecured: setup.credentials.isSecured,
      accessOf: (name, secret) => setup.credentials.accessOf(name, secret),
      onWrongSecret: (remoteAddress) => this.#shell.wrongSecret(remoteAddress),
      onEntitled: (remoteAddress) => this.#shell.entitled(remoteAddress),
    });
    this.#shell.start(http);
    logger.info({ address, seeds: options.seeds, cluster: options.cluster }, "listening");
  }

  get ready(): Promise<void> {
    return this.#ready.promise;
  }

  get ended(): Promise<Error | undefined> {
    return this.#ended.promise;
  }

  get redisAddress(): string | undefined {
    return this.#shell.redisAddress;
  }

  get credentials(): Pick<Credentials, "secrets" | "tls"> {
    return this.#credentials;
  }

  status(): NodeStatus {
    return this.#shell.status();
  }

  seedErrors(): ReadonlyMap<string, Error> {
    return this.#shell.genesisId === "" ? this.#shell.seedErrors() : new Map();
  }

  /**
   * Waits for {@link RunningServer.ready}. Rejects after the timeout (0 for none), or when every seed refuses
   * this node.
   */
  async readyWithin(timeoutMs: number): Promise<void> {
    const failed = deferred<never>();
    this.#failStart = failed.reject;
    const onLate = () => failed.reject(this.#lateError(timeoutMs));
    const timer = timeoutMs > 0 ? setTimeout(onLate, timeoutMs) : undefined;
    try {
      await Promise.race([this.ready, failed.promise]);
    } finally {
      clearTimeout(timer);
      this.#failStart = undefined;
    }
  }

  async leave({ timeoutMs = LEAVE_MS_DEFAULT } = {}): Promise<void> {
    if (this.#closing !== undefined) throw this.#closedError();
    await this.#leaveRing(timeoutMs);
    await this.close();
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** {@link RunningServer.stop} without leaving first. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #stop(): Promise<void> {
    // A node that never was in the ring has nothing to hand over, and one that is closing has no time to.
    if (this.#options.leaveOnStop && this.#isReady && this.#closing === undefined) {
      try {
        await this.#leaveRing(LEAVE_MS_DEFAULT);
      } catch (error) {
        this.#logger.warn({ err: error }, "stopping although the slots were not handed over");
      }
    }
    await this.close();
  }

  async #leaveRing(timeoutMs: number): Promise<void> {
    const late = deferred<never>();
    const timer = setTimeout(() => {
      const text = `Node ${this.id} has not handed its slots over within ${formatDuration(timeoutMs)}`;
      late.reject(new CacheError("ERR_TIMEOUT", `${text}: ${this.status().verdict}`));
    }, timeoutMs);
    try {
      this.#shell.leave();
      await Promise.race([this.#released.promise, late.promise]);
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Drains and shuts down. Client links close before peer links, because the last writes still need
   * replicating.
   */
  async #close(): Promise<void> {
    this.#logger.info({}, "stopping");
    this.#http.close();
    if (this.#bug === undefined) {
      this.#shell.drain();
      await until(() => this.#bug !== undefined || this.#shell.isDrained, DRAIN_MS_MAX);
    }
    this.#shell.closeClients();
    await until(() => this.#shell.clientCount === 0, CLOSE_MS_MAX);
    // No final snapshot after a bug: the state may be corrupt.
    const lineage = this.#bug === undefined ? this.#shell.lineage : undefined;
    this.#shell.closePeers();
    await until(() => this.#shell.peerLinkCount === 0, CLOSE_MS_MAX);
    this.#shell.stop();
    this.#http.closeAllConnections();
    const snapshotFailure = await this.#snapshots?.finish(lineage);
    this.#logger.info({}, "stopped");
    const error = this.#bug ?? this.#closedError();
    this.#ready.reject(error);
    this.#released.reject(error);
    this.#ended.resolve(this.#bug ?? snapshotFailure);
  }

  #onChange(): void {
    if (this.#isReady || this.#closing !== undefined) return;
    const { genesisId, refusal } = this.#shell;
    if (genesisId === "" && refusal !== undefined) this.#failStart?.(this.#refusedError(refusal));
    if (!this.#shell.isReady) return;
    this.#isReady = true;
    this.#logger.info({ address: this.address }, "ready");
    this.#ready.resolve();
  }

  /** An operator may have ordered the leave remotely, so there may be no local caller to close the node. */
  #onReleased(): void {
    this.#released.resolve();
    void this.close();
  }

  #onBug(error: unknown): void {
    this.#bug = error instanceof Error ? error : new Error(String(error));
    void this.close();
  }

  #pages(): HttpPages {
    return {
      health: () =>
        this.#bug === undefined
          ? { isGood: true, line: "ok" }
          : { isGood: false, line: "stopped by a bug, see the log" },
      ready: () => this.#readiness(),
      safe: async () => {
        const { isSafe, verdict } = await this.#shell.checkSafety();
        return { isGood: isSafe, line: verdict };
      },
      status: () => this.status(),
      metrics: (options) => this.#shell.metrics(options),
      browser: (request) => pageAnswer(request, this.#shell.page),
    };
  }

  #readiness(): Verdict {
    if (this.#closing !== undefined) return { isGood: false, line: "not ready: stopping" };
    if (this.#shell.genesisId === "")
      return { isGood: false, line: "not ready: no cluster yet, see the log" };
    const { isReady, verdict } = this.status();
    return { isGood: isReady, line: isReady ? "ready" : `not ready: ${verdict}` };
  }

  #closedError(): CacheError {
    return new CacheError("ERR_CLOSED", `Node ${this.id} has been stopped`);
  }

  #refusedError(first: CacheError): CacheError {
    const message = `The cluster refuses node ${this.id}: ${this.#seedReasons()}`;
    return new CacheError(first.code, message, { details: this.#seedDetails(), cause: first });
  }

  #lateError(timeoutMs: number): CacheError {
    const within = `within ${formatDuration(timeoutMs)}`;
    if (this.#shell.genesisId !== "")
      return new CacheError(
        "ERR_TIMEOUT",
        `Node ${this.id} was not in the ring ${within}: ${this.status().verdict}`,
      );
    const message = `Node ${this.id} found no cluster ${within}, and does not bootstrap one until all its seeds answer`;
    return new CacheError("ERR_UNREACHABLE", `${message}: ${this.#seedReasons()}`, {
      details: this.#seedDetails(),
    });
  }

  #seedReasons(): string {
    const reasons = [...this.seedErrors().values()].map(({ message }) => message);
    return reasons.length === 0 ? "no seed has answered yet" : reasons.join("; ");
  }

  #seedDetails(): { readonly seeds: Readonly<Record<string, string>> } {
    const reasons = [...this.seedErrors()].map(([seed, { message }]) => [seed, message]);
    return { seeds: Object.fromEntries(reasons) };
  }
}

/** Binds the Redis server's port. On a wildcard it is reached at the node's own host. */
async function listenForRedis(server: NetServer, redis: Address, node: Address): Promise<Address> {
  const bound = await listen(server, redis, "redis");
  return { host: isWildcardHost(bound.host) ? node.host : bound.host, port: bound.port };
}
