// The node inside a host: a local cache, or a member of a cluster. It continues where its predecessor
// stopped.

import { formatAddress, parseAddress } from "../../base/address.ts";
import { formatBytes } from "../../base/units.ts";
import { snapshotNames } from "../../disk/data-folder.ts";
import { until } from "../../server/async-helpers.ts";
import type { RunningServer } from "../../server/node.ts";
import type { NodeHosting } from "../../server/node-hosting.ts";
import {
  MEMORY_BYTES_MAX,
  type NodeOptions,
  type ResolvedNodeOptions,
  resolveNodeOptions,
} from "../../server/options.ts";
import type { HostChannel } from "../channel/host-channel.ts";
import type { Greeting, HostPlan, Predecessor } from "../channel/host-messages.ts";
import type { HostUsers } from "../host/host-users.ts";
import { type Inheritance, sendState } from "../host/state-transfer.ts";
import { joinCluster } from "./join-cluster.ts";
import { LocalNodeRegistry } from "./local-node-registry.ts";
import { type Placement, placeNode } from "./port-conflict-fallback.ts";

/** The interval between planned restarts of members, if all machines are reloaded at once. */
const TURN_MS = 4_000;
const TURNS_MAX = 15;
/** How much longer a planned restart waits while the cluster lacks replicas. */
const REPAIR_MS_MAX = 20_000;
/** How long a stop waits for inherited entries to be in sync. Until then they cannot be passed on. */
const SYNC_MS_MAX = 3_000;

export interface HostedNodeSetup {
  readonly plan: HostPlan;
  readonly users: HostUsers;
  /** Set for a local cache. */
  readonly secret: string | undefined;
  readonly isInProcess: boolean;
  /** Called when the node listens, and when it is ready. */
  onGreeting(): void;
}

export class HostedNode {
  readonly #setup: HostedNodeSetup;
  readonly #resolved: ResolvedNodeOptions;
  readonly #siblings: LocalNodeRegistry;
  readonly #stop = new AbortController();
  #server: RunningServer | undefined;
  #running: Promise<unknown> = Promise.resolve();
  #isReady = false;
  /** Whether in-process nodes hold the port, the Redis port or the folder that this node should have. */
  #isDisplaced = false;

  constructor(setup: HostedNodeSetup) {
    this.#setup = setup;
    this.#resolved = resolveNodeOptions(setup.plan.node, () => "unnamed");
    this.#siblings = new LocalNodeRegistry(this.#resolved.cluster, this.#resolved.seeds);
  }

