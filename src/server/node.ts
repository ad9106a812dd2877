// The node lifecycle: resolves options, binds ports, builds the node's components, and shuts down. Embedding
// programs use `startServer` (through `startNode`, which adds a client); the command line uses `openServer`,
// which does not wait for a cluster.
//
// A node ends in one of three ways:
// - stop: graceful shutdown. The node first transfers its slots if needed (see `stopTimeout`). New
//   requests are rejected so that clients fail over, in-flight requests are answered (up to a timeout), and
//   then the links close. Clients that still wait retry on another node, and retried writes are deduplicated.
// - leave: transfers its slots first, then stops.
// - a bug: the node's state machine threw. Everything closes at once, and peers treat that as a crash.

import type { Server } from "node:http";
import type { Server as NetServer } from "node:net";
import { type Address, formatAddress } from "../base/connection/address.ts";
import { CacheError } from "../base/errors.ts";
import { formatDuration } from "../base/text/units.ts";
import type { SafetyVerdict } from "../core/lifecycle/safe-to-stop-check.ts";
import { isInRing } from "../core/messages/members.ts";
import { type NodeStatus, verdictWordOf } from "../core/status.ts";
import { loadHashes } from "../io/hashes.ts";
import { readNow } from "../io/time/clock.ts";
import { deferred, until, withTimeout } from "./async-helpers.ts";
import { pageAnswer } from "./dashboard/routes.ts";
import type { InProcessReads } from "./in-process-reads.ts";
import { advertisedAddress, bindAddress, holdConnections, listen } from "./links/listen.ts";
import { NodeComponents, type ShellSetup } from "./node-components.ts";
import type { FinalState, NodeHosting } from "./node-hosting.ts";
import { nameByAddress } from "./node-name.ts";
import { adaptLogger } from "./observability/application-logger.ts";
import { answerPage, createHttpServer, type HttpPages, servePages } from "./observability/http.ts";
import { createLogger, type NodeLogger } from "./observability/logger.ts";
import { isWildcardHost, type NodeOptions, type ResolvedNodeOptions, resolveNodeOptions } from "./options.ts";
import { warnIfMemoryLimitLow } from "./resources/entry-allocator.ts";
import { affordableConnections } from "./resources/file-descriptors.ts";
import { RestoredStore } from "./restored-store.ts";
import { filterStatus } from "./security/authorization.ts";
import { Credentials } from "./security/credentials.ts";
import { secureContext } from "./security/tls.ts";
import type { Snapshots } from "./snapshots.ts";

/** How long a stop waits for requests in flight. Most end within a replica's timeout (150 ms). */
const DRAIN_MS_MAX = 2_000;
/** How long shutdown waits for connections to close. A connection destroys its socket after a second. */
const CLOSE_MS_MAX = 1_500;
/** Default timeout for `leave` to transfer the node's slots. */
const LEAVE_MS_DEFAULT = 300_000;

/**
 * Starts a node and resolves as soon as it listens; {@link RunningServer.ready} resolves once it has joined a
 * cluster. The node keeps retrying the seeds in `join` for as long as it runs.
 *
 * @throws {CacheError} ERR_INVALID_OPTION for an invalid option, or an address that cannot be bound
 */
export async function openServer(
  options: NodeOptions = {},
  hosting: NodeHosting = {},
): Promise<RunningServer> {
  return RunningServer.open(resolveNodeOptions(options, nameByAddress), hosting);
}

/**
 * Starts a node and resolves once it has joined a cluster and serves requests. After `readyTimeout` it also
 * resolves, with a warning, if the node is still copying data or the cluster is unavailable.
 *
 * @throws {CacheError} ERR_INVALID_OPTION for an invalid option, or an address that cannot be bound;
 * ERR_UNAUTHORIZED or ERR_PROTOCOL when every seed refuses this node; ERR_UNREACHABLE when no cluster was
 * found within `readyTimeout`; ERR_TIMEOUT when the cluster answered but did not admit the node in that time
 */
export async function startServer(
  options: NodeOptions = {},
  hosting: NodeHosting = {},
): Promise<RunningServer> {
  const resolved = resolveNodeOptions(options, nameByAddress);
  const server = await RunningServer.open(resolved, hosting);
  try {
    await server.readyWithin(resolved.readyTimeoutMs);
    return server;
  } catch (error) {
    // Close without handing data over, even with `leaveOnStop`: the node never joined, so it owns no data.
    await server.close();
    throw error;
  }
}

