// Wires a running node together: core, driver, links, events and metrics. The shell can run, drain and close;
// the lifecycle (node.ts) decides when.

import { randomBytes } from "node:crypto";
import type { Server } from "node:http";
import type { Server as SecureServer } from "node:https";
import type { Server as NetServer } from "node:net";
import type { Address } from "../base/address.ts";
import type { CacheError } from "../base/errors.ts";
import type { Hashes } from "../base/hash.ts";
import type { MemberId } from "../base/ids.ts";
import { Prng } from "../base/prng.ts";
import type { ClusterView } from "../core/cluster/cluster-view.ts";
import type { ClientHandle, Effect, Input, Introduction, Machine, Now } from "../core/machine.ts";
import type { Secrets } from "../core/messages/nodes.ts";
import type { RedisServerMessage } from "../core/messages/redis-server.ts";
import type { CommandReply, Failure } from "../core/messages/replies.ts";
import type { Entry, ReadMode } from "../core/messages/values.ts";
import type { SafetyVerdict } from "../core/node/safety-check.ts";
import { NodeCore } from "../core/node-core.ts";
import { type NodeCoreOptions, resolveNodeCoreOptions } from "../core/options.ts";
import { NOT_ALONE } from "../core/read/reads.ts";
import type { NodeStatus } from "../core/status.ts";
import { ChangeLog } from "../core/store/change-log.ts";
import { SegmentStore } from "../core/store/segment-store.ts";
import { type Store, type StoreWatch, watchBoth } from "../core/store/store.ts";
import { readNow } from "../io/clock.ts";
import type { Access, DialOptions, Link, LinkHandlers, LocalIdentity } from "../io/link.ts";
import { LinkAcceptor, type Refusal } from "../io/link-acceptor.ts";
import { dialLink } from "../io/link-dial.ts";
import { queueMicrotask, sleep } from "../io/timers.ts";
import { reachedItself } from "../wire/handshake.ts";
import { resolveLinkLimits } from "../wire/limits.ts";
import { DashboardApi } from "./dashboard/dashboard-api.ts";
import { DASHBOARD_HANDLE } from "./dashboard/key-lookup.ts";
import type { PageSources } from "./dashboard/routes.ts";
import { Driver } from "./driver.ts";
import { ClientLinks, failuresOf } from "./links/client-links.ts";
import { ConnectionGate } from "./links/connection-gate.ts";
import { isForRedisServer, isReport, PeerLinks } from "./links/peer-links.ts";
import { SeedDiscovery } from "./links/seed-discovery.ts";
import { BUILD } from "./observability/build.ts";
import { EventFold } from "./observability/events.ts";
import type { NodeLogger } from "./observability/logger.ts";
import { metricsPage } from "./observability/metrics.ts";
import type { MetricsOptions } from "./observability/prometheus.ts";
import { RequestMetrics } from "./observability/request-metrics.ts";
import type { ResolvedNodeOptions } from "./options.ts";
import type { RedisServerHandle } from "./redis/redis-server.ts";
import { REDIS_HANDLE } from "./redis/server-handle.ts";
import { entryMemory } from "./resources/entry-memory.ts";
import type { CredentialPart, Credentials } from "./security/credentials.ts";
import { Denials } from "./security/denials.ts";
import { SecretSharing } from "./security/secret-sharing.ts";
import { secureContext } from "./security/tls.ts";
import { SlotWatchers } from "./slot-watchers.ts";
import type { Snapshots } from "./snapshots.ts";

/** Covers DNS lookup, TCP, TLS and handshake: six round trips of 300 ms. */
const DIAL_TIMEOUT_MS = 2_000;

