// Schedules ticks for a state machine: one timer for its next deadline. Also measures event loop turns.
//
// After a process pause, timeouts are overdue while the replies wait unread in the sockets. Node runs timers
// before it reads sockets, which would cause false timeouts. So ticks are held back for two turns of the
// event loop. One turn is not enough: if the pause is noticed in the poll phase, that phase may have polled
// the sockets before the replies arrived.

import { EventLoopLag } from "../../base/time/event-loop-lag.ts";
import { clearTimeout, setImmediate, setTimeout } from "./real-timers.ts";

/** The longest delay that Node's timers support. */
const DELAY_MS_MAX = 2 ** 31 - 1;

export interface TickSchedulerPorts {
  /** Reads the monotonic clock. */
  nowMs(): number;
  /** The monotonic time at which the state machine needs its next tick. */
  deadline(): number;
  /** Runs the due timers. `lateMs` is the time past the deadline; 0 for the tick that ends a `hold`. */
  tick(lateMs: number): void;
}

/** Keeps one timer for a state machine's next deadline, and briefly defers it after a process pause. */
export class TickScheduler {
  readonly #ports: TickSchedulerPorts;
  readonly #turns = new EventLoopLag();
  #timer: NodeJS.Timeout | undefined;
  /** The deadline that the timer is set for; `Infinity` when no timer is set. */
  #armedForMs = Number.POSITIVE_INFINITY;
  /** The number of calls to {@link hold}. If calls overlap, only the latest one resumes the timer ticks. */
  #holds = 0;
  #isHolding = false;
  #keepsAlive = true;
  #isStopped = false;

  constructor(ports: TickSchedulerPorts) {
    this.#ports = ports;
  }

  /** Whether ticks are suspended by {@link hold}. A tick runs as soon as they resume. */
  get isHolding(): boolean {
    return this.#isHolding;
  }

  /** Suspends timer ticks for two event loop turns after a stall, so that waiting replies are read first. */
  hold(): void {
    this.#isHolding = true;
    clearTimeout(this.#timer);
    this.#armedForMs = Number.POSITIVE_INFINITY;
    const hold = ++this.#holds;
    setImmediate(() => setImmediate(() => this.#release(hold)));
  }

  #release(hold: number): void {
    if (this.#isStopped || hold !== this.#holds) return;
    this.#isHolding = false;
    // Tick without checking the deadline. It has usually passed during the stall, and an early tick is safe.
    this.#ports.tick(0);
  }

  /**
   * Sets the timer to the state machine's next deadline, unless the timer will fire sooner anyway. Call this
   * after the state machine has handled an event.
   */
  arm(nowMs: number): void {
    if (this.#isStopped || this.#isHolding) return;
    const deadlineMs = this.#ports.deadline();
    if (deadlineMs >= this.#armedForMs) return;
    clearTimeout(this.#timer);
    this.#armedForMs = deadlineMs;
    // Node drops the fraction of a delay, so the timer would fire early and have to be set a second time.
    const delayMs = Math.min(DELAY_MS_MAX, Math.max(0, Math.ceil(deadlineMs - nowMs)));
    this.#timer = setTimeout(this.#onTimer, delayMs);
    if (!this.#keepsAlive) this.#timer.unref();
  }

  readonly #onTimer = (): void => {
    const lateMs = this.#ports.nowMs() - this.#armedForMs;
    this.#armedForMs = Number.POSITIVE_INFINITY;
    this.#ports.tick(lateMs);
  };

  /** Sets whether the timer keeps the process alive. @default true */
  keepAlive(isWanted: boolean): void {
    if (isWanted === this.#keepsAlive) return;
    this.#keepsAlive = isWanted;
    if (isWanted) this.#timer?.ref();
    else this.#timer?.unref();
  }

  /** Stops the scheduler permanently. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  /** Measures event loop lag. Call this before each input. Returns whether it is the first of its turn. */
  enterTurn(nowMs: number): boolean {
    const isFirst = this.#turns.enter(nowMs);
    if (isFirst) setImmediate(this.#onTurnEnd);
    return isFirst;
  }

  readonly #onTurnEnd = (): void => this.#turns.end(this.#ports.nowMs());

  /** Estimates how long the message now being handled was delayed by a busy event loop. */
  waitedMs(nowMs: number): number {
    this.enterTurn(nowMs);
    return this.#turns.waitedMs(nowMs);
  }

  /** Estimates how much of a just-finished request's latency came from this process's event loop lag. */
  ownMs(nowMs: number): number {
    this.enterTurn(nowMs);
    return this.#turns.ownMs(nowMs);
  }
}
