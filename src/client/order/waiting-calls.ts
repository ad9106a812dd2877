// The timeouts of the calls that have no request of their own in flight. The client's core times the others.

import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import type { OrderedCall } from "./ordered-call.ts";

/** Finding the expired calls visits all of them, so it is done no more often than this. */
const SCAN_SPACING_MS = 10;
/** A timer this late means that the process was blocked, and has not read the replies that have arrived. */
const LATE_MS_MAX = 50;
/** The longest delay that a timer accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface WaitingCallsPorts {
  nowMs(): number;
  expire(call: OrderedCall): void;
}

export class WaitingCalls {
  readonly #ports: WaitingCallsPorts;
  readonly #calls = new Set<OrderedCall>();
  #timer: NodeJS.Timeout | undefined;
  #timerMs = Number.POSITIVE_INFINITY;
  /** When idle timeouts last started again. */
  #restartedMs = Number.NEGATIVE_INFINITY;

  constructor(ports: WaitingCallsPorts) {
    this.#ports = ports;
  }

  get size(): number {
    return this.#calls.size;
  }

  /** The call must have its `limit`. */
  add(call: OrderedCall): void {
    this.#calls.add(call);
    this.#arm(this.deadlineOf(call));
  }

  delete(call: OrderedCall): void {
    this.#calls.delete(call);
  }

  /** The deadline of a call that has its `limit`. */
  deadlineOf({ limit }: OrderedCall): number {
    const { deadlineMs, timeoutMs, isIdleTimeout } = limit!;
    return isIdleTimeout ? Math.max(deadlineMs, this.#restartedMs + timeoutMs) : deadlineMs;
  }

  restartIdleTimeouts(nowMs: number): void {
    this.#restartedMs = nowMs;
  }

  #arm(atMs: number): void {
    if (atMs >= this.#timerMs) return;
    clearTimeout(this.#timer);
    this.#timerMs = atMs;
    // The call that they wait for keeps the process alive.
    this.#timer = setTimeout(this.#onTimer, Math.min(atMs - this.#ports.nowMs(), TIMER_MS_MAX)).unref();
  }

  readonly #onTimer = (): void => {
    const nowMs = this.#ports.nowMs();
    if (nowMs - this.#timerMs > LATE_MS_MAX) this.restartIdleTimeouts(nowMs);
    this.#timerMs = Number.POSITIVE_INFINITY;
    let nextMs = Number.POSITIVE_INFINITY;
    // Newest first: the end of a call can start later ones, which may have expired too.
    for (const call of [...this.#calls].reverse()) {
      const deadlineMs = this.deadlineOf(call);
      if (deadlineMs > nowMs) nextMs = Math.min(nextMs, deadlineMs);
      else if (this.#calls.delete(call)) this.#ports.expire(call);
    }
    this.#arm(Math.max(nextMs, nowMs + SCAN_SPACING_MS));
  };
}
