// The timeouts of the calls that have no request of their own in flight. The client's core times the others.

import { CALL_TIMEOUT_MS } from "../../core/shared/failover-timing.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import type { OrderedCall, TimeLimit } from "./ordered-call.ts";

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
  /** In no order. Each call knows its index, because adding to and deleting from a Set costs far more. */
  readonly #calls: OrderedCall[] = [];
  #timer: NodeJS.Timeout | undefined;
  #timerMs = Number.POSITIVE_INFINITY;
  /** When idle timeouts last started again. */
  #restartedMs = Number.NEGATIVE_INFINITY;
  /** When a paced call on each key was last answered, while calls have waited. */
  readonly #keysRestartedMs = new Map<string, number>();

  constructor(ports: WaitingCallsPorts) {
    this.#ports = ports;
  }

  get size(): number {
    return this.#calls.length;
  }

  add(call: OrderedCall): void {
    if (call.waitingIndex >= 0) return;
    call.waitingIndex = this.#calls.push(call) - 1;
    this.#arm(this.deadlineOf(call));
  }

  delete(call: OrderedCall): void {
    if (call.waitingIndex < 0) return;
    const last = this.#calls.pop()!; // it holds the call
    if (last !== call) this.#calls[call.waitingIndex] = last;
    last.waitingIndex = call.waitingIndex;
    call.waitingIndex = -1;
  }

  /** Starts the call's timeout, unless it runs already. */
  limitOf(call: OrderedCall): TimeLimit {
    if (call.limit !== undefined) return call.limit;
    const startMs = this.#ports.nowMs();
    call.limit = { startMs, deadlineMs: startMs + call.timeoutMs };
    return call.limit;
  }

  deadlineOf(call: OrderedCall): number {
    const limit = this.limitOf(call);
    const { deadlineMs } = limit;
    if (!call.hasDefaultTimeout) return deadlineMs;
    const keyMs = this.#keysRestartedMs.size === 0 ? undefined : this.#keysRestartedMs.get(call.ticket.key);
    const restartedMs = Math.max(this.#restartedMs, keyMs ?? this.#restartedMs);
    // A set's deadline reads the clock, which is too costly to do twice.
    const setMs = call.set === undefined || call.set === limit ? deadlineMs : call.set.deadlineMs;
    return Math.max(deadlineMs, setMs, restartedMs + call.timeoutMs);
  }

  /** Starts the idle timeouts of the calls on this key again. */
  restartKey(key: string, nowMs: number): void {
    if (this.#calls.length > 0) this.#keysRestartedMs.set(key, nowMs);
  }

  restartIdleTimeouts(nowMs: number): void {
    this.#restartedMs = nowMs;
  }

  #arm(atMs: number): void {
    if (atMs >= this.#timerMs) return;
    clearTimeout(this.#timer);
    this.#timerMs = atMs;
    // The call that they wait for keeps the process alive.
    this.#timer = setTimeout(
      this.#onTimer,
      Math.max(0, Math.min(atMs - this.#ports.nowMs(), TIMER_MS_MAX)),
    ).unref();
  }

  readonly #onTimer = (): void => {
    const nowMs = this.#ports.nowMs();
    if (nowMs - this.#timerMs > LATE_MS_MAX) this.restartIdleTimeouts(nowMs);
    this.#timerMs = Number.POSITIVE_INFINITY;
    let nextMs = Number.POSITIVE_INFINITY;
    const expired: OrderedCall[] = [];
    for (const call of this.#calls) {
      const deadlineMs = this.deadlineOf(call);
      if (deadlineMs > nowMs) nextMs = Math.min(nextMs, deadlineMs);
      else expired.push(call);
    }
    // Newest first: the end of a call can start later ones, which may have expired too.
    for (const call of expired.sort((a, b) => b.ticket.number - a.ticket.number)) {
      if (call.waitingIndex < 0) continue;
      this.delete(call);
      this.#ports.expire(call);
    }
    for (const [key, ms] of this.#keysRestartedMs)
      if (this.#calls.length === 0 || ms < nowMs - CALL_TIMEOUT_MS) this.#keysRestartedMs.delete(key);
    this.#arm(Math.max(nextMs, nowMs + SCAN_SPACING_MS));
  };
}
