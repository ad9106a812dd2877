// A cluster and its clients on one virtual clock. It drives the same state machines that server/ and client/
// drive on real time. A scenario is a plain program over a World: start nodes, run, inject a fault, check.
//
// All randomness comes from generators derived from the run's seed, one per concern. Nothing reads real time.

import "../../support/invariants.ts";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { listenToMarks } from "../../../src/base/marks.ts";
import type { NodeEvent } from "../../../src/core/events.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import { PROTOCOL_MAX } from "../../../src/core/messages/protocol.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import type { NodeCoreInput } from "../../../src/core/options.ts";
import type { ClientHandle, Now } from "../../../src/core/state-machine.ts";
import type { NodeStatus } from "../../../src/core/status.ts";
import type { Store, StoreWatch } from "../../../src/core/store/store.ts";
import { DefaultReaders } from "../callers/default-readers.ts";
import { drawsFullStores, FullLoad, fullStoreOf, isPinnedWhenFull } from "../callers/full-load.ts";
import { Loaders } from "../callers/loaders.ts";
import { Lockers } from "../callers/lockers.ts";
import { Lookers } from "../callers/lookers.ts";
import { drawsNearReaders, NearReaders } from "../callers/near-readers.ts";
import { Transfers } from "../callers/transfers.ts";
import { WORKLOAD, Workload, type WorkloadOptions } from "../callers/workload.ts";
import { AcknowledgementAuditor } from "../checkers/acknowledgements.ts";
import { checkBounds } from "../checkers/bounds.ts";
import { checkFounding } from "../checkers/clusters.ts";
import { checkEviction } from "../checkers/evictions.ts";
import { History, type Recorded } from "../checkers/history.ts";
import { EvictedValues, noteUnprovenValue } from "../checkers/misses.ts";
import { QuorumChecker } from "../checkers/quorums.ts";
import { RingRegistry } from "../checkers/rings.ts";
import { EXCUSED, Violation } from "../checkers/violation.ts";
import type { ClientMachine } from "./client-adapter.ts";
import { ClientProcess } from "./client-process.ts";
import type { Sleep } from "./clock.ts";
import { CheckedCodec, type Codec } from "./codec.ts";
import { Connections } from "./connections.ts";
import { TraceDigest } from "./digest.ts";
import { EventQueue } from "./event-queue.ts";
import { CALM, type Heal, Network, type NetworkProfile } from "./network.ts";
import { type NodeEnvironment, type NodeFactory, type NodeObserver, NodeProcess } from "./node-process.ts";
import { ObservedStore } from "./observed-store.ts";
import { prngFor } from "./randomness.ts";
import { createCoreClient, createCoreNode, WIRE_CODEC } from "./subjects.ts";

/** The parameters for creating a simulated client. */
export interface ClientSpec {
  readonly seed: number;
  readonly name: string;
  readonly seeds: readonly string[];
  readonly hashes: Hashes;
  readonly now: { readonly monoMs: number; readonly wallMs: number };
  /** Whether the client pins this key's values, which exempts them from eviction. */
  pins(key: string): boolean;
}

export type ClientFactory = (spec: ClientSpec) => ClientMachine;

