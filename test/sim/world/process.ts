// The simulated event loop of a node or client process. It has one timer, and an inbox that fills while the
// process is paused or stalled. Afterwards it catches up in the same order as the real server.

import type { Now } from "../../../src/core/state-machine.ts";
import { Violation } from "../checkers/violation.ts";
import { HostClock, type Sleep } from "./clock.ts";
import type { EventQueue } from "./event-queue.ts";

/** The maximum number of inputs queued for a paused process. Beyond it, senders' connections break. */
const INBOX_MAX = 20_000;
const TIMER_GRAIN_MS = 0.001;
/** More ticks than this without time advancing are treated as an endless loop. */
const TICKS_AT_ONE_INSTANT_MAX = 1000;

/** Runs the timer and the inbox of one process. The owner supplies the tick handler. */
export class ProcessLoop {
  readonly clock: HostClock;
  readonly #name: string;
  readonly #queue: EventQueue;
  readonly #tick: () => void;
  readonly #deadline: () => number;
  readonly #inbox: (() => void)[] = [];
  #armedAtMs = Number.POSITIVE_INFINITY;
  #armed = 0;
  #holds = 0;
  #heldSinceMs = 0;
  /** The time for which the process was suspended without being able to detect it. */
  #lostMs = 0;
  #lastTickMs = -1;
  #ticksAtOnce = 0;

  constructor(
    name: string,
    queue: EventQueue,
    machine: { readonly tick: () => void; readonly deadline: () => number },
    clock = new HostClock(),
  ) {
    this.clock = clock;
    this.#name = name;
    this.#queue = queue;
    this.#tick = machine.tick;
    this.#deadline = machine.deadline;
  }

  get isResponsive(): boolean {
    return this.#holds === 0;
  }

  get now(): Now {
    return this.clock.now(this.#queue.nowMs);
  }

  /** Discards the inbox, the pauses and the timer, for a newly started process. */
  reset(): void {
    this.#inbox.length = 0;
    this.#holds = 0;
    this.clock.restart();
    this.disarm();
  }

  /** Runs `work` now, or queues it while the process is paused. Returns false if the queue is full. */
  accept(work: () => void): boolean {
    if (this.#holds === 0) {
      work();
      return true;
    }
    if (this.#inbox.length >= INBOX_MAX) return false;
    this.#inbox.push(work);
    return true;
  }

  get isHeld(): boolean {
    return this.#holds > 0;
  }

  /** Pauses the process. Pauses nest: each one needs its own `release`. */
  hold(): void {
    if (this.#holds++ === 0) this.#heldSinceMs = this.#queue.nowMs;
  }

  /**
   * Ends one pause. After the last one, the process catches up in the order of
   * server/state-machine-driver.ts: `onStall` receives the duration, then queued inputs are handled, and then
   * overdue timers fire.
   */
  release(onStall: (ms: number) => void): void {
    if (this.#holds === 0) return;
    if (--this.#holds > 0) return;
    const stallMs = this.#queue.nowMs - this.#heldSinceMs - this.#lostMs;
    this.#lostMs = 0;
    onStall(stallMs);
    for (const work of this.#inbox.splice(0)) work();
    this.arm();
  }

  /** Suspends the machine: the process is paused, and `sleep` determines which clocks stop. */
  fallAsleep(sleep: Sleep): void {
    this.clock.fallAsleep(this.#queue.nowMs, sleep);
    this.hold();
  }

  wakeUp(onStall: (ms: number) => void): void {
    this.#lostMs += this.clock.wakeUp(this.#queue.nowMs);
    this.release(onStall);
  }

  disarm(): void {
    this.#armed++;
    this.#armedAtMs = Number.POSITIVE_INFINITY;
  }

  /** Sets the timer to the state machine's next deadline. Call it after every step. */
  arm(): void {
    const deadlineMs = this.#deadline();
    const { nowMs } = this.#queue;
    let atMs = this.clock.worldMsAt(deadlineMs);
    // Rounding can make a future deadline appear to be due. Schedule it slightly later to avoid a busy loop.
    if (atMs <= nowMs && this.now.monoMs < deadlineMs) atMs = nowMs + TIMER_GRAIN_MS;
    if (atMs >= this.#armedAtMs || atMs === Number.POSITIVE_INFINITY) return;
    const armed = ++this.#armed;
    this.#armedAtMs = atMs;
    this.#queue.at(atMs, () => {
      if (armed !== this.#armed) return;
      this.#armedAtMs = Number.POSITIVE_INFINITY;
      // The process is paused. `release` will set the timer again.
      if (this.#holds > 0) return;
      if (this.#deadline() <= this.now.monoMs) this.#countedTick();
      this.arm();
    });
  }

  #countedTick(): void {
    const { nowMs } = this.#queue;
    this.#ticksAtOnce = nowMs === this.#lastTickMs ? this.#ticksAtOnce + 1 : 0;
    this.#lastTickMs = nowMs;
    if (this.#ticksAtOnce > TICKS_AT_ONE_INSTANT_MAX) {
      throw new Violation(
        "progress",
        `${this.#name} asks for a tick over and over at ${nowMs} ms`,
        this.#queue.count,
      );
    }
    this.#tick();
  }
}
