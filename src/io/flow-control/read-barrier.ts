// Handles the peers' input before the clients' after a long turn of the event loop.
//
// The event loop reads sockets in no particular order. A node that served its clients first would do so with
// read leases that have run out, and keep the other nodes' writes waiting. So input from clients is handled
// only after a complete poll of all sockets that began at most {@link LAG_MS_MAX} before the input was read.
//
// Waiting for such a poll takes two turns of the event loop, and is needed at most once per `LAG_MS_MAX`.

import { EventLoopLag } from "../../base/time/event-loop-lag.ts";
import { FIRST_REPLICA_MS } from "../../core/shared/failover-timing.ts";
import { setImmediate } from "../time/real-timers.ts";

/** A coordinator that waits longer for this node revokes its read lease. */
const LAG_MS_MAX = 0.8 * FIRST_REPLICA_MS;

/** More input than this does not wait, because its connections apply backpressure only when it is handled. */
const BYTES_MAX = 8 * 1024 * 1024;

export interface ReadBarrierPorts {
  nowMs(): number;
  /** Whether other nodes are connected. Without them, no input goes first. */
  hasPeers(): boolean;
}

interface WaitingInput {
  readonly handle: () => void;
  readonly bytes: number;
  readonly sinceMs: number;
}

/** Runs the handlers of client input in order, each once the peers' earlier messages have been read. */
export class ReadBarrier {
  readonly #ports: ReadBarrierPorts;
  readonly #waiting: WaitingInput[] = [];
  #bytes = 0;
  #isPolling = false;
  readonly #lag = new EventLoopLag();
  /** Everything that had arrived by this time has been read. */
  #polledMs = Number.NEGATIVE_INFINITY;

  constructor(ports: ReadBarrierPorts) {
    this.#ports = ports;
  }

  /** Calls `handle` for input that was just read: at once, or after the next poll. */
  pass(handle: () => void, bytes = 0): void {
    const sinceMs = this.#ports.nowMs();
    if (this.#waiting.length === 0 && (this.#isCovered(sinceMs) || !this.#ports.hasPeers())) {
      handle();
      return;
    }
    this.#waiting.push({ handle, bytes, sinceMs });
    this.#bytes += bytes;
    if (!this.#isPolling) this.#poll(sinceMs);
    if (this.#bytes > BYTES_MAX) this.#handle(this.#waiting);
  }

  /** Estimates the queueing delay of the input now being handled; 0 if it did not wait here. */
  waitedMs(nowMs: number): number {
    return this.#waiting.length === 0 ? 0 : this.#lag.waitedMs(nowMs);
  }

  #isCovered(sinceMs: number): boolean {
    return sinceMs - this.#polledMs <= LAG_MS_MAX;
  }

  #poll(nowMs: number): void {
    this.#isPolling = true;
    this.#lag.enter(nowMs);
    // The event loop polls all sockets between two rounds of `setImmediate` callbacks.
    setImmediate(() => {
      const beganMs = this.#ports.nowMs();
      setImmediate(() => this.#release(beganMs));
    });
  }

  #release(polledMs: number): void {
    this.#polledMs = polledMs;
    this.#handle(this.#waiting.filter(({ sinceMs }) => this.#isCovered(sinceMs)));
    this.#isPolling = false;
    const nowMs = this.#ports.nowMs();
    this.#lag.end(nowMs);
    if (this.#waiting.length > 0) this.#poll(nowMs);
  }

  #handle(oldest: readonly WaitingInput[]): void {
    for (const { handle, bytes } of oldest) {
      this.#bytes -= bytes;
      handle();
    }
    this.#waiting.splice(0, oldest.length);
  }
}