/** What the shell needs from a core: {@link NodeCore}, or a test's. */
export interface NodeMachine extends Machine<Input, Effect> {
  readonly genesisId: string;
  readonly isReady: boolean;
  /** Live: its answers change from step to step. */
  readonly view: ClusterView;
  status(now: Now): NodeStatus;
  /** The cluster's wall time. */
  wallMs(now: Now): number;
  /** See {@link NodeCore.getAlone}. */
  getAlone: NodeCore["getAlone"];
  /** See {@link NodeCore.safety}. */
  safety: NodeCore["safety"];
  /** See {@link NodeCore.giveBack}. */
  giveBack?(value: Uint8Array): void;
  /** See {@link NodeCore.lineage}. */
  readonly lineage?: NodeCore["lineage"];
  isServing?(now: Now): boolean;
}

/** Poll interval for the members' replies to a /safez check. */
const SAFETY_POLL_MS = 5;

/** Builds the core of a node; for tests. */
export type CreateCore = (options: NodeCoreOptions, now: Now) => NodeMachine;

/** What a shell is built from, all of it known only once the port is bound. */
export interface ShellSetup {
  readonly options: ResolvedNodeOptions;
  readonly credentials: Credentials;
  /** The option's value, capped by the file descriptor limit. */
  readonly connectionsMax: number;
  /** `host:port` that others reach this node at. */
  readonly address: string;
  readonly hashes: Hashes;
  readonly logger: NodeLogger;
  readonly createCore: CreateCore | undefined;
  /** The Redis server's listening socket and advertised address; `undefined` when it is disabled. */
  readonly redis: ListeningRedisServer | undefined;
  /** `undefined` when persistence is off. */
  readonly snapshots: Snapshots | undefined;
}

/** The Redis listener and the class that serves it, which is loaded only when the Redis server is enabled. */
export interface ListeningRedisServer {
  readonly server: NetServer;
  readonly address: Address;
  readonly RedisServer: typeof RedisServerHandle;
}

/** Callbacks to the lifecycle. */
export interface ShellListener {
  /** Something happened; {@link NodeShell.status} may say something else now. At least each 100 ms. */
  onChange(): void;
  onReleased(): void;
  onFatal(error: unknown): void;
}

