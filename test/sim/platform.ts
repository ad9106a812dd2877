// A container platform. Each instance is an application with an embedded node: a node, a client of that node,
// and callers that run while the instance is ready. One DNS name lists the instances that are not stopping.

import type { ClientProcess } from "./client-process.ts";
import type { Workload } from "./workload.ts";
import type { World } from "./world.ts";

const NAME = "cache.test:7400";
/** The default `stopTimeout`. */
const STOP_MS_MAX = 20_000;
/** The longest wait for service to resume. It includes the grace period before a dead member is evicted. */
const SERVICE_MS_MAX = 100_000;
const POLL_MS = 20;
/** Many keys and few writes, so that an old value survives until it is read. */
const LOAD = { callers: 1, keys: 30, pauseMs: 30, timeoutMs: 1_000, weights: { get: 6, set: 2, delete: 1 } };

export class Platform {
  readonly #world: World;
  /** The instances that are not stopping, with their application once it is ready. */
  readonly #instances = new Map<string, { client: ClientProcess; callers: Workload } | undefined>();
  #started = 0;
  #applications = 0;

  constructor(world: World) {
    this.#world = world;
    world.names.set(NAME, () => this.instances.map((id) => `${id}:7400`));
    this.#poll();
  }

  get instances(): string[] {
    return [...this.#instances.keys()];
  }

  get anyClient(): ClientProcess {
    return [...this.#instances.values()].findLast((each) => each !== undefined)!.client;
  }

  start(count: number): string[] {
    const ids = Array.from({ length: count }, () => `n${++this.#started}`);
    this.restart(ids);
    return ids;
  }

  restart(ids: readonly string[]): void {
    for (const id of ids) {
      this.#instances.set(id, undefined);
      this.#world.startNode(id, { isFounder: false, seeds: [NAME] });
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
    const hostsOf = (id: string) => [id, `app-${id}`];
    const others = this.instances.filter((id) => !ids.includes(id));
    this.#world.partition(ids.flatMap(hostsOf), others.flatMap(hostsOf));
  }

  awaitReady(ids: readonly string[]): void {
    const isReady = (id: string) => this.#world.node(id).status?.isReady === true;
    this.#world.await(`${ids.join()} to be ready`, () => ids.every(isReady), SERVICE_MS_MAX);
  }

  /** Waits until all instances are in one ring and hold their slots, and every key can be written. */
  awaitService(what: string): void {
    const isServing = () => {
      const { statuses } = this.#world;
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
    this.#world.await(what, isServing, SERVICE_MS_MAX);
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
      const client = world.clients.get(`app-${id}`) ?? world.startClient(`app-${id}`, [`${id}:7400`]);
      const callers = world.startWorkload({ ...LOAD, firstCaller: this.#applications++ }, [client]);
      this.#instances.set(id, { client, callers });
    }
    world.queue.after(POLL_MS, () => this.#poll());
  }
}
