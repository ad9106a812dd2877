// Runs the client's state machine (the core) in real time: feeds it one input at a time, executes the
// effects, and arms the timer for its deadline. connections.ts owns the sockets.
//
// Invariants:
// 1. A step's effects are executed before the next step, even when an effect causes an input.
// 2. After a process stall, pending I/O is read before overdue timers are handled, so that unread replies do
//    not count as timeouts. Node runs expired timers before it polls.
// 3. Once the application has blocked the event loop, its next call sends all queued requests. It may block
//    again before the turn ends, and they would time out unsent.

import { assertNever } from "../../base/assert.ts";
import type { ClientReply } from "../../core/messages/replies.ts";
import type { Now } from "../../core/state-machine.ts";
import { readNow } from "../../io/time/clock.ts";
import type { TickScheduler } from "../../io/time/tick-scheduler.ts";
import type { ClientCore } from "../core/client-core.ts";
import type { ClientEffect, ClientInput } from "../core/contract/state-machine-types.ts";
import { BLOCKED_MS as PAUSE_MS } from "../core/requests/queued-calls.ts";
import type { Connections } from "./connections.ts";
import type { FirstConnection } from "./first-connection.ts";
import type { PendingCalls } from "./pending-calls.ts";

/** The most state machine inputs that handling one input may queue. More indicate an infinite loop. */
const PENDING_MAX = 1_000_000;
/** A timer this late means that the process was paused. */
const LATE_MS_MAX = 50;
/** So long a gap between two inputs of one event loop turn means that the application blocked the loop. */
const BLOCKED_MS = 5;

export interface InputGate {
  /** Whether the gate keeps the input. It feeds it again later. */
  holds(input: ClientInput, nowMs: number): boolean;
}

export interface CoreRunnerPorts {
  readonly connections: Connections;
  readonly scheduler: TickScheduler;
  readonly calls: PendingCalls;
  readonly firstConnection: FirstConnection;
}

export class CoreRunner {
  /** Delays calls so that a starting `watch` or `subscribe` sees their events. Set on first use of either. */
  gate: InputGate | undefined;
  readonly #core: ClientCore;
  readonly #ports: CoreRunnerPorts;
  readonly #inputs: ClientInput[] = [];
  #isStepping = false;
  #lastInputMs = 0;
  /** Set when the client starts to shut down, so that connections are flushed before they close. */
  #isLeaving = false;
  #isOver = false;

  constructor(core: ClientCore, ports: CoreRunnerPorts) {
    this.#core = core;
    this.#ports = ports;
  }

  /** Whether the core has been closed and accepts no more inputs. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /**
   * Feeds one input to the client's state machine, at the current time unless `now` is given. An input that
   * arrives while the effects of an earlier input are being executed is queued until they are done.
   */
  feed(input: ClientInput, now?: Now): void {
    if (this.#isOver) return;
    if (!this.#isStepping) this.#run(input, now ?? readNow());
    else if (this.#inputs.push(input) > PENDING_MAX)
      throw new Error("Infinite loop in the client: handling one event keeps queueing more events");
  }

  #run(first: ClientInput, firstNow: Now): void {
    const isNewTurn = this.#ports.scheduler.enterTurn(firstNow.monoMs);
    const wasBlocked = !isNewTurn && firstNow.monoMs - this.#lastInputMs > BLOCKED_MS;
    this.#lastInputMs = firstNow.monoMs;
    this.#isStepping = true;
    this.#ports.calls.beginStep("callId" in first ? first.callId : Number.POSITIVE_INFINITY);
    let now = firstNow;
    try {
      let input: ClientInput | undefined = first;
      for (;;) {
        if (this.gate?.holds(input, now.monoMs) !== true)
          for (const effect of this.#core.step(input, now)) this.#carryOut(effect);
        input = this.#inputs.shift();
        if (input === undefined) break;
        now = readNow();
        if (now.monoMs - firstNow.monoMs >= PAUSE_MS) input = afterPause(input, now);
      }
    } finally {
      this.#isStepping = false;
    }
    if (wasBlocked && "callId" in first) this.#ports.connections.flush();
    this.#ports.firstConnection.check();
    this.#ports.scheduler.arm(now.monoMs);
  }

  receive(address: string, replies: readonly ClientReply[]): void {
    const ownMs = this.#ports.scheduler.ownMs(readNow().monoMs);
    if (replies.length === 1) this.feed({ kind: "message", address, message: replies[0]!, ownMs });
    else this.feed({ kind: "messages", address, messages: replies, ownMs });
  }

  /** Fires the state machine's timers. After a process pause, first lets pending replies be read. */
  tick(lateMs: number): void {
    if (lateMs > LATE_MS_MAX) this.#ports.scheduler.hold();
    else this.feed({ kind: "tick" });
  }

  /** Sends the final `close` input to the client's state machine, which then drops its connections. */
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

/** A pause while a patient call was queued must not expire it before its deadline can be extended. */
function afterPause(input: ClientInput, { monoMs }: Now): ClientInput {
  if ((input.kind !== "call" && input.kind !== "gets") || input.isPatient !== true) return input;
  return { ...input, deadlineMs: Math.max(input.deadlineMs, monoMs + PAUSE_MS) };
}