export class RunningServer {
  readonly id: string;
  /** The advertised `host:port`, at which other nodes and clients reach this node. */
  readonly address: string;
  /** The URL to pass to `connect`: `ringhold://host:port`. */
  readonly url: string;
  /** `host:port` for Redis clients; `undefined` when the node has no Redis server. */
  readonly redisAddress: string | undefined;
  /** The zone that the node was started with; "" for none. */
  readonly zone: string;
  /** The node's current secrets and certificates, for clients in the same process. */
  readonly credentials: Pick<Credentials, "secrets" | "tls">;
  readonly #options: ResolvedNodeOptions;
  readonly #snapshots: Snapshots | undefined;
  readonly #logger: NodeLogger;
  readonly #http: Server;
  readonly #shell: NodeComponents;
  readonly #ready = deferred<void>();
  readonly #released = deferred<void>();
  readonly #ended = deferred<Error | undefined>();
  /**
   * Resolves once the node has joined the cluster and serves requests. If the node ends first, rejects with
   * ERR_CLOSED or with the internal error that stopped it.
   */
  readonly ready: Promise<void> = this.#ready.promise;
  /**
   * Resolves when the node has ended: to `undefined` after a clean stop, or to the error after a bug or a
   * failed final snapshot. Never rejects.
   */
  readonly ended: Promise<Error | undefined> = this.#ended.promise;
  /** Makes the pending `readyWithin` call reject. It is `undefined` while no such call is pending. */
  #failStart: ((error: CacheError) => void) | undefined;
  /** Set once the node has stopped, if its entries can start a successor. */
  finalState: FinalState | undefined;
  /** Set once the node has stopped: how far its entries can be trusted. */
  stopKind: FinalState["stop"];
  #isReady = false;
  #bug: Error | undefined;
  #stopping: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  /** Loads the credentials and the snapshot, then binds the ports and builds the node. */
  static async open(options: ResolvedNodeOptions, hosting: NodeHosting): Promise<RunningServer> {
    const hashes = await loadHashes();
    const logger = adaptLogger(
      hosting.loggerOf?.(options.name) ?? options.logger ?? createLogger(options.logLevel, options.name),
    );
    // Load credentials before listening: a node with invalid credential files must never be reachable.
    const credentials = new Credentials(options, logger);
    const budget = affordableConnections(options.connectionsMax);
    const { connectionsMax } = budget;
    if (connectionsMax < options.connectionsMax) {
      const facts = { connectionsMax, option: options.connectionsMax };
      logger.warn(facts, "connectionsMax is reduced because the open file limit is low: raise ulimit -n");
    }
    warnIfMemoryLimitLow(options.memoryBytes, logger);
    const setup = { options, hashes, logger };
    await hosting.store?.reuse(setup, hosting.inherited);
    const restored = hosting.store ?? new RestoredStore(setup);
    const snapshots =
      options.data === undefined
        ? undefined
        : await (await import("./snapshots.ts")).Snapshots.open(options.data, restored, {
            ...setup,
            credentials,
          });
    try {
      const prepared = { ...setup, ...budget, credentials, hosting, restored, snapshots };
      return await RunningServer.#listen(prepared);
    } catch (error) {
      await snapshots?.finish(undefined);
      throw error;
    }
  }