  /** `undefined` before the node listens, and once it is stopping. */
  get greeting(): Greeting | undefined {
    if (this.#server === undefined || this.isStopping) return undefined;
    const { secret, isInProcess } = this.#setup;
    return {
      address: this.#server.address,
      secret,
      isReady: this.#isReady,
      copiedBytes: this.#isReady ? undefined : this.#server.status().copied.bytesTotal,
      pid: isInProcess ? process.pid : undefined,
    };
  }

  get isStopping(): boolean {
    return this.#stop.signal.aborted;
  }

  /** Whether a restart would now give the node what in-process nodes held when it started. */
  get canMoveIn(): boolean {
    return this.#isDisplaced && this.#siblings.inProcessCount() === 0;
  }

  /**
   * Runs the node, and resolves like {@link RunningServer.ended}.
   *
   * @throws {CacheError} when it cannot start, or the cluster refuses it
   */
  run(inheritance: Promise<Inheritance | undefined>): Promise<Error | undefined> {
    const running = inheritance.then((each) => this.#run(each)).finally(() => this.#stop.abort());
    this.#running = Promise.allSettled([running]);
    return running;
  }

  /** Stops the node gracefully. Idempotent. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  /** Stops the node, and sends its state to a successor. */
  async passOn(channel: HostChannel): Promise<void> {
    const alive = this.isStopping ? [] : this.#activePeers();
    await this.stop();
    if (this.#server === undefined) return;
    const { id, address, finalState } = this.#server;
    const { data, memory, name } = this.#setup.plan.node;
    const memoryBytes = this.#server.status().store.bytesMax;
    const peers = alive.map((member) => member.address);
    await sendState(
      channel,
      { id, address, options: { data, memory, name }, memoryBytes, peers },
      finalState,
    );
  }

  /** How long a planned restart should wait, so that members take turns. */
  restartDelayMs(): number {
    if (this.#server === undefined || this.isStopping) return 0;
    const { id, slotsUnderReplicated } = this.#server.status();
    const peers = this.#activePeers();
    const turn = peers.filter((member) => member.id < id).length % TURNS_MAX;
    return turn * TURN_MS + (peers.length > 0 && slotsUnderReplicated > 0 ? REPAIR_MS_MAX : 0);
  }

  /** Warns if several processes fill a member's memory, which each of them had to itself in 0.3.0. */
  checkCapacity(): void {
    const { plan, users } = this.#setup;
    const store = plan.places && users.attached.size > 1 ? this.#server?.status().store : undefined;
    if (store === undefined || store.evictionsTotal === 0) return;
    users.warn(`The cache is full and evicts entries. ${sharedMemoryAdvice(store.bytesMax)}`);
  }

  #activePeers(): readonly { readonly id: string; readonly address: string }[] {
    const { id: own, members = [] } = this.#server?.status() ?? {};
    return members.filter(
      ({ id, liveness, ringState }) => id !== own && liveness === "alive" && ringState === "active",
    );
  }

  async #run(inheritance: Inheritance | undefined): Promise<Error | undefined> {
    const { places } = this.#setup.plan;
    const server = await (places ? this.#startMember(places, inheritance) : this.#startLocal(inheritance));
    inheritance?.discard();
    const stop = async (): Promise<void> => {
      if (inheritance?.open !== undefined) await until(() => this.#isReady, SYNC_MS_MAX);
      await server.stop();
    };
    if (this.isStopping) void stop();
    else this.#stop.signal.addEventListener("abort", stop);
    return server.ended;
  }

  async #startLocal(inheritance: Inheritance | undefined): Promise<RunningServer> {
    const { plan, secret } = this.#setup;
    const { data } = plan.node;
    const previous = inheritance?.predecessor;
    // Snapshots in a newly named folder are the application's cache. A script's keys must not displace them.
    const isRestored =
      data !== undefined &&
      data !== previous?.options.data &&
      (await snapshotNames(data).catch(() => [])).length > 0;
    const options = { ...plan.node, name: "local", secret };
    const server = await placeNode(options, {
      ...this.#placement([{ listen: "127.0.0.1:0" }], previous),
      hosting: {
        loggerOf: this.#setup.users.loggerOf,
        inherited: isRestored ? undefined : inheritance?.open,
        isUnref: this.#setup.isInProcess,
      },
      ...(previous === undefined && { gives: "nothing" }),
    });
    this.#onListening(server);
    return server;
  }

  #startMember(places: readonly NodeOptions[], inheritance: Inheritance | undefined): Promise<RunningServer> {
    const { plan, users } = this.#setup;
    const previous = inheritance?.predecessor;
    const workers = this.#siblings.inProcessCount();
    const options = {
      ...plan.node,
      memory: this.#memoryBytes(workers, previous),
    };
    const hosting: NodeHosting = {
      inherited: inheritance?.open,
      lookUp: users.lookUp,
      loggerOf: users.loggerOf,
    };
    const onTaken = (): void => {
      this.#isDisplaced = workers > 0;
    };
    return joinCluster(options, {
      placement: { ...this.#placement(places, previous), hosting, onTaken },
      // A node that has left the ring has no snapshot to name the members, and may be their only seed.
      formerPeers: inheritance?.open === undefined ? (previous?.peers ?? []) : [],
      isShared: true,
      signal: this.#stop.signal,
      onListening: (server) => this.#onListening(server),
    });
  }

  /** A successor keeps the name and a generated port, so that members and clients only have to reconnect. */
  #placement(given: readonly NodeOptions[], previous: Predecessor | undefined): Omit<Placement, "hosting"> {
    const { plan, users } = this.#setup;
    if (previous === undefined) return { places: given, warn: users.warn, gives: "taken" };
    const name = plan.node.name === previous.options.name ? { name: previous.id } : {};
    const places = given.flatMap((place) => {
      // Both addresses were formatted by this library.
      const [listen, { port }] = [parseAddress(place.listen!)!, parseAddress(previous.address)!];
      return listen.port === 0 ? [{ ...place, listen: formatAddress({ ...listen, port }) }, place] : [place];
    });
    return { places: places.map((place) => ({ ...place, ...name })), warn: users.warn, gives: "unusable" };
  }

  /** A node that takes over from a node in each worker gets the memory of all, until `memory` is changed. */
  #memoryBytes(workers: number, previous: Predecessor | undefined): number {
    const { plan, users } = this.#setup;
    const { memoryBytes } = this.#resolved;
    if (previous !== undefined)
      return previous.options.memory === plan.node.memory ? previous.memoryBytes : memoryBytes;
    if (workers === 0) return memoryBytes;
    // Count this worker too, whose old process may have stopped already.
    const total = Math.min(MEMORY_BYTES_MAX, memoryBytes * (workers + 1));
    users.warn(
      `Until it stops, this machine's node may use ${formatBytes(total)}, to keep the keys of the workers' own nodes. ${sharedMemoryAdvice(memoryBytes)}`,
    );
    return total;
  }

  #onListening(server: RunningServer): void {
    this.#server = server;
    this.#setup.onGreeting();
    void Promise.allSettled([server.ready]).then(([{ status }]) => {
      this.#isReady = status === "fulfilled";
      if (this.#isReady) this.#setup.onGreeting();
    });
  }
}

function sharedMemoryAdvice(bytes: number): string {
  return `Option memory (${formatBytes(bytes)}) is for all processes of a machine together: set RINGHOLD_MEMORY to the machine's total`;
}
