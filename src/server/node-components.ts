// Builds everything that a running node needs around its I/O-free state machine (the core): timers,
// connections, events and metrics. It can start, drain and close them; node.ts decides when.

import type { Server } from "node:http";
import type { NodeEvent } from "../core/events.ts";
import type { SafetyVerdict } from "../core/lifecycle/safe-to-stop-check.ts";
import { FOR_PAGE } from "../core/messages/capabilities.ts";
import { NodeCore } from "../core/node-core.ts";
import { ReplySize } from "../core/read/reply-size.ts";
import { usableCapacity } from "../core/ring/usable-capacity.ts";
import type { NodeStatus } from "../core/status.ts";
import type { Store } from "../core/store/store.ts";
import { ReadBarrier } from "../io/flow-control/read-barrier.ts";
import { RoundRobinScheduler } from "../io/flow-control/round-robin-scheduler.ts";
import { monotonicMs, readNow } from "../io/time/clock.ts";
import { sleep } from "../io/time/real-timers.ts";
import { REDIS_CLIENT_HANDLE } from "../redis/contract/internal-client-id.ts";
import type { RedisServerHandle } from "../redis/redis-server.ts";
import { type CoreSetup, coreOptions, corePorts } from "./core-factory.ts";
import { createDashboardApi, type DashboardApi } from "./dashboard/dashboard-api.ts";
import { lineOfDropped } from "./dashboard/event-log.ts";
import { InProcessReads } from "./in-process-reads.ts";
import { ClientLinks } from "./links/client-links.ts";
import { ClientRouter } from "./links/client-router.ts";
import { LinkEndpoint, type LinkEndpointSetup } from "./links/link-endpoint.ts";
import { type AnswerPage, servePageLink } from "./links/page-link.ts";
import { PeerLinks } from "./links/peer-links.ts";
import { PeerRouter } from "./links/peer-router.ts";
import { nodeStopping } from "./links/rejection-replies.ts";
import { liveMembers, SeedDiscovery } from "./links/seed-discovery.ts";
import type { FinalState, NodeHosting } from "./node-hosting.ts";
import { DuplicateNames } from "./observability/duplicate-names.ts";
import { EnactedChangeMonitor } from "./observability/enacted-change-monitor.ts";
import { EventRecorder } from "./observability/events.ts";
import { LargeSlotMonitor } from "./observability/large-slot-monitor.ts";
import { LayoutMonitor } from "./observability/layout-monitor.ts";
import type { NodeLogger } from "./observability/logger.ts";
import type { MetricsOptions } from "./observability/metric-writer.ts";
import { metricsPage } from "./observability/metrics.ts";
import { RequestMetrics } from "./observability/request-metrics.ts";
import { type ListeningRedisServer, newRedisServer } from "./redis-wiring.ts";
import { BusyLoopMonitor } from "./resources/busy-loop-monitor.ts";
import { cpuQuota, readCpuStatus } from "./resources/cpu-quota.ts";
import { ThrottleMonitor } from "./resources/throttle-monitor.ts";
import { Denials } from "./security/acl-denial-log.ts";
import { CredentialRotation } from "./security/credential-rotation.ts";
import { SlotWatchers } from "./slot-change-notifications.ts";
import type { Snapshots } from "./snapshots.ts";
import { Driver } from "./state-machine-driver.ts";

/** How often a `/safez` request checks whether the other nodes have said if a node can stop safely. */
const SAFETY_POLL_MS = 5;

/** The settings and resources of a node whose ports are already bound. */
export interface ShellSetup extends CoreSetup, LinkEndpointSetup {
  /** This node's advertised `host:port`. */
  readonly address: string;
  readonly hosting: NodeHosting;
  /** `undefined` when persistence is off. */
  readonly snapshots: Snapshots | undefined;
  /** The Redis server's listening socket and advertised address; `undefined` when it is disabled. */
  readonly redis: ListeningRedisServer | undefined;
}

/** Callbacks from the node's components to node.ts, which starts and stops the node. */
export interface ShellListener {
  /** Called when the node's status may have changed, and at least every 100 ms. */
  onChange(): void;
  onReleased(): void;
  onFatal(error: unknown): void;
  readonly answerPage: AnswerPage;
}

