// A container platform. Each instance is an application with an embedded node: a node, a client of that node,
// and callers that run while the instance is ready. One DNS name lists the instances that are not stopping,
// or the seeds are a fixed list of machines. A machine may run several instances.

import type { Workload } from "../callers/workload.ts";
import type { ClientProcess } from "./client-process.ts";
import { prngFor } from "./randomness.ts";
import type { World } from "./world.ts";

const NAME = "cache.test:7400";
/** The default `stopTimeout`. */
const STOP_MS_MAX = 20_000;
/** The longest wait for service to resume. It includes the grace period before a dead member is evicted. */
const SERVICE_MS_MAX = 100_000;
const POLL_MS = 20;
/** Many keys and few writes, so that an old value survives until it is read. */
const LOAD = { keys: 30, pauseMs: 30, timeoutMs: 1_000, weights: { get: 6, set: 2, delete: 1 } };

/** The default of `createCache`. */
const PROBATION_MS = 20_000;
/** More instances than any scenario starts. */
const STARTS_MAX = 30;

export interface PlatformOptions {
  /** The machines that are the seeds. @default the platform's DNS name is the seed */
  readonly seedMachines?: readonly string[];
  /** Whether the name lists only the caller's side of a partition. @default false */
  readonly isNameSided?: boolean;
  /** How many random addresses the name answers with. @default all */
  readonly sampleSize?: number;
  /** The pause between an application's calls. */
  readonly pauseMs?: number;
  /** Whether applications make no calls of their own. @default false */
  readonly isIdle?: boolean;
}

export class Platform {
  readonly #world: World;
  readonly #options: PlatformOptions;
  /** The instances that are not stopping, with their application once it is ready. */
  readonly #instances = new Map<string, { client: ClientProcess; callers: Workload } | undefined>();
  readonly #addresses = new Map<string, string>();
  /** Running instances that the platform takes for dead, and no longer lists. */
  readonly #disconnected = new Set<string>();
  #applications = 0;

  constructor(world: World, options: PlatformOptions = {}) {
    this.#world = world;
    this.#options = options;
    const chance = prngFor(world.seed, "dns");
    world.names.set(NAME, (host) => {
      const { isNameSided = false, sampleSize } = options;
      const listed = this.instances.filter((id) => !isNameSided || world.network.isConnected(host, id));
      const addresses = [...new Set(listed.map((id) => `${this.machineOf(id)}:7400`))];
      return sampleSize === undefined ? addresses : chance.shuffled(addresses).slice(0, sampleSize);
    });
    this.#poll();
  }

  get instances(): string[] {
    return [...this.#instances.keys()].filter((id) => !this.#disconnected.has(id));
  }

  get anyClient(): ClientProcess {
    return [...this.#instances.values()].findLast((each) => each !== undefined)!.client;
  }

  machineOf(id: string): string {
    return this.#addresses.get(id)!.split(":")[0]!;
  }

  /** Starts instances on machines of their own. */
  start(count: number): string[] {
    return this.startOn(Array.from({ length: count }, (_, index) => `n${this.#addresses.size + index + 1}`));
  }

  /** Starts an instance on each machine. Only a machine's first instance gets the seed port. */
  startOn(machines: readonly string[]): string[] {
    const ids = machines.map((machine) => {
      const number = this.#addresses.size + 1;
      const isTaken = [...this.#addresses.values()].includes(`${machine}:7400`);
      this.#addresses.set(`n${number}`, `${machine}:${7400 + (isTaken ? number : 0)}`);
      return `n${number}`;
    });
    this.restart(ids);
    return ids;
  }

  restart(ids: readonly string[]): void {
    for (const id of ids) {
      this.#instances.set(id, undefined);
      const seeds = this.#options.seedMachines?.map((machine) => `${machine}:7400`) ?? [NAME];
      const address = this.#addresses.get(id)!;
      this.#world.startNode(id, { isFounder: false, address, seeds, probationMs: PROBATION_MS });
    }
  }

  /** Sends SIGTERM to the instances, `spacingMs` apart, and waits until they have ended. */
  stop(ids: readonly string[], spacingMs = 0): void {
    const world = this.#world;
    for (const id of ids) {
      this.#remove(id);
      world.node(id).shutDown(STOP_MS_MAX);
      world.run(spacingMs);
    }
    world.await("instances to end", () => ids.every((id) => !world.node(id).isRunning), STOP_MS_MAX + 1_000);
  }

  kill(ids: readonly string[], isSilent: boolean): void {
    for (const id of ids) {
      this.#remove(id);
      this.#world.crash(id, isSilent);
    }
  }

  /** Cuts these instances off from the others. Each application can still reach its own node. */
  partition(ids: readonly string[]): void {
    const others = this.instances.filter((id) => !ids.includes(id));
    this.#world.partition(ids.flatMap(hostsOf), others.flatMap(hostsOf));
  }

  /** Cuts the instance off from all present and future ones, and stops listing it. */
  disconnect(id: string): void {
    const others = Array.from({ length: STARTS_MAX }, (_, index) => `n${index + 1}`).filter(
      (each) => each !== id,
    );
    this.#world.partition(hostsOf(id), others.flatMap(hostsOf));
    this.#disconnected.add(id);
  }

  /** Heals the network and lists the instance again. */
  reconnect(id: string): void {
    this.#world.healAll();
    this.#disconnected.delete(id);
  }

  awaitReady(ids: readonly string[]): void {
    const isReady = (id: string) => this.#world.node(id).status?.isReady === true;
    this.#world.await(`${ids.join()} to be ready`, () => ids.every(isReady), SERVICE_MS_MAX);
  }

  /** Waits until all instances are in one ring and hold their slots, and every key can be written. */
  awaitService(what: string, withinMs = SERVICE_MS_MAX): void {
    const isServing = () => {
      const statuses = this.#world.statuses.filter(({ id }) => !this.#disconnected.has(id));
      return statuses.every(
        ({ genesisId, ringId, isReady, slotsWarming, members }) =>
          genesisId === statuses[0]!.genesisId &&
          ringId === statuses[0]!.ringId &&
          isReady &&
          slotsWarming === 0 &&
          members
            .filter(({ slotsOwned }) => slotsOwned > 0)
            .every(({ id, isSettled, isReachable }) => this.#instances.has(id) && isSettled && isReachable),
      );
    };
    this.#world.await(what, isServing, withinMs);
    // Clients redial within a second.
    this.#world.run(1_200);
  }

  #remove(id: string): void {
    this.#instances.get(id)?.callers.stop();
    this.#instances.delete(id);
  }

  /** Starts the application of each instance whose node has become ready. */
  #poll(): void {
    const world = this.#world;
    for (const [id, application] of this.#instances) {
      if (application !== undefined || world.node(id).status?.isReady !== true) continue;
      const client =
        world.clients.get(`app-${id}`) ?? world.startClient(`app-${id}`, [this.#addresses.get(id)!]);
      const { pauseMs = LOAD.pauseMs, isIdle = false } = this.#options;
      const callers = world.startWorkload(
        { ...LOAD, pauseMs, callers: isIdle ? 0 : 1, firstCaller: this.#applications++ },
        [client],
      );
      this.#instances.set(id, { client, callers });
    }
    world.queue.after(POLL_MS, () => this.#poll());
  }
}

function hostsOf(id: string): string[] {
  return [id, `app-${id}`];
}
