// Schedules ticks for a state machine: one timer for its next deadline. Also measures event loop turns.
//
// After a process pause, timeouts are overdue while the replies wait unread in the sockets. Node runs timers
// before it reads sockets, which would cause false timeouts. So ticks are held back for two turns of the
// event loop. One turn is not enough: if the pause is noticed in the poll phase, that phase may have polled
// the sockets before the replies arrived.

import { EventLoopLag } from "../base/event-loop-lag.ts";
import { clearTimeout, setImmediate, setTimeout } from "./timers.ts";

/** The longest delay that Node's timers support. */
const DELAY_MS_MAX = 2 ** 31 - 1;

export interface TickSchedulerPorts {
  /** Reads the monotonic clock. */
  nowMs(): number;
  /** The monotonic time at which the state machine needs its next tick. */
  deadline(): number;
  /** Runs the state machine's timers. @param lateMs How overdue they are; 0 if they were deferred. */
  tick(lateMs: number): void;
}

/** Keeps one timer for a state machine's next deadline, and briefly defers it after a process pause. */
export class TickScheduler {
  readonly #ports: TickSchedulerPorts;
  readonly #turns = new EventLoopLag();
  #timer: NodeJS.Timeout | undefined;
  /** The deadline that the timer is set for; `Infinity` when no timer is set. */
  #armedForMs = Number.POSITIVE_INFINITY;
  /** Counts the calls of {@link hold}, so that ticks resume only when the latest hold ends. */
  #holds = 0;
  #isHolding = false;
  #keepsAlive = true;
  #isStopped = false;

  constructor(ports: TickSchedulerPorts) {
    this.#ports = ports;
  }

  /** Whether ticks are being deferred after a process pause. One tick follows the deferral. */
  get isHolding(): boolean {
    return this.#isHolding;
  }

  /** Defers ticks, because this process has just stalled. */
  hold(): void {
    this.#isHolding = true;
    const hold = ++this.#holds;
    setImmediate(() => setImmediate(() => this.#release(hold)));
  }

  #release(hold: number): void {
    if (this.#isStopped || hold !== this.#holds) return;
    this.#isHolding = false;
    // Tick without checking the deadline: after a pause it has usually passed, and early ticks are harmless.
    this.#ports.tick(0);
  }

  /** Sets the timer to the state machine's deadline, unless it already fires earlier. Call after a step. */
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

  /** Call for every input, to measure event loop lag. */
  enterTurn(nowMs: number): void {
    if (this.#turns.enter(nowMs)) setImmediate(this.#onTurnEnd);
  }

  readonly #onTurnEnd = (): void => this.#turns.end(this.#ports.nowMs());

  /** The estimated time that the current input has waited for the event loop. */
  waitedMs(nowMs: number): number {
    this.enterTurn(nowMs);
    return this.#turns.waitedMs(nowMs);
  }

  /** The part of a round trip ending now that may be event loop lag in this process. */
  ownMs(nowMs: number): number {
    this.enterTurn(nowMs);
    return this.#turns.ownMs(nowMs);
  }
}
