// Steps a client's core in real time: feeds it one input at a time, executes the effects, and arms the timer
// for its deadline. connections.ts owns the sockets.
//
// Invariants: 1. Effects of a step are carried out before the next step, also when an effect causes an input.
// 2. After a stall of this process, waiting input goes in before overdue ticks: answers may lie unread while
// their timeouts are overdue, and Node runs expired timers before it polls.

import { assertNever } from "../../base/assert.ts";
import type { Now } from "../../core/machine.ts";
import type { ClientReply } from "../../core/messages/replies.ts";
import { readNow } from "../../io/clock.ts";
import type { TickScheduler } from "../../io/tick-scheduler.ts";
import type { ClientCore } from "../client-core.ts";
import type { ClientEffect, ClientInput } from "../client-machine.ts";
import type { Connections } from "../connections/connections.ts";
import type { FirstConnection } from "./first-connection.ts";
import type { PendingCalls } from "./pending-calls.ts";

/** Inputs that effects of one step may cause: at most one per call and link. More is a loop, hence a bug. */
const PENDING_MAX = 1_000_000;
/** A timer this late means that the process was paused. */
const LATE_MS_MAX = 50;

/** The receivers of the core's effects. */
export interface StepperPorts {
  readonly connections: Connections;
  readonly scheduler: TickScheduler;
  readonly calls: PendingCalls;
  readonly firstConnection: FirstConnection;
}

/** Runs the core until {@link Stepper.close}. */
export class Stepper {
  readonly #core: ClientCore;
  readonly #ports: StepperPorts;
  readonly #inputs: ClientInput[] = [];
  #isStepping = false;
  /** Set just before the core's last step. */
  #isLeaving = false;
  #isOver = false;

  constructor(core: ClientCore, ports: StepperPorts) {
    this.#core = core;
    this.#ports = ports;
  }

  /** Whether a step or its effects are running. */
  get isStepping(): boolean {
    return this.#isStepping;
  }

  /** Whether the core has made its last step. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /**
   * Feeds one input to the core, at the current time unless `now` is given. An input caused by an effect is
   * queued until that step's effects are done.
   */
  feed(input: ClientInput, now?: Now): void {
    if (this.#isOver) return;
    if (!this.#isStepping) this.run(input, now ?? readNow());
    else if (this.#inputs.push(input) > PENDING_MAX) throw new Error("Inputs cause inputs without end");
  }

  /** As {@link Stepper.feed}, for a caller that knows that the stepper is neither stepping nor over. */
  run(first: ClientInput, firstNow: Now): void {
    this.#ports.scheduler.enterTurn(firstNow.monoMs);
    this.#isStepping = true;
    this.#ports.calls.beginStep("callId" in first ? first.callId : Number.POSITIVE_INFINITY);
    let now = firstNow;
    try {
      let input: ClientInput | undefined = first;
      while (input !== undefined) {
        for (const effect of this.#core.step(input, now)) this.#carryOut(effect);
        input = this.#inputs.shift();
        if (input !== undefined) now = readNow();
      }
    } finally {
      this.#isStepping = false;
    }
    this.#ports.firstConnection.check();
    this.#ports.scheduler.arm(now.monoMs);
  }

  /** Feeds the replies of one frame. */
  receive(address: string, replies: readonly ClientReply[]): void {
    const ownMs = this.#ports.scheduler.ownMs(readNow().monoMs);
    if (replies.length === 1) this.feed({ kind: "message", address, message: replies[0]!, ownMs });
    else this.feed({ kind: "messages", address, messages: replies, ownMs });
  }

  /** Feeds a tick, or defers it after a stall (invariant 2). */
  tick(lateMs: number): void {
    if (lateMs > LATE_MS_MAX) this.#ports.scheduler.hold();
    else this.feed({ kind: "tick" });
  }

  /** Makes the core's last step, which drops its connections. */
  close(): void {
    this.#isLeaving = true;
    this.feed({ kind: "close" });
    this.#isOver = true;
    this.#ports.firstConnection.check();
  }

  #carryOut(effect: ClientEffect): void {
    switch (effect.kind) {
      case "send":
        this.#ports.connections.send(effect.address, effect.message);
        break;
      case "settle":
        this.#ports.calls.settle(effect.callId, effect.result, effect.address);
        break;
      case "dial":
        this.#ports.connections.open(effect.address);
        break;
      case "drop":
        this.#ports.connections.drop(effect.address, this.#isLeaving);
        break;
      case "topology":
        this.#ports.firstConnection.noteRing();
        this.#ports.connections.adoptLimits(this.#core.view.valueBytesMax);
        break;
      default:
        assertNever(effect);
    }
  }
}