export interface WorldOptions {
  readonly seed: number;
  readonly hashes: Hashes;
  readonly network?: Partial<NetworkProfile>;
  /** Options of every node. */
  readonly node?: Partial<Omit<NodeCoreInput, "id" | "generation" | "address" | "seeds">>;
  /** Store budget per node. */
  readonly storeBytesMax?: number;
  /** The share of the store budget for tombstones. Near 0, each tombstone is dropped at once. */
  readonly tombstoneShare?: number;
  /** Which entries the stores may evict. @default "all" */
  readonly eviction?: "all" | "volatile";
  /** Whether stores are full and keys keep expiring (full-load.ts). @default in half of the seeds */
  readonly isFull?: boolean;
  /** Which keys clients pin. @default on full stores, those of `isPinnedWhenFull` */
  readonly pins?: (key: string) => boolean;
  /** Replaces the stores; for mutants. */
  readonly Store?: typeof ObservedStore;
  /** How often nodes write snapshots. @default never: they have none */
  readonly snapshotEveryMs?: number;
  /** Whether writes are read back by default reads. @default true */
  readonly hasDefaultReaders?: boolean;
  /** Whether some callers read through a near cache. @default chosen by the seed */
  readonly hasNearReaders?: boolean;
  /** How long near caches keep a value. A mutant sets this above the bound that is checked. */
  readonly nearStaleMs?: number;
  /** The maximum TTL of values stored by read-through loading. */
  readonly loadedMsMax?: number;
  readonly createNode?: NodeFactory;
  readonly createClient?: ClientFactory;
  readonly codec?: Codec;
  /** Only every n-th frame is encoded and decoded, to save time. @default 1 */
  readonly codecEvery?: number;
  /** The clock by which lock holders measure their leases. @default the monotonic clock */
  readonly lockClock?: (now: Now) => number;
  /** Receives a human-readable line for every step. */
  readonly trace?: ((line: string) => void) | undefined;
}

/** More events than this in one virtual second are treated as an endless loop. */
const EVENTS_PER_SECOND_MAX = 400_000;
/** How often `runUntil` checks its condition. */
const POLL_MS = 50;
/** The time that all nodes need to compare their clocks with one that has just been set. */
const CLOCK_COMPARED_MS = 1_000;

const ROUTINE_EVENTS: ReadonlySet<NodeEvent["type"]> = new Set([
  "readRepaired",
  "tableOverflow",
  "writeReissued",
  "writeDeduplicated",
]);

export class World implements NodeObserver {
  readonly seed: number;
  readonly queue: EventQueue;
  readonly network: Network;
  readonly connections: Connections;
  readonly digest = new TraceDigest();
  readonly history = new History();
  readonly rings: RingRegistry;
  readonly quorums = new QuorumChecker(this);
  readonly nodes = new Map<string, NodeProcess>();
  readonly clients = new Map<string, ClientProcess>();
  /** How often each kind of node event happened: tells whether a scenario exercised what it claims to. */
  readonly eventCounts = new Map<string, number>();
  /** Called for every node event, after the built-in invariant checks. */
  onEvent: (node: NodeProcess, event: NodeEvent) => void = () => {};
  /** Called for every message that a core addresses to another node. */
  onSent: (message: Message) => void = () => {};
  /** The highest protocol that new nodes announce. */
  protocol = PROTOCOL_MAX;
  /** Simulated DNS: for each `name:port`, a function that returns its answer to a host. */
  readonly names = new Map<string, (host: string) => readonly string[]>();
  /** When a network cut that involves each host last began or ended (virtual ms). */
  readonly lastCutMs = new Map<string, number>();
  /** The hosts on which a backup is tried out. Their nodes are meant to form a second cluster. */
  readonly drillHosts = new Set<string>();
  /** Every network cut so far. */
  readonly cuts: { readonly hosts: readonly string[]; readonly fromMs: number; untilMs: number }[] = [];
  readonly defaultReaders: DefaultReaders;
  /** Whether the scenario has promised that its faults lose no acknowledged entry. */
  keepsEntries = false;
  /** The values that stores have evicted for lack of memory. */
  readonly evicted = new EvictedValues();
  /** The values that may be discarded because a purge log was full and no quorum of holders was reachable. */
  readonly unproven = new EvictedValues();
  /** Whether stores are kept full. Always false if the scenario sets its own store size. */
  readonly isFull: boolean;
  /** When a node last emitted an event that does not occur in a healthy cluster (virtual ms). */
  lastTroubleMs = 0;
  /** The number of keys written only to fill the stores (full-load.ts). They are not in the history. */
  fillersWritten = 0;

  readonly #options: WorldOptions;
  readonly #env: NodeEnvironment;
  readonly #auditor: AcknowledgementAuditor;
  readonly #workloads: Workload[] = [];
  #lookers: Lookers | undefined;
  #loaders: Loaders | undefined;
  #transfers: Transfers | undefined;
  #lockers: Lockers | undefined;
  #nearReaders: NearReaders | undefined;
  #fullLoad: FullLoad | undefined;
  readonly #standingHeals = new Set<Heal>();
  /** The periods in which a restored virtual machine ran with a wall clock that was not yet corrected. */
  readonly #lateClocks: { readonly fromMs: number; readonly untilMs: number }[] = [];
  #setBackUntilMs = 0;

