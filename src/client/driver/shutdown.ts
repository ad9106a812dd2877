// Graceful shutdown of a client: starts the batched calls, runs the close tasks, waits for the calls in
// flight, and then closes the core, the timers and the connections.

import type { TickScheduler } from "../../io/tick-scheduler.ts";
import type { Connections } from "../connections/connections.ts";
import type { Follower } from "../near/follower.ts";
import type { Batches } from "./batches.ts";
import type { PendingCalls } from "./pending-calls.ts";
import type { Stepper } from "./stepper.ts";

/** What a shutdown drains and stops, in that order. */
export interface ShutdownPorts {
  readonly batches: Batches;
  readonly calls: PendingCalls;
  readonly stepper: Stepper;
  /** `undefined` without a near cache. */
  readonly follower: Follower | undefined;
  readonly scheduler: TickScheduler;
  readonly connections: Connections;
}

/** Closes a client once. */
export class Shutdown {
  readonly #ports: ShutdownPorts;
  readonly #tasks: (() => Promise<unknown>)[] = [];
  #closing: Promise<void> | undefined;

  constructor(ports: ShutdownPorts) {
    this.#ports = ports;
  }

  /** Becomes true when {@link Shutdown.close} returns, so the calls that it starts itself are accepted. */
  get hasBegun(): boolean {
    return this.#closing !== undefined;
  }

  /** Adds a task that {@link Shutdown.close} runs and waits for. */
  addTask(task: () => Promise<unknown>): void {
    this.#tasks.push(task);
  }

  /** Idempotent: joins a close in progress. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const { batches, calls, stepper, follower, scheduler, connections } = this.#ports;
    batches.flush();
    await Promise.all(this.#tasks.map((task) => task()));
    if (!calls.isIdle) await calls.untilIdle();
    stepper.close();
    follower?.stop();
    scheduler.stop();
    await connections.gone();
  }
}
