// One connection's share of a node's time. Its requests are served as they arrive, until it has used a turn's
// budget without a pause. It then waits for its turn among the other heavy connections, while light ones are
// still served at once (as in FQ-CoDel, RFC 8290).

import { type RoundRobinScheduler, type Step, TURN_MS } from "./round-robin-scheduler.ts";

export interface TimeSharePorts {
  /**
   * Handles requests while {@link TimeShare.hasTime}. `isTurn`: whether the connection has waited for this.
   */
  serve(isTurn: boolean): void;
  isBlocked?(): boolean;
}

export class TimeShare implements Step {
  readonly #turns: RoundRobinScheduler;
  readonly #ports: TimeSharePorts;
  /** How long the connection has waited for the turn in which it is being served; 0 if it did not. */
  waitedMs = 0;
  #isWaiting = false;
  #isServing = false;
  #spentMs = 0;
  #beganMs = 0;
  #endedMs = 0;

  constructor(turns: RoundRobinScheduler, ports: TimeSharePorts) {
    this.#turns = turns;
    this.#ports = ports;
  }

  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** Serves the connection now, unless it is waiting for its turn or being served. */
  request(nowMs = this.#turns.nowMs()): void {
    if (this.#isWaiting || this.#isServing) return;
    if (nowMs - this.#endedMs > TURN_MS) this.#spentMs = 0;
    this.#serve(nowMs, false);
  }

  /** Whether `serve` may go on. Once this is false, the connection gets another turn. */
  hasTime(): boolean {
    return this.#spentMs + this.#turns.nowMs() - this.#beganMs < TURN_MS;
  }

  /** Lets the connection wait for its turn. */
  wait(): void {
    this.#isWaiting = true;
    this.#turns.next(this);
  }

  /** Gives up a turn that the connection is waiting for. */
  leave(): void {
    this.#isWaiting = false;
    this.#turns.leave(this);
  }

  run(): void {
    this.#isWaiting = false;
    this.#spentMs = 0;
    this.#serve(this.#turns.nowMs(), true);
  }

  isBlocked(): boolean {
    return this.#ports.isBlocked?.() === true;
  }

  #serve(nowMs: number, isTurn: boolean): void {
    this.#beganMs = nowMs;
    this.waitedMs = isTurn ? nowMs - this.#endedMs : 0;
    this.#isServing = true;
    this.#ports.serve(isTurn);
    this.#isServing = false;
    this.#endedMs = this.#turns.nowMs();
    this.#spentMs += this.#endedMs - nowMs;
    if (!isTurn) this.#turns.noteServed();
    if (this.#spentMs >= TURN_MS) this.wait();
  }
}