/** Builds a node's components and routes messages between them. */
export class NodeShell {
  readonly #options: ResolvedNodeOptions;
  readonly #credentials: Credentials;
  readonly #denials: Denials;
  readonly #gate: ConnectionGate;
  readonly #sharing: SecretSharing;
  #behindLogged = "[]";
  /** The build names of this node and of the connected members. */
  readonly #builds = new Map<MemberId, string>();
  readonly #core: NodeMachine;
  readonly #driver: Driver;
  readonly #clients: ClientLinks;
  readonly #peers: PeerLinks;
  readonly #seedDiscovery: SeedDiscovery;
  readonly #acceptor: LinkAcceptor;
  readonly #events: EventFold;
  readonly #logger: NodeLogger;
  readonly #identity: Omit<LocalIdentity, "genesisId">;
  readonly #requests = new RequestMetrics();
  readonly #dials = new AbortController();
  readonly #refusals = new Map<string, number>();
  readonly #redis: RedisServerHandle | undefined;
  readonly #snapshots: Snapshots | undefined;
  readonly #watchers: SlotWatchers;
  readonly #dashboard: DashboardApi;
  /**
   * The time cached for the Redis server's local reads during one callback; `undefined` between callbacks.
   */
  #cachedNow: Now | undefined;
  readonly #clearCachedNow = (): void => {
    this.#cachedNow = undefined;
  };
  #messagesDropped = 0;
  #loopLateMsMax = 0;

  /** Creates the core; nothing runs until {@link NodeShell.start}. */
  constructor(setup: ShellSetup, listener: ShellListener) {
    const { options } = setup;
    const now = readNow();
    this.#options = options;
    this.#credentials = setup.credentials;
    this.#sharing = new SecretSharing(options.name);
    this.#builds.set(options.name, BUILD);
    this.#logger = setup.logger;
    this.#events = new EventFold(setup.logger, options.onEvent);
    const generation = Math.max(1, Math.floor(now.wallMs));
    this.#identity = {
      role: "node",
      clusterName: options.cluster,
      id: options.name,
      generation,
      address: setup.address,
      clientId: 0,
      replicas: options.replicas,
      isWarm: (setup.snapshots?.warm.genesisId ?? "") !== "",
    };
    this.#watchers = new SlotWatchers({
      send: (member, message) => this.#tell(member, message),
      random: () => Math.floor(Math.random() * 2 ** 32),
    });
    let store: Store | undefined;
    const createCore =
      setup.createCore ??
      realCore(setup, this.#watchers, (made) => {
        store = made;
      });
    this.#core = createCore(coreOptions(options, setup.address, generation), now);
    this.#snapshots = setup.snapshots;
    const feed = (input: Input) => this.#driver.feed(input);
    this.#dashboard = new DashboardApi({
      coreStatus: () => this.#core.status(readNow()),
      status: () => this.status(),
      view: this.#core.view,
      store: () => store,
      clients: () => this.#clients.count + (this.#redis?.counts.connections ?? 0),
      metrics: this.#requests,
      feed,
      wallMs: () => this.#core.wallMs(readNow()),
      tell: (member, message) => this.#peers.tell(member, message),
    });
    const nowMs = () => readNow().monoMs;
    const refusal = (id: number) => this.#refusal(id);
    const waitedMs = (at: number) => this.#driver.waitedMs(at);
    this.#gate = new ConnectionGate({
      connectionsMax: setup.connectionsMax,
      // Scaled down like `connectionsMax` when file descriptors are scarce.
      connectionsPerAddressMax: Math.ceil(
        (options.connectionsPerAddressMax * setup.connectionsMax) / options.connectionsMax,
      ),
      nowMs,
      onRefused: (reason) => this.#countRefusal(reason),
    });
    const denials = new Denials(setup.logger, nowMs);
    this.#denials = denials;
    this.#clients = new ClientLinks({
      ...{ nowMs, waitedMs, refusal, metrics: this.#requests },
      feed: (input) => this.#feedFromClients(input),
      onDenied: (user, remoteAddress, reason) => denials.note(user, remoteAddress, reason),
      giveBack: (value) => this.#core.giveBack?.(value),
    });
    this.#peers = new PeerLinks({
      feed: (input) => this.#feedFromPeers(input),
      nowMs,
      refusal,
      self: () => ({ id: options.name, generation, genesisId: this.#core.genesisId }),
      dial: (address, path, onLink, ip) => this.#dial({ address, path, onLink, ip }),
      onEvent: (event) => this.#events.fold(event),
      random: Math.random,
      onDropped: (count) => {
        this.#messagesDropped += count;
      },
      trace: (text, facts) => setup.logger.debug(facts, text),
    });
    this.#seedDiscovery = new SeedDiscovery({
      ownAddress: setup.address,
      hasCluster: () => this.#core.genesisId !== "",
      liveMembers: () => this.#liveMembers(),
      meet: (at, ip) => this.#meet(at, ip),
      feed,
    });
    this.#driver = new Driver(this.#core, {
      now: readNow,
      send: (effect) => this.#peers.send(effect),
      redial: (member, path) => this.#peers.redial(member, path),
      unlink: () => this.#peers.unlink(),
      look: (at) => void this.#seedDiscovery.look(at),
      reply: (client, message, atMs, isPart) => {
        if (client === DASHBOARD_HANDLE) this.#dashboard.reply(message);
        else if (client !== REDIS_HANDLE) this.#clients.reply(client, message, atMs, isPart);
        else if (message.kind === "topology") this.#redis?.clusterChanged();
        else if (message.kind !== "overloaded") this.#redis?.reply(message);
        else for (const failure of failuresOf(message)) this.#redis?.reply(failure);
      },
      publish: (effect) => {
        this.#clients.publish(effect);
        this.#redis?.clusterChanged();
      },
      onEvent: (event) => {
        this.#events.fold(event, event.type === "waitingForSeeds" ? this.#seedReasons() : undefined);
        this.#dashboard.own.note(event);
        listener.onChange();
      },
      onReleased: () => listener.onReleased(),
      onBeat: (lateMs) => {
        this.#loopLateMsMax = Math.max(this.#loopLateMsMax, lateMs);
        this.#dashboard.own.beat(lateMs);
        listener.onChange();
      },
      onFatal: (error, inputKind) => {
        setup.logger.error({ err: error, input: inputKind }, "a bug stopped this node: please report it");
        listener.onFatal(error);
      },
    });
    this.#redis = setup.redis === undefined ? undefined : this.#newRedisServer(setup.redis, setup.hashes);
    this.#acceptor = new LinkAcceptor({
      identity: () => this.#localIdentity(),
      secret: () => this.#credentials.secrets,
      findUser: this.#credentials.findUser,
      limits: this.#limits(),
      // Certificates are renewed, not taken away.
      nodeAuthorities: options.tls === undefined ? undefined : () => this.#credentials.tls!.ca,
      onLink: this.#whileValid((link) => {
        this.#gate.proved(link.remoteAddress);
        return link.path === "client" ? this.#clients.accept(link) : this.#peers.accept(link);
      }),
      onRefused: (refused) => this.#onRefused(refused),
    });
  }

  /** Starts the timers and accepts connections. */
  start(server: Server): void {
    this.#acceptor.attach(server);
    this.#gate.attach(server);
    this.#driver.start();
    this.#startSnapshots();
    this.#credentials.start((part) => this.#onCredentials(part, server));
    if (this.#redis !== undefined) this.#driver.feed({ kind: "clientOpened", client: REDIS_HANDLE });
  }

  /** Marks an HTTP connection as authenticated. From then on only the HTTP timeouts apply. */
  entitled(remoteAddress: string): void {
    this.#gate.proved(remoteAddress);
  }

  /** Records a failed HTTP authentication. */
  wrongSecret(remoteAddress: string): void {
    this.#gate.failed(remoteAddress);
  }

  /** `host:port` that Redis clients reach this node at; `undefined` without a Redis server. */
  get redisAddress(): string | undefined {
    return this.#redis?.address;
  }

  /** The dashboard's data sources. */
  get page(): PageSources {
    return this.#dashboard;
  }

  /** Tells the core to leave the ring. */
  leave(): void {
    this.#driver.feed({ kind: "leave" });
  }

  status(): NodeStatus {
    const core = this.#core.status(readNow());
    const members = core.members.map((member) => {
      const build = this.#builds.get(member.id);
      return build === undefined ? member : { ...member, build };
    });
    const disk = this.#snapshots === undefined ? {} : { snapshots: this.#snapshots.status };
    const status = { ...core, members, traffic: this.#dashboard.own.traffic, ...disk };
    if (!this.#credentials.isSecured) return status;
    const secrets = this.#sharing.status(this.#credentials.fingerprints, status.members);
    return { ...status, secrets };
  }

  /** Asks the other members, and resolves within a second. */
  async checkSafety(): Promise<SafetyVerdict> {
    const askedMs = readNow().monoMs;
    this.#driver.feed({ kind: "checkSafety" });
    for (;;) {
      const verdict = this.#core.safety(askedMs, readNow());
      if (verdict !== undefined) return verdict;
      await sleep(SAFETY_POLL_MS);
    }
  }

  get isReady(): boolean {
    return this.#core.isReady;
  }

  /** "" until a seed has answered. */
  get genesisId(): string {
    return this.#core.genesisId;
  }

  /** By seed: why the last discovery round found no cluster there. */
  seedErrors(): ReadonlyMap<string, Error> {
    return this.#seedDiscovery.problems;
  }

  /** The error if every seed rejects this node. */
  get refusal(): CacheError | undefined {
    return this.#seedDiscovery.refusal;
  }

  /** Refuses new requests from now on, of clients and of other nodes, so that they go elsewhere. */
  drain(): void {
    this.#clients.drain();
    this.#peers.drain();
    this.#redis?.drain();
  }

  /** Whether every request that was taken on has been answered. */
  get isDrained(): boolean {
    const isRedisDrained = this.#redis === undefined || this.#redis.isDrained;
    return this.#clients.inFlightCount === 0 && isRedisDrained && this.status().pending === 0;
  }

  /** Sends what is queued for the clients, then closes their links. */
  closeClients(): void {
    this.#clients.close();
    this.#redis?.close();
  }

  /**
   * Sends the other nodes a farewell after their queued messages, then closes their links and stops dialling.
   */
  closePeers(): void {
    this.#driver.feed({ kind: "farewell" });
    this.#dials.abort();
    this.#peers.close();
  }

  get clientCount(): number {
    return this.#clients.count;
  }

  get peerLinkCount(): number {
    return this.#peers.openCount;
  }

  /** See {@link NodeCore.lineage}: for the snapshot that is written when all has ended. */
  get lineage(): NodeCore["lineage"] {
    return this.#core.lineage;
  }

  /** Stops the core and closes any remaining connections. */
  stop(): void {
    this.#credentials.stop();
    this.#gate.stop();
    this.#driver.stop();
    this.#acceptor.close();
  }

  /** In the Prometheus text format. Reading resets the event loop's worst lateness. */
  metrics(options?: MetricsOptions): string {
    const loopLateMsMax = this.#loopLateMsMax;
    this.#loopLateMsMax = 0;
    return metricsPage({ events: this.#events, requests: this.#requests, ...options }, this.status(), {
      clients: this.#clients.count,
      peerLinks: this.#peers.openCount,
      messagesDroppedTotal: this.#messagesDropped,
      refusalsTotal: this.#refusals,
      deniedTotal: this.#denials.total,
      redis: this.#redis?.counts,
      loopLateMsMax,
    });
  }

  #newRedisServer(redis: NonNullable<ShellSetup["redis"]>, hashes: Hashes): RedisServerHandle {
    const { redisCluster, valueBytesMax, memoryBytes, connectionsMax } = this.#options;
    const { read, write, replication } = this.#options;
    const options = {
      ...{ valueBytesMax, memoryBytes, connectionsMax, read, write },
      credentials: this.#credentials,
      gate: this.#gate,
      isCluster: redisCluster,
      timeoutMs: replication.requestMsMax,
    };
    return new redis.RedisServer(redis.server, redis.address, options, {
      feed: (input) => this.#driver.feed(input),
      getAlone: (key, read) => this.#getAlone(key, read),
      nowMs: () => readNow().monoMs,
      wallMs: () => this.#core.wallMs(readNow()),
      status: () => this.status(),
      tell: (member, message) => this.#tell(member, message),
      view: this.#core.view,
      hashes,
      metrics: this.#requests,
      logger: this.#logger,
      onDenied: (user, remoteAddress, reason) => this.#denials.note(user, remoteAddress, reason),
    });
  }

  /**
   * Applies reloaded credentials to new connections, and closes connections whose credentials were revoked.
   */
  #onCredentials(part: CredentialPart, server: Server): void {
    if (part === "certificates") {
      const { tls } = this.#credentials;
      // A server created with certificates is a TLS server.
      if (tls !== undefined) (server as unknown as SecureServer).setSecureContext(secureContext(tls));
      this.#redis?.renewCertificates();
      return;
    }
    const isInvalid = (access: Access) => !this.#credentials.isValid(access);
    if (part === "secrets") {
      this.#peers.renew((access) => !isInvalid(access));
      this.#peers.tellAll(this.#secretsMessage());
    }
    this.#clients.closeWhere(isInvalid);
    this.#redis?.closeWhere(isInvalid);
  }

  /** Logs the members whose secrets differ from the majority's, when that set changes. */
  #noteSecrets(member: MemberId, fingerprints: readonly string[]): void {
    this.#sharing.heard(member, fingerprints);
    const behind = this.status().secrets?.behind ?? [];
    const text = JSON.stringify(behind);
    if (text === this.#behindLogged) return;
    this.#behindLogged = text;
    if (behind.length === 0) this.#logger.info({}, "all members have the same secrets");
    else this.#logger.warn({ behind }, "members have secrets that differ from the majority's");
  }

  #secretsMessage(): Secrets {
    return { kind: "secrets", fingerprints: this.#credentials.fingerprints };
  }

  /** Reads locally, reading the clock only once per synchronous batch. */
  #getAlone(key: string, read: ReadMode): Entry | undefined | typeof NOT_ALONE {
    if (this.#cachedNow === undefined) {
      this.#cachedNow = this.#driver.look();
      queueMicrotask(this.#clearCachedNow);
    }
    const now = this.#cachedNow;
    return now === undefined ? NOT_ALONE : this.#core.getAlone(key, read, now);
  }

  #startSnapshots(): void {
    const core = this.#core;
    this.#snapshots?.start({
      get lineage() {
        return core.lineage;
      },
      wallMs: () => core.wallMs(readNow()),
      isServing: () => core.isServing?.(readNow()) ?? false,
    });
  }

  /** Handles snapshot requests here, and feeds the rest to the core. */
  #feedFromClients(input: Input): void {
    const isForDisk = input.kind === "client" && input.request.kind === "snapshot";
    if (isForDisk && this.#snapshots !== undefined)
      void this.#writeSnapshot(this.#snapshots, input.client, input.request);
    else this.#driver.feed(input);
  }

  async #writeSnapshot(snapshots: Snapshots, client: ClientHandle, { id }: { readonly id: number }) {
    const answer = await snapshots.write().then(
      (): CommandReply => ({ kind: "commanded", id }),
      (error: Error): Failure => {
        const { message } = error;
        return { kind: "failed", id, code: "ERR_UNSUPPORTED", message, applied: "no", elsewhere: false };
      },
    );
    this.#clients.reply(client, answer, readNow().monoMs);
  }

  /** Handles the shell's own peer messages here, and feeds the rest to the core. */
  #feedFromPeers(input: Input): void {
    if (input.kind === "peer" && isForRedisServer(input.message)) {
      this.#onRedisMessage(input.from, input.message);
      return;
    }
    if (input.kind === "peer" && input.message.kind === "secrets") {
      this.#noteSecrets(input.from, input.message.fingerprints);
      return;
    }
    if (input.kind === "peer" && input.message.kind === "about") {
      this.#builds.set(input.from, input.message.build);
      return;
    }
    if (input.kind === "peer" && isReport(input.message)) {
      this.#dashboard.hear(input.from, input.message);
      return;
    }
    this.#driver.feed(input);
    if (input.kind !== "link" || input.path !== "peer") return;
    if (input.isUp) this.#peers.tell(input.member, { kind: "about", build: BUILD });
    else {
      this.#builds.delete(input.member);
      this.#watchers.forget(input.member);
    }
    if (input.isUp && this.#credentials.isSecured) this.#peers.tell(input.member, this.#secretsMessage());
    if (input.isUp) this.#redis?.linkUp(input.member);
    else this.#redis?.linkDown(input.member);
  }

  #onRedisMessage(from: MemberId, message: RedisServerMessage): void {
    if (message.kind === "watch") this.#tell(from, this.#watchers.take(from, message));
    else this.#redis?.heard(from, message);
  }

  /** Sends to a member or to this node itself; false when that is not possible. */
  #tell(member: MemberId, message: RedisServerMessage): boolean {
    if (member !== this.#options.name) return this.#peers.tell(member, message);
    this.#onRedisMessage(member, message);
    return true;
  }

  #seedReasons(): object {
    const reasons = [...this.seedErrors()].map(([seed, { message }]) => [seed, message]);
    return { reasons: Object.fromEntries(reasons) };
  }

  /** Calls one address of a name; `undefined`: this node itself answered. */
  async #meet(at: string, ip: string): Promise<Introduction | undefined> {
    try {
      return await this.#peers.meet(at, ip);
    } catch (error) {
      const { reason } = (error as CacheError).details ?? {};
      if (reason === reachedItself(this.#identity)) return undefined;
      throw error;
    }
  }

  /** The live members by address; empty while this node has no cluster. */
  #liveMembers(): ReadonlyMap<string, Introduction> {
    const { genesisId } = this.#core;
    const live = this.status().members.filter(({ liveness }) => liveness !== "dead");
    const rest = { generation: 0, genesisId, founds: true };
    return new Map(
      genesisId === "" ? [] : live.map(({ id, address }) => [address, { id, address, ...rest }]),
    );
  }

  #localIdentity(): LocalIdentity {
    return { ...this.#identity, genesisId: this.#core.genesisId };
  }

  #limits() {
    const { valueBytesMax, connectionsMax } = this.#options;
    return { ...resolveLinkLimits(valueBytesMax), connectionsMax };
  }

  #dial({
    address,
    path,
    onLink,
    ip,
  }: Pick<DialOptions, "address" | "path" | "onLink" | "ip">): Promise<unknown> {
    return dialLink({
      ...{ address, ip, path },
      identity: this.#localIdentity(),
      secret: this.#credentials.secrets,
      tls: this.#credentials.tls,
      timeoutMs: DIAL_TIMEOUT_MS,
      signal: this.#dials.signal,
      limits: this.#limits(),
      onLink: this.#whileValid(onLink),
    });
  }

  /** Closes a link whose credentials were revoked during its handshake. */
  #whileValid(onLink: (link: Link) => LinkHandlers): (link: Link) => LinkHandlers {
    return (link) => {
      if (this.#credentials.isValid(link.remote.access)) return onLink(link);
      link.terminate("its secret was removed meanwhile");
      return NO_HANDLERS;
    };
  }

  #refusal(id: number): Failure {
    const message = `Node ${this.#options.name} is stopping`;
    return { kind: "failed", id, code: "ERR_CLOSED", message, applied: "no", elsewhere: true };
  }

  #countRefusal(code: string): void {
    this.#refusals.set(code, (this.#refusals.get(code) ?? 0) + 1);
    this.#dashboard.own.say(`refuses connections (${code})`, "bad");
  }

  #onRefused({ path, remoteAddress, code, reason }: Refusal): void {
    if (code === "ERR_UNAUTHORIZED") this.#gate.failed(remoteAddress);
    this.#countRefusal(code);
    this.#logger.debug({ path, remoteAddress, code, reason }, "connection refused");
  }
}