/** Builds a node's components, and starts, drains and stops them in order. */
export class NodeComponents {
  readonly inProcessReads: InProcessReads;
  readonly core: NodeCore;
  readonly driver: Driver;
  readonly endpoint: LinkEndpoint;
  readonly clients: ClientLinks;
  readonly peers: PeerLinks;
  readonly seedDiscovery: SeedDiscovery;
  /** `undefined` when the Redis server is disabled. */
  readonly redis: RedisServerHandle | undefined;
  readonly dashboard: DashboardApi;
  readonly #turns = new RoundRobinScheduler();
  readonly #barrier = new ReadBarrier({ nowMs: monotonicMs, hasPeers: () => this.peers.openCount > 0 });
  readonly #clientRouter: ClientRouter;
  readonly #peerRouter: PeerRouter;
  readonly #rotation: CredentialRotation;
  readonly #denials: Denials;
  readonly #events: EventRecorder;
  readonly #requests = new RequestMetrics();
  readonly #snapshots: Snapshots | undefined;
  /** `undefined` without a CPU quota. */
  readonly #throttling: ThrottleMonitor | undefined;
  /** `undefined` for a node in a process of its own. */
  readonly #busyLoop: BusyLoopMonitor | undefined;
  readonly #store: Store;
  readonly #replySizes: ReplySize;
  readonly #largeSlots: LargeSlotMonitor;
  readonly #layout: LayoutMonitor;
  readonly #duplicates = new DuplicateNames();
  readonly #enacted = new EnactedChangeMonitor(() => this.core.view.ring);
  #messagesDropped = 0;
  #loopLateMsMax = 0;