  /** Binds the ports, then builds the node with the bound address. Connections are queued in between. */
  static async #listen(prepared: Omit<ShellSetup, "address" | "redis">): Promise<RunningServer> {
    const { options, credentials, connectionsMax, reservedMax } = prepared;
    const redisModule = options.redis === undefined ? undefined : await import("../redis/redis-server.ts");
    // One more, so that the connection limiter can make room for it.
    const http = createHttpServer({ tls: credentials.tls, connectionsMax: connectionsMax + reservedMax + 1 });
    const held = [holdConnections(http)];
    const { host } = advertisedAddress(options.listen, options.advertise);
    const bound = await listen(http, bindAddress(options.listen, host));
    let redis: ShellSetup["redis"];
    try {
      const address = advertisedAddress({ host, port: bound.port }, options.advertise);
      if (redisModule !== undefined && options.redis !== undefined) {
        const server = redisModule.createRedisListener(credentials.tls && secureContext(credentials.tls));
        held.push(holdConnections(server));
        const redisAt = await listenForRedis(server, options.redis, address);
        const port = prepared.hosting.advertisedRedisPort ?? redisAt.port;
        redis = { server, address: { ...redisAt, port }, RedisServer: redisModule.RedisServerHandle };
      }
      const setup = { ...prepared, address: formatAddress(address), redis };
      const handOver = held.map((release) => release());
      const node = new RunningServer(http, setup);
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
    this.zone = options.zone;
    this.#options = options;
    this.credentials = setup.credentials;
    this.#snapshots = setup.snapshots;
    this.#logger = logger;
    this.#http = http;
    // Avoid unhandled rejections when the caller does not await these promises.
    this.#ready.promise.catch(() => {});
    this.#released.promise.catch(() => {});
    this.#shell = new NodeComponents(setup, {
      onChange: () => this.#onChange(),
      onReleased: () => this.#onReleased(),
      onFatal: (error) => this.#onBug(error),
      answerPage: (target, access) => answerPage(this.#pages(), target, access),
    });
    this.redisAddress = this.#shell.redis?.address;
    const { gate } = this.#shell.endpoint;
    servePages(http, this.#pages(), {
      isSecured: setup.credentials.isSecured,
      accessOf: (name, secret) => setup.credentials.accessOf(name, secret, "http"),
      accessProved: (proof) => setup.credentials.accessProved(proof),
      maybeRefuseLogin: (remoteAddress) => gate.maybeRefuse(remoteAddress, false),
      onWrongSecret: (remoteAddress) => gate.recordAuthFailure(remoteAddress),
      onAuthenticated: (remoteAddress) => gate.markAuthenticated(remoteAddress),
    });
    this.#shell.start(http);
    if (setup.hosting.isUnref) this.#shell.unref(http);
    logger.info({ address, seeds: options.seeds, cluster: options.cluster }, "listening");
  }

  /** Returns the current status of this node and its view of the cluster, as served at `/status`. */
  status(): NodeStatus {
    return this.#shell.status();
  }

  /** The cluster ID; "" without a cluster. */
  get clusterId(): string {
    return this.#shell.core.clusterId;
  }

  /** Asks the members whether the cluster can lose a node, as `/safez` does. */
  checkSafety(): Promise<SafetyVerdict> {
    return this.#shell.checkSafety();
  }

  /** Grants no free lock until its lease has passed since `lostMs`, when earlier locks were lost. */
  withholdLocks(lostMs: number): void {
    this.#shell.core.withholdLocks(lostMs);
  }

  /** Reads the node's own replica of a key, for clients in the same process. */
  readonly readOwnReplica: InProcessReads["read"] = (key, want) => this.#shell.inProcessReads.read(key, want);

  /** For each seed address, why the last attempt to join through it failed. Empty once a cluster is found. */
  seedErrors(): ReadonlyMap<string, Error> {
    return this.clusterId === "" ? this.#shell.seedDiscovery.problems : new Map();
  }

  /** Waits until the node is ready. Rejects on timeout (0 for none), or if all seeds refuse the node. */
  async readyWithin(timeoutMs: number): Promise<void> {
    const failed = deferred<never>();
    this.#failStart = failed.reject;
    const outcome = Promise.race([this.ready, failed.promise]);
    try {
      await (timeoutMs > 0 ? withTimeout(outcome, timeoutMs, () => this.#lateError(timeoutMs)) : outcome);
    } catch (error) {
      const isLate = error instanceof CacheError && error.code === "ERR_TIMEOUT";
      if (!isLate || !this.#mayStartUnready()) throw error;
      this.#logger.warn(
        { verdict: this.status().verdict },
        "readyTimeout has passed: startup continues while this node gets ready",
      );
    } finally {
      this.#failStart = undefined;
    }
  }

  /**
   * Transfers the node's slots to the other nodes, leaves the ring permanently, and stops.
   *
   * @throws {CacheError} ERR_TIMEOUT after `timeoutMs` (default 5 minutes), though the node keeps trying;
   * ERR_CLOSED when the node ends before it has left
   */
  async leave({ timeoutMs = LEAVE_MS_DEFAULT } = {}): Promise<void> {
    if (this.#closing !== undefined) throw this.#closedError();
    await this.#leaveRing(timeoutMs);
    await this.close();
  }

  /**
   * Stops the node. Idempotent. The node first transfers its slots if `leaveOnStop` is set, or if the cluster
   * cannot spare it: keys have fewer than three replicas, or another member is unhealthy.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Shuts the node down without leaving the ring first. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /**
   * Whether startup should succeed although the node is not ready. A failed startup makes a supervisor
   * restart the process. That would prolong an outage if the cluster needs this node to replace a lost one.
   * It would also make a node that is copying data start the copy again.
   */
  #mayStartUnready(): boolean {
    const { id, change, members, slotsWarming, slotsUnavailable } = this.status();
    if (slotsUnavailable > 0) return this.#options.recover !== "never";
    // A joining node is blocked while any ring member is down. Count suspected members too, because a new
    // node at first sees dead members only as suspected.
    const isBlocked = members.some(
      ({ ringState, liveness, isReachable }) => isInRing(ringState) && liveness !== "alive" && !isReachable,
    );
    return slotsWarming > 0 || (change.entering.includes(id) && !isBlocked);
  }

  async #stop(): Promise<void> {
    // Skip leaving the cluster if the node never joined it, or if it is already closing its connections.
    if (this.#options.leaveOnStop && this.#isReady && this.#closing === undefined) {
      try {
        await this.#leaveRing(LEAVE_MS_DEFAULT);
      } catch (error) {
        this.#logger.warn({ err: error }, "stopping although the slots were not transferred to other nodes");
      }
    } else if (this.#options.stopTimeoutMs > 0 && this.#closing === undefined) {
      await this.#awaitHandover();
    }
    await this.close();
  }

  async #awaitHandover(): Promise<void> {
    const isDone = () => this.#closing !== undefined || this.#shell.core.mayExit;
    this.#shell.driver.feed({ kind: "stop" });
    await until(isDone, this.#options.stopTimeoutMs);
    if (isDone()) return;
    const message = "stopping before the slots were handed over, so keys may be lost: raise stopTimeout";
    this.#logger.warn({ verdict: this.status().verdict }, message);
  }

  async #leaveRing(timeoutMs: number): Promise<void> {
    this.#shell.driver.feed({ kind: "leave" });
    await withTimeout(this.#released.promise, timeoutMs, () => {
      const text = `Node ${this.id} has not handed its slots over within ${formatDuration(timeoutMs)}`;
      return new CacheError("ERR_TIMEOUT", `${text}: ${this.status().verdict}`);
    });
  }

  /** Finishes in-flight requests and shuts down. Peer connections close last, to replicate final writes. */
  async #close(): Promise<void> {
    this.#logger.info({}, "stopping");
    if (this.#options.redisRedirects && this.#bug === undefined) await this.#shell.redis?.withdraw();
    this.#http.close();
    if (this.#bug === undefined) {
      this.#shell.drain();
      await until(() => this.#bug !== undefined || this.#shell.isDrained, DRAIN_MS_MAX);
    }
    this.#shell.closeClients();
    await until(() => this.#shell.clients.count === 0, CLOSE_MS_MAX);
    // No final snapshot after a bug: the state may be corrupt.
    const { lineage, stopKind } = this.#bug === undefined ? this.#shell.core : {};
    const finalState = lineage && this.#shell.finalState(this.#options);
    this.#shell.closePeers();
    await until(() => this.#shell.peers.openCount === 0, CLOSE_MS_MAX);
    this.#shell.stop();
    this.#http.closeAllConnections();
    const snapshotFailure = await this.#snapshots?.finish(lineage, stopKind);
    this.finalState = finalState;
    this.stopKind = stopKind;
    this.#logger.info({}, "stopped");
    const error = this.#bug ?? this.#closedError();
    this.#ready.reject(error);
    this.#released.reject(error);
    this.#ended.resolve(this.#bug ?? snapshotFailure);
  }

  #onChange(): void {
    if (this.#isReady || this.#closing !== undefined) return;
    const { refusal } = this.#shell.seedDiscovery;
    if (this.clusterId === "" && refusal !== undefined) this.#failStart?.(this.#refusedError(refusal));
    if (!this.#shell.core.isReady) return;
    this.#isReady = true;
    this.#snapshots?.resumed();
    this.#logger.info({ address: this.address }, "ready");
    this.#ready.resolve();
  }

  /** Shuts the node down once it has left the cluster, whether this process or the CLI asked it to leave. */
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
          ? { isGood: true, verdict: "ok" }
          : { isGood: false, verdict: "stopped by a bug, see the log" },
      ready: (needsQuorum) => {
        const reason = this.#notReadyReason(needsQuorum);
        return reason === undefined
          ? { isGood: true, verdict: "ready" }
          : { isGood: false, verdict: "not ready", line: `not ready: ${reason}` };
      },
      safe: async () => {
        const { isSafe, verdict } = await this.#shell.checkSafety();
        return { isGood: isSafe, verdict: verdictWordOf(verdict), line: verdict };
      },
      status: (grants) => filterStatus(this.status(), grants),
      metrics: (options) => this.#shell.metrics(options),
      browser: (request) => pageAnswer(request, this.#shell.dashboard),
    };
  }

  #notReadyReason(needsQuorum: boolean): string | undefined {
    if ((this.#closing ?? this.#stopping) !== undefined) return "stopping";
    if (this.clusterId === "") return "no cluster yet, see the log";
    const { isReady, verdict } = this.status();
    if (!isReady) return verdict;
    return needsQuorum && !this.#shell.core.hasQuorum(readNow())
      ? "this node cannot reach half of the ring"
      : undefined;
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
    if (this.clusterId !== "")
      return new CacheError(
        "ERR_TIMEOUT",
        `Node ${this.id} was not in the ring ${within}: ${this.status().verdict}`,
      );
    const message = `Node ${this.id} found no cluster ${within}, and does not bootstrap one until most of its seeds answer`;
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

/** Binds the Redis port. Returns the address to advertise, in which `node.host` replaces a wildcard host. */
async function listenForRedis(server: NetServer, redis: Address, node: Address): Promise<Address> {
  const bound = await listen(server, bindAddress(redis, node.host), "redis");
  return { host: isWildcardHost(bound.host) ? node.host : bound.host, port: bound.port };
}
