// Base class of the specialised callers: gives them their own clients, pauses between calls, and counters for
// the campaign report. They stop with the run's workloads.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { Operation, Settled, SpecialOperation } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

export abstract class Callers {
  /** The timeout of each call. A scenario may change it. */
  timeoutMs = 1_000;
  protected readonly world: World;
  protected readonly clients: readonly ClientProcess[];
  protected readonly chance: Prng;
  #isStopped = false;
  #active = 0;

  /** @param name The prefix of the clients' names, to which a number is appended */
  constructor(world: World, name: string, stream: string, clients = 2) {
    this.world = world;
    this.clients = Array.from({ length: clients }, (_, index) => world.startClient(`${name}${index + 1}`));
    this.chance = prngFor(world.seed, stream);
  }

  stop(): void {
    this.#isStopped = true;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** The number of calls in flight. */
  get active(): number {
    return this.#active;
  }

  /** Runs `action` after a random delay of up to `msMax`, unless the callers have been stopped by then. */
  protected later(msMax: number, action: () => void): void {
    this.world.queue.after(this.chance.below(msMax), () => {
      if (!this.#isStopped) action();
    });
  }

  protected call(
    client: ClientProcess,
    operation: Operation | SpecialOperation,
    then: (result: Settled) => void,
  ): void {
    this.#active++;
    client.call(operation, this.timeoutMs, (result) => {
      this.#active--;
      then(result);
    });
  }

  /** Makes a quorum read and records it, so that the key's replicas are compared at the end of the run. */
  protected read(client: ClientProcess, key: string, then: (result: Settled) => void): void {
    this.record(client, { f: "get", key, read: "quorum" }, then);
  }

  /** Makes a call and records it in the history that the checkers examine. */
  protected record(client: ClientProcess, operation: Operation, then: (result: Settled) => void): void {
    const { history, queue } = this.world;
    const id = `${client.host} ${history.operations.length}`;
    const recorded = history.begin(id, client.host, operation, queue.nowMs);
    this.call(client, operation, (result) => {
      history.end(recorded, result, queue.nowMs);
      then(result);
    });
  }

  /** Counts an event for the campaign report, which shows whether these callers did any work. */
  protected count(what: string): void {
    this.world.count(`sim: ${what}`);
  }
}