  constructor(options: WorldOptions) {
    this.#options = options;
    this.seed = options.seed;
    this.isFull = options.storeBytesMax === undefined && (options.isFull ?? drawsFullStores(options.seed));
    this.queue = new EventQueue(prngFor(options.seed, "scheduler"));
    this.network = new Network(options.seed, { ...CALM, ...options.network });
    const codec = new CheckedCodec(options.codec ?? WIRE_CODEC, options.codecEvery);
    const { queue, network, digest } = this;
    this.connections = new Connections({ queue, network, codec, digest });
    this.rings = new RingRegistry(options.hashes);
    this.#auditor = new AcknowledgementAuditor(this);
    listenToMarks((name, entry) => {
      this.count(`mark: ${name}`);
      if (name === "absence hidden by a full purge log") noteUnprovenValue(this, entry!); // this mark has one
    });
    this.defaultReaders = new DefaultReaders(this);
    if (this.hasDefaultReaders) this.history.onSuccess = (call) => this.defaultReaders.follow(call);
    this.#env = {
      seed: options.seed,
      queue,
      connections: this.connections,
      hashes: options.hashes,
      createNode: options.createNode ?? createCoreNode,
      createStore: (watch, node) => this.#createStore(watch, node),
      observer: this,
      snapshotEveryMs: options.snapshotEveryMs ?? 0,
      resolve: (address, host) => this.names.get(address)?.(host) ?? [address],
    };
  }

  get nowMs(): number {
    return this.queue.nowMs;
  }

  get hashes(): Hashes {
    return this.#options.hashes;
  }

  get hasDefaultReaders(): boolean {
    return this.#options.hasDefaultReaders ?? true;
  }

  get eviction(): "all" | "volatile" {
    return this.#options.eviction ?? "all";
  }

  get replicas(): number {
    return this.#options.node?.replicas ?? 3;
  }

  // Methods that start nodes, clients and callers.

  /** Starts a node. The first node founds the cluster, and later ones join through the running nodes. */
  startNode(
    id: string,
    input: Partial<Omit<NodeCoreInput, "id" | "generation">> & { isFounder?: boolean } = {},
  ): NodeProcess {
    const { isFounder = this.nodes.size === 0, ...overrides } = input;
    const node = this.nodes.get(id) ?? new NodeProcess(id, this.#env);
    if (!this.nodes.has(id)) node.protocol = this.protocol;
    this.nodes.set(id, node);
    const others = [...this.nodes.values()].filter((each) => each !== node && each.address !== "");
    node.start({
      ...this.#options.node,
      address: node.address === "" ? `${id}:7400` : node.address,
      seeds: isFounder ? [] : others.map(({ address }) => address),
      clusterId: isFounder ? `cluster-${this.seed}-${this.nowMs}` : "",
      ...overrides,
    });
    this.trace("world", () => `start ${id} at ${node.address}, protocol ${node.protocol}`);
    return node;
  }

  /** Gives the node `to`, which need not exist yet, the snapshots of the node `from`. */
  copyDisk(from: string, to: string): void {
    const node = this.nodes.get(to) ?? new NodeProcess(to, this.#env);
    this.nodes.set(to, node);
    node.disk.splice(0, node.disk.length, ...(this.nodes.get(from)?.backup() ?? []));
  }

  /**
   * Starts a second process with the node's ID on another host, like an orchestrator that mistakes a slow
   * node for dead. From then on `id` refers to the new process, and `<id>-old` to the old one. With
   * `takesAddress`, new connections to the old address reach the new process, as after a DNS update.
   */
  startTwin(id: string, { takesAddress = false } = {}): NodeProcess {
    const old = this.node(id);
    this.nodes.set(`${id}-old`, old);
    const host = `${id}-twin`;
    const twin = new NodeProcess(host, this.#env, id);
    this.nodes.set(id, twin);
    const seeds = this.running.filter((node) => node !== old && node !== twin).map(({ address }) => address);
    const address = takesAddress ? old.address : `${host}:7400`;
    twin.start({ ...this.#options.node, address, seeds, clusterId: "" });
    this.trace("world", () => `start a twin of ${id}`);
    return twin;
  }

  /** Starts `count` nodes n1, n2... and waits until they are one settled cluster. */
  bootCluster(count: number, boundMs = 60_000): void {
    for (let index = 1; index <= count; index++) this.startNode(`n${index}`);
    this.awaitSettled("the cluster to form", boundMs);
  }

  /** Starts callers that use read-through loading. They stop with the workloads. */
  startLoaders(): void {
    this.#loaders = new Loaders(this, this.#options.loadedMsMax);
  }

  startTransfers(): void {
    this.#transfers = new Transfers(this);
  }

  startLockers(leaseMsMax?: number, leaseMsMin?: number): void {
    this.#lockers = new Lockers(
      this,
      this.#options.lockClock ?? (({ monoMs }) => monoMs),
      leaseMsMax,
      leaseMsMin,
    );
  }

  startLookers(): void {
    this.#lookers = new Lookers(this);
  }

  /** The callers that run transactions, if they were started. */
  get transfers(): Transfers | undefined {
    return this.#transfers;
  }

  get nearReaders(): NearReaders | undefined {
    return this.#nearReaders;
  }

  /** Whether the callers that scan keys and change TTLs were started. */
  get hasLookers(): boolean {
    return this.#lookers !== undefined;
  }

  /** Starts a client that knows all nodes' addresses, or the given ones. */
  startClient(name: string, seeds?: readonly string[]): ClientProcess {
    const addresses = seeds ?? [...this.nodes.values()].map(({ address }) => address);
    const create = this.#options.createClient ?? createCoreClient;
    const env = { queue: this.queue, connections: this.connections, trace: this.trace.bind(this) };
    const client = new ClientProcess(name, env, (loop, epoch) => {
      const prng = prngFor(this.seed, `client shell ${name}`);
      loop.clock.monoOffsetMs = prng.below(1_000_000);
      return create({
        seed: this.seed,
        // A restarted client gets a new name, and so a new client ID.
        name: epoch === 1 ? name : `${name} ${epoch}`,
        seeds: addresses,
        hashes: this.#options.hashes,
        now: loop.now,
        pins: this.#options.pins ?? ((key) => this.isFull && isPinnedWhenFull(key)),
      });
    });
    this.clients.set(name, client);
    return client;
  }

  /** Starts callers on the given clients (default: all). */
  startWorkload(options: Partial<WorkloadOptions> = {}, clients?: readonly ClientProcess[]): Workload {
    const workload = new Workload({
      seed: this.seed,
      queue: this.queue,
      history: this.history,
      clients: clients ?? [...this.clients.values()],
      options: { ...WORKLOAD, ...options },
    });
    this.#workloads.push(workload);
    if (this.isFull && this.#fullLoad?.isStopped !== false) this.#fullLoad = new FullLoad(this);
    const { hasNearReaders = drawsNearReaders(this.seed), hashes, nearStaleMs } = this.#options;
    if (hasNearReaders) this.#nearReaders ??= new NearReaders(this, hashes, nearStaleMs);
    return workload;
  }

  // Methods that advance virtual time.

  run(ms: number): void {
    const untilMs = this.queue.nowMs + ms;
    let secondEndsMs = this.queue.nowMs + 1000;
    let firstEvent = this.queue.count;
    try {
      while (this.queue.step(untilMs)) {
        if (this.queue.nowMs > secondEndsMs) {
          secondEndsMs = this.queue.nowMs + 1000;
          firstEvent = this.queue.count;
          checkBounds(this);
        } else if (this.queue.count - firstEvent > EVENTS_PER_SECOND_MAX) {
          throw new Violation("progress", `${EVENTS_PER_SECOND_MAX} events within one second`);
        }
      }
    } catch (error) {
      throw this.#numbered(error);
    }
  }

  /** Runs until `isTrue` holds, checking every {@link POLL_MS}. Returns false if `boundMs` passes first. */
  runUntil(isTrue: () => boolean, boundMs: number): boolean {
    const untilMs = this.nowMs + boundMs;
    while (!isTrue()) {
      if (this.nowMs >= untilMs) return false;
      this.run(Math.min(POLL_MS, untilMs - this.nowMs));
    }
    return true;
  }

  /** Runs until `isTrue` holds. @throws {Violation} of `liveness` if `boundMs` passes first */
  await(what: string, isTrue: () => boolean, boundMs: number): void {
    if (this.runUntil(isTrue, boundMs)) return;
    throw this.#numbered(new Violation("liveness", `waited ${boundMs} ms for ${what}\n${this.describe()}`));
  }

  // Methods that inject faults.

  crash(id: string, isSilent = false): void {
    this.trace("world", () => `crash ${id}${isSilent ? " silently" : ""}`);
    this.node(id).crash(isSilent);
  }

  /** Stops the node gracefully. It stays in the ring, because it is expected to restart. */
  stop(id: string): void {
    this.trace("world", () => `stop ${id}`);
    this.node(id).stop();
  }

  /** Starts the node again under its id, optionally at a new address. */
  restart(id: string, address?: string): void {
    this.startNode(id, { isFounder: false, ...(address === undefined ? {} : { address }) });
  }

  /** After a crash of all nodes, values written since `sinceMs` may be absent, as if they were evicted. */
  mayLoseSince(sinceMs: number): void {
    for (const { operation, type, returnMs } of this.history.operations) {
      if (type === "fail" || (type === "ok" && returnMs < sinceMs)) continue;
      if (operation.f !== "set" && operation.f !== "increment") continue;
      const value = operation.f === "set" ? operation.value : "";
      this.evicted.add(operation.key, { value, atMs: this.nowMs });
    }
  }

  /** Pauses the process for `ms`, like SIGSTOP and SIGCONT or a blocked event loop. */
  pause(id: string, ms: number): void {
    const node = this.node(id);
    const { epoch } = node;
    if (!node.isRunning) return;
    this.trace("world", () => `pause ${id} for ${ms} ms`);
    node.pause();
    this.queue.after(ms, () => {
      this.trace("world", () => `resume ${id}`);
      if (node.epoch === epoch) node.resume();
    });
  }

  /**
   * Suspends the machine that runs these nodes and clients. Returns a function that resumes it. Wall clocks
   * that are still wrong at that point are corrected `clockLateMs` later.
   */
  sleep(hosts: readonly string[], sleep: Sleep, clockLateMs = 0): () => void {
    const processes = hosts.map((host) => this.nodes.get(host) ?? this.clients.get(host)!);
    const sleepers = processes.filter((each) => each.isRunning && each.isResponsive);
    this.trace("world", () => `${hosts.join()} ${sleep}`);
    const wakes = sleepers.map((each) => each.sleep(sleep));
    return () => {
      this.trace("world", () => `${hosts.join()} awake`);
      for (const wake of wakes) wake();
      if (sleep !== "saved") return;
      const { nowMs } = this;
      // If another node's clock is also set back, the two agree, and the error stays undetected for longer.
      const untilMs = Math.max(nowMs + clockLateMs, this.#setBackUntilMs) + CLOCK_COMPARED_MS;
      this.#lateClocks.push({ fromMs: nowMs, untilMs });
      this.queue.after(clockLateMs, () => {
        for (const { loop } of sleepers) loop.clock.correct();
      });
    };
  }

  /** Shifts a node's wall clock. Returns a function that corrects it, to be called after `forMs`. */
  jumpClock(id: string, byMs: number, forMs: number): () => void {
    const node = this.node(id);
    this.trace("world", () => `clock of ${id} jumps for ${forMs} ms`);
    node.loop.clock.jump(byMs);
    if (byMs < 0) this.#setBackUntilMs = this.nowMs + forMs;
    return () => node.loop.clock.correct();
  }

  /**
   * Whether the call overlapped a period in which a restored machine's wall clock was behind. Such a machine
   * cannot tell that time has passed. It may serve expired values, and assign expiry times that are past.
   */
  isClockLate({ callMs, returnMs }: Pick<Recorded, "callMs" | "returnMs">): boolean {
    return this.#lateClocks.some(({ fromMs, untilMs }) => callMs <= untilMs && returnMs >= fromMs);
  }

  /** Cuts the network between two groups of hosts; see {@link Network.cut}. */
  cut(sources: readonly string[], targets: readonly string[], isOneWay = false): Heal {
    this.trace("world", () => `cut ${sources.join()} ${isOneWay ? ">" : "|"} ${targets.join()}`);
    return this.#disturb([...sources, ...targets], this.network.cut(sources, targets, isOneWay));
  }

  partition(...groups: readonly (readonly string[])[]): Heal {
    this.trace("world", () => `partition ${groups.map((group) => group.join()).join(" | ")}`);
    return this.#disturb(groups.flat(), this.network.partition(groups));
  }

  /** Ends every remaining network cut, and corrects every node's clock. */
  healAll(): void {
    for (const heal of [...this.#standingHeals]) heal();
    for (const node of this.nodes.values()) node.loop.clock.correct();
  }

  #disturb(hosts: readonly string[], heal: Heal): Heal {
    const mark = () => {
      for (const host of hosts) this.lastCutMs.set(host, this.nowMs);
    };
    mark();
    const cut = { hosts, fromMs: this.nowMs, untilMs: Number.POSITIVE_INFINITY };
    this.cuts.push(cut);
    const marked = () => {
      if (!this.#standingHeals.delete(marked)) return;
      this.trace("world", () => `heal ${hosts.join()}`);
      mark();
      cut.untilMs = this.nowMs;
      heal();
    };
    this.#standingHeals.add(marked);
    return marked;
  }

  // Methods that inspect the cluster.

  node(id: string): NodeProcess {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`no node ${id}`);
    return node;
  }

  /** Running nodes, in the order of their first start. */
  get running(): NodeProcess[] {
    return [...this.nodes.values()].filter(({ isRunning }) => isRunning);
  }

  get statuses(): NodeStatus[] {
    return this.running.map((node) => node.status!);
  }

  /** Whether all running nodes agree that they alone form the ring, and all replicas are in sync. */
  get isSettled(): boolean {
    const ids = this.running.map(({ id }) => id).sort();
    const [first] = this.statuses;
    return (
      first !== undefined &&
      first.ringId !== "" &&
      this.statuses.every((status) => isAtRest(status, first, ids))
    );
  }

  awaitSettled(what: string, boundMs: number): void {
    this.await(what, () => this.isSettled, boundMs);
  }

  /** Stops the callers and waits for their calls in flight. Every call must finish by its deadline. */
  drainWorkloads(boundMs = 10_000): void {
    const special = [
      this.#lookers,
      this.#loaders,
      this.#transfers,
      this.#lockers,
      this.#nearReaders,
      this.#fullLoad,
    ];
    const others = special.filter((each) => each !== undefined);
    const callers = [...this.#workloads, ...others];
    for (const each of callers) each.stop();
    this.await("every call to settle", () => callers.every(({ active }) => active === 0), boundMs);
  }

  /** Describes each node's view of the cluster, for failure messages. */
  describe(): string {
    return [...this.nodes.values()]
      .map((node) => {
        const { status } = node;
        if (status === undefined) return `${node.id}: not running`;
        const members = status.members.map(
          (each) =>
            `${each.id}:${each.liveness}/${each.ringState}${each.isReachable ? "" : "!"}${each.isSettled ? "" : "~"}`,
        );
        return `${node.id}: ring ${status.ringId} ${status.verdict} warming ${status.slotsWarming} hints ${status.hints.count} pending ${status.pending} skew ${status.clockSkewMs} [${members.join(" ")}]`;
      })
      .join("\n");
  }

  trace(source: string, text: () => string): void {
    this.#options.trace?.(`${this.nowMs.toFixed(3)} ${source} ${text()}`);
  }

  // The NodeObserver callbacks.

  event(node: NodeProcess, event: NodeEvent): void {
    this.count(event.type);
    this.digest.addText(event.type);
    if (!ROUTINE_EVENTS.has(event.type)) this.lastTroubleMs = this.nowMs;
    if (event.type === "ringChanged") this.rings.seen(node);
    this.quorums.note(node, event);
    if (event.type === "evicting") checkEviction(this, node, event.member);
    if (event.type === "genesis" && event.isFounder) checkFounding(this, node);
    this.onEvent(node, event);
  }

  request(node: NodeProcess, client: ClientHandle, request: ClientRequest): void {
    // Skip the durability check if stores may evict values or drop tombstones: a missing entry proves
    // nothing.
    const { storeBytesMax, tombstoneShare } = this.#options;
    if (storeBytesMax === undefined && tombstoneShare === undefined && !this.isFull)
      this.#auditor.request(node, client, request);
  }

  reply(node: NodeProcess, client: ClientHandle, message: ClientReply): void {
    this.#auditor.reply(node, client, message);
  }

  sent(message: Message): void {
    this.onSent(message);
    if (message.kind === "decide") this.#auditor.decided(message);
    if (message.kind === "absenceReply") this.count(`sim: absent, ${message.cause}`);
  }

  /** Adds to {@link eventCounts}. */
  count(name: string, amount = 1): void {
    this.eventCounts.set(name, (this.eventCounts.get(name) ?? 0) + amount);
  }

  /**
   * Returns `applies`. A checker calls this where it would otherwise fail, so that its excuses are counted.
   */
  excuses(name: string, applies: boolean): boolean {
    if (applies) this.count(`${EXCUSED}${name}`);
    return applies;
  }

  /** Runs `strict`. If that fails and the excuse applies, counts the excuse and runs `relaxed` instead. */
  checkOrExcuse(name: string, applies: boolean, strict: () => void, relaxed: () => void): void {
    try {
      strict();
    } catch (error) {
      if (!(error instanceof Violation) || !this.excuses(name, applies)) throw error;
      relaxed();
    }
  }

  #createStore(watch: StoreWatch, node: NodeProcess): Store {
    const usual = this.isFull
      ? fullStoreOf(this.seed, node.host)
      : { bytesMax: 64 * 1024 * 1024, tombstoneShare: 0.05 };
    const { storeBytesMax: bytesMax = usual.bytesMax, tombstoneShare = usual.tombstoneShare } = this.#options;
    const { hashes, Store = ObservedStore } = this.#options;
    // Small segments make records span segments and move often. A store of a few kilobytes needs the smallest
    // size to hold anything.
    const segmentBytes = bytesMax < 64 * 1024 ? 512 : this.isFull ? 2048 : 4096;
    const evicted = (key: string, value: string) => {
      this.trace(node.host, () => `evicts ${key}`);
      this.evicted.add(key, { value, atMs: this.nowMs });
      this.count("sim: checked keys evicted");
      this.#fullLoad?.evicted(node, key);
    };
    return new Store({ bytesMax, segmentBytes, tombstoneShare, eviction: this.eviction }, hashes, {
      watch,
      evicted,
    });
  }

  #numbered(error: unknown): unknown {
    if (!(error instanceof Violation) || error.event !== 0) return error;
    const numbered = new Violation(error.invariant, "", this.queue.count);
    numbered.message = error.message;
    return numbered;
  }
}

function isAtRest(status: NodeStatus, first: NodeStatus, ids: readonly string[]): boolean {
  // With one copy of each key, the status is never safe. The verdict names pending work after a semicolon.
  const isSafe = status.isSafe || /every key has 1 copy[^;]*$/.test(status.verdict);
  if (status.ringId !== first.ringId || !status.isReady || !isSafe || status.hints.count > 0) return false;
  if (status.change.moving.length > 0) return false;
  const inRing = status.members.filter(({ ringState }) => ringState === "active");
  return (
    inRing.length === ids.length &&
    inRing.every(
      ({ id, liveness, isReachable, isSettled }, index) =>
        id === ids[index] && liveness === "alive" && isReachable && isSettled,
    )
  );
}