  /** Creates the node's state machine. Nothing runs until {@link NodeComponents.start}. */
  constructor(setup: ShellSetup, listener: ShellListener) {
    const { options, credentials, logger, snapshots } = setup;
    const now = readNow();
    const generation = Math.max(1, Math.floor(now.wallMs));
    this.#snapshots = snapshots;
    this.#events = new EventRecorder(logger, options.onEvent);
    const quota = cpuQuota();
    this.#throttling = quota && new ThrottleMonitor(() => readCpuStatus(quota), logger);
    this.#busyLoop = setup.hosting.onBusyLoop && new BusyLoopMonitor(setup.hosting.onBusyLoop);
    const watchers = new SlotWatchers({
      send: (member, message) => this.#peerRouter.tell(member, message),
      random: () => Math.floor(Math.random() * 2 ** 32),
    });
    const { store } = setup.restored;
    const { createCore = (...parts) => new NodeCore(...parts) } = setup.hosting;
    this.core = createCore(coreOptions(options, setup.address, generation), corePorts(setup, watchers), now);
    this.#store = store;
    const replySizes = new ReplySize(store, this.core.view);
    this.#replySizes = replySizes;
    this.#largeSlots = new LargeSlotMonitor({ store, view: this.core.view, logger });
    this.#layout = new LayoutMonitor(() => this.core.plannedChange, logger);
    this.#layout.noteMemory(options.name, options.memoryBytes);
    this.dashboard = this.#newDashboard();
    this.endpoint = this.#newEndpoint(setup, listener.answerPage);
    this.#denials = new Denials(logger, monotonicMs);
    this.clients = this.#newClientLinks(setup);
    this.peers = this.#newPeerLinks(setup);
    this.seedDiscovery = this.#newSeedDiscovery(setup);
    this.driver = this.#newDriver(logger, listener);
    this.inProcessReads = new InProcessReads(this.core, this.driver, this.#requests);

    const [driver, clients, peers, dashboard] = [this.driver, this.clients, this.peers, this.dashboard];
    const redis = (): RedisServerHandle | undefined => this.redis;
    const status = (): NodeStatus => this.status();
    const rotationPorts = { peers, clients, redis, status, logger };
    const rotation = new CredentialRotation(options.name, credentials, rotationPorts);
    this.#rotation = rotation;
    this.#clientRouter = new ClientRouter({ driver, clients, dashboard, snapshots, redis, replySizes });
    const peerPorts = { driver, peers, dashboard, rotation, watchers, redis };
    this.#peerRouter = new PeerRouter(options.name, {
      ...peerPorts,
      layout: this.#layout,
      memoryBytes: options.memoryBytes,
      subscribers: this.core.subscribers,
    });
    this.redis = this.#newRedisServer(setup);
  }

  /** Starts the timers and accepts connections. */
  start(server: Server): void {
    this.endpoint.attach(server);
    this.driver.start();
    this.#snapshots?.start(this.core);
    this.#rotation.start(server);
    if (this.redis !== undefined) this.driver.feed({ kind: "clientOpened", client: REDIS_CLIENT_HANDLE });
  }

  /** Lets the process exit while the node runs. */
  unref(server: Server): void {
    this.driver.unref();
    server.on("connection", (socket) => socket.unref()).unref();
  }

  status(): NodeStatus {
    const core = this.core.status(readNow());
    const known = this.#duplicates.annotate(core.members, monotonicMs());
    const members = this.#layout.withMemory(this.#peerRouter.withBuilds(known));
    const [capacity, largeSlot] = [usableCapacity(members), this.#largeSlots.largeSlot];
    const balance = { ...(capacity && { capacity }), ...(largeSlot && { largeSlot }) };
    const disk = this.#snapshots === undefined ? {} : { snapshots: this.#snapshots.status };
    const cpu = this.#throttling === undefined ? {} : { cpu: this.#throttling.status };
    const busyLoopDelayMs = this.#busyLoop?.delayMs;
    const loop = busyLoopDelayMs === undefined ? {} : { busyLoopDelayMs };
    const redisHoldUp = this.redis?.holdUp;
    const { plainPeers } = this.endpoint;
    const status = {
      ...core,
      members,
      change: this.#enacted.annotate(core.change, monotonicMs()),
      traffic: this.dashboard.own.traffic,
      ...disk,
      ...cpu,
      ...loop,
      ...balance,
      ...(redisHoldUp && { redisHoldUp }),
      ...(plainPeers && { plainPeers }),
    };
    const secrets = this.#rotation.status(members);
    return secrets === undefined ? status : { ...status, secrets };
  }

  /**
   * Asks the other members whether the cluster can lose a node without data loss. Resolves within a second.
   */
  async checkSafety(): Promise<SafetyVerdict> {
    const askedMs = readNow().monoMs;
    this.driver.feed({ kind: "checkSafety" });
    for (;;) {
      const verdict = this.core.safety(askedMs, readNow());
      if (verdict !== undefined) return verdict;
      await sleep(SAFETY_POLL_MS);
    }
  }

  /** Rejects new requests of clients and other nodes from now on, so that they fail over. */
  drain(): void {
    this.clients.drain();
    this.peers.drain();
    this.redis?.drain();
  }

  /** Whether every accepted request has been answered. */
  get isDrained(): boolean {
    const isRedisDrained = this.redis === undefined || this.redis.isDrained;
    return this.clients.inFlightCount === 0 && isRedisDrained && this.status().pending === 0;
  }

  /** Flushes and closes the connections of all clients, including Redis clients. */
  closeClients(): void {
    this.clients.close();
    this.redis?.close();
  }

  /** Tells the other nodes that this node is stopping, then flushes and closes their links. */
  closePeers(): void {
    this.driver.feed({ kind: "farewell" });
    this.endpoint.stopDialling();
    this.peers.close();
  }

  /** The store with its snapshot header; `undefined` while the node is not in sync. */
  finalState({ name: node, cluster }: ShellSetup["options"]): FinalState | undefined {
    const { lineage, stopKind: stop } = this.core;
    if (lineage === undefined) return undefined;
    const wallMs = Math.floor(this.core.wallMs(readNow()));
    const head = { genesisId: lineage.clusterId, members: lineage.members, cluster, node, wallMs };
    return { store: this.#store, head, stop };
  }

  /** Stops the node's state machine and closes any remaining connections. */
  stop(): void {
    this.#rotation.stop();
    this.endpoint.gate.stop();
    this.driver.stop();
    this.endpoint.close();
  }

  /** Renders the metrics in the Prometheus text format, and resets the maximum event loop lag. */
  metrics(options?: MetricsOptions): string {
    const loopLateMsMax = this.#loopLateMsMax;
    this.#loopLateMsMax = 0;
    return metricsPage({ events: this.#events, requests: this.#requests, ...options }, this.status(), {
      clients: this.clients.count,
      peerLinks: this.peers.openCount,
      messagesDroppedTotal: this.#messagesDropped,
      refusalsTotal: this.endpoint.refusals,
      connectionUsage: this.endpoint.gate.usage,
      deniedTotal: this.#denials.total,
      redis: this.redis?.counts,
      certificate: this.#rotation.certificateExpiry,
      loopLateMsMax,
    });
  }

  #newDashboard(): DashboardApi {
    return createDashboardApi({
      coreStatus: () => this.core.status(readNow()),
      status: () => this.status(),
      view: this.core.view,
      store: this.#store,
      clients: () => this.clients.count + (this.redis?.counts.connections ?? 0),
      redisClients: () => this.redis?.counts.connections ?? 0,
      metrics: this.#requests,
      feed: (input) => this.driver.feed(input),
      wallMs: () => this.core.wallMs(readNow()),
      isLoading: (key) => this.core.isLoading(key),
      tell: (member, message) => this.peers.tell(member, message),
    });
  }

  #newEndpoint(setup: ShellSetup, answerPage: AnswerPage): LinkEndpoint {
    const { options } = setup;
    return new LinkEndpoint(setup, {
      identity: () => ({
        role: "node",
        clusterName: options.cluster,
        id: options.name,
        address: setup.address,
        clientId: 0,
        replicas: options.replicas,
        needsAdmission: options.eviction === "volatile",
        generation: this.core.linkGeneration,
        clusterId: this.core.clusterId,
        isWarm: this.core.isWarm,
        lastRun: this.core.lastRun,
        standing: this.core.standing(readNow()),
      }),
      barrier: this.#barrier,
      turns: this.#turns,
      accept: (link) => {
        if (link.path !== "client") return this.peers.accept(link);
        const isForPage = link.remote.capabilities.includes(FOR_PAGE);
        return isForPage ? servePageLink(link, answerPage) : this.clients.accept(link);
      },
      onRefused: (code) => this.dashboard.own.say(...lineOfDropped(code)),
    });
  }

  /** Estimates how long the input now being handled has waited for the event loop. */
  #waitedMs(nowMs: number): number {
    return Math.max(this.driver.waitedMs(nowMs), this.#barrier.waitedMs(nowMs));
  }

  #newClientLinks({ options }: ShellSetup): ClientLinks {
    return new ClientLinks({
      nowMs: monotonicMs,
      waitedMs: (atMs) => this.#waitedMs(atMs),
      refusal: (id) => nodeStopping(options.name, id),
      metrics: this.#requests,
      feed: (input) => this.#clientRouter.feed(input),
      onDenied: (user, remoteAddress, reason) => this.#denials.note(user, remoteAddress, reason),
      giveBack: (value) => this.core.giveBack(value),
      replyBytesOf: (key, select) => this.#replySizes.expect(key, select),
    });
  }

  #newPeerLinks({ options, logger }: ShellSetup): PeerLinks {
    return new PeerLinks({
      feed: (input) => this.#peerRouter.feed(input),
      giveBack: (records) => this.core.giveBack(records),
      nowMs: monotonicMs,
      refusal: (id) => nodeStopping(options.name, id),
      self: () => ({
        id: options.name,
        generation: this.core.linkGeneration,
        clusterId: this.core.clusterId,
      }),
      noticeIfSuperseded: (peer, isLaterLinked) => {
        const notice = this.core.noticeIfSuperseded(peer, isLaterLinked);
        if (notice !== undefined) this.#duplicates.note(peer, monotonicMs());
        return notice;
      },
      standing: () => this.core.standing(readNow()),
      wouldJoin: (clusterId) => this.core.wouldJoin(clusterId, readNow()),
      dial: (address, path, onLink, ip) => this.endpoint.dial({ address, path, onLink, ip }),
      onEvent: (event) => this.#events.record(event),
      random: Math.random,
      onDropped: (count) => {
        this.#messagesDropped += count;
      },
      trace: (text, facts) => logger.debug(facts, text),
    });
  }

  #newSeedDiscovery({ address, hosting }: ShellSetup): SeedDiscovery {
    return new SeedDiscovery({
      ownAddress: address,
      lookUp: hosting.lookUp,
      hasCluster: () => this.core.clusterId !== "",
      liveMembers: () => liveMembers(this.core.clusterId, this.status()),
      meet: (at, ip) =>
        this.peers.dialSeed(at, ip).catch(async (error) => {
          if (this.endpoint.isSelfDial(error)) return undefined;
          throw await this.endpoint.explainRefusal(error, { address: at, ip });
        }),
      feed: (input) => this.driver.feed(input),
    });
  }

  #newDriver(logger: NodeLogger, listener: ShellListener): Driver {
    return new Driver(this.core, {
      now: readNow,
      persist: () => this.#snapshots?.flushJournal(),
      send: (effect) => this.peers.send(effect),
      redial: (member, path) => this.peers.redial(member, path),
      unlink: (hasClients) => {
        this.peers.unlink();
        if (hasClients) this.clients.close();
      },
      look: (at) => void this.seedDiscovery.look(at),
      reply: (client, message, atMs, isPart) => this.#clientRouter.reply(client, message, atMs, isPart),
      publish: (effect) => this.#clientRouter.publish(effect),
      onMessage: (channel, payload) => this.redis?.deliver(channel, payload),
      onEvent: (event) => {
        this.#events.record(event, this.#factsOf(event));
        this.dashboard.own.note(event);
        this.#enacted.note(event, monotonicMs());
        if (event.type === "leaving") this.#snapshots?.leaving();
        this.#layout.review();
        listener.onChange();
      },
      onReleased: () => listener.onReleased(),
      onStall: (ms) => this.redis?.stalled(ms),
      onBeat: (lateMs, lateMsMax) => {
        this.#loopLateMsMax = Math.max(this.#loopLateMsMax, lateMsMax);
        this.dashboard.own.beat(lateMsMax);
        if (this.peers.openCount > 0) this.#busyLoop?.sample({ lateMs, nowMs: monotonicMs() });
        this.#checkThrottling();
        this.#layout.review();
        this.#largeSlots.sample(monotonicMs());
        this.#requests.hotKeys.decay(monotonicMs());
        listener.onChange();
      },
      onFatal: (error, inputKind) => {
        logger.error({ err: error, input: inputKind }, "a bug stopped this node: please report it");
        listener.onFatal(error);
      },
    });
  }

  #checkThrottling(): void {
    if (this.#throttling === undefined) return;
    if (this.#throttling.sample()) this.driver.feed({ kind: "throttled" });
    if (this.core.isReady) this.#throttling.review(monotonicMs());
  }

  #newRedisServer(setup: ShellSetup): RedisServerHandle | undefined {
    const { redis, connectionsMax, credentials, hashes, logger } = setup;
    if (redis === undefined) return undefined;
    const options = { ...setup.options, connectionsMax };
    return newRedisServer(redis, options, {
      ...{ credentials, hashes, logger, store: () => this.#store },
      core: this.core,
      driver: this.driver,
      gate: this.endpoint.gate,
      barrier: this.#barrier,
      turns: this.#turns,
      replySizes: this.#replySizes,
      // Redis clients do not retry a refusal, so their delay only makes background work yield.
      onRead: (count, turnMs) => {
        const nowMs = monotonicMs();
        const waitedMs = Math.max(turnMs, this.#waitedMs(nowMs));
        this.#requests.waited(waitedMs, count);
        this.core.noteDelay(waitedMs, nowMs);
      },
      metrics: this.#requests,
      status: () => this.status(),
      tell: (member, message) => this.#peerRouter.tell(member, message),
      onDenied: (user, remoteAddress, reason) => this.#denials.note(user, remoteAddress, reason),
    });
  }

  /** What the log line of an event says beyond the event's own fields. */
  #factsOf(event: NodeEvent): object | undefined {
    if (event.type === "overload") return this.clients.describe(this.core.heaviestClient);
    if (event.type !== "waitingForSeeds") return undefined;
    const reasons = [...this.seedDiscovery.problems].map(([seed, { message }]) => [seed, message]);
    return { reasons: Object.fromEntries(reasons) };
  }
}