/** No-op handlers for a link that is closed as it opens. */
const NO_HANDLERS: LinkHandlers = Object.freeze({ onMessages: () => {}, onClose: () => {} });

function coreOptions(options: ResolvedNodeOptions, address: string, generation: number): NodeCoreOptions {
  return resolveNodeCoreOptions({
    id: options.name,
    address,
    generation,
    zone: options.zone,
    weight: options.weight,
    seeds: options.seeds,
    clusterName: options.cluster,
    genesisId: options.isFounder ? randomBytes(8).toString("hex") : "",
    replicas: options.replicas,
    defaultWrite: options.write,
    defaultRead: options.read,
    valueBytesMax: options.valueBytesMax,
    membership: options.membership,
    replication: options.replication,
  });
}

function realCore(
  { options: { memoryBytes }, hashes, logger, snapshots }: ShellSetup,
  watch: StoreWatch,
  onStore: (store: Store) => void,
): CreateCore {
  return (options, now) => {
    const memory = entryMemory(logger, () => readNow().monoMs);
    const prng = new Prng(randomBytes(4).readUInt32LE());
    const changes = new ChangeLog(hashes, prng.uint32() >>> 1);
    const both = watchBoth(watch, changes);
    const store = snapshots?.store ?? new SegmentStore({ bytesMax: memoryBytes }, hashes, both, memory);
    snapshots?.watchWith(both);
    onStore(store);
    return new NodeCore(options, { store, hashes, prng, changes, warm: snapshots?.warm }, now);
  };
}
