// Processor time in the simulator. Without it computation is free, and recovery work cannot cause overload.
//
// A process works in turns, like an event loop. A turn takes all frames that have arrived, and the process is
// paused until they are paid for. It pays once for each connection, because real senders merge their frames,
// and once for each message. The first messages of a kind cost more, as code does that V8 has not compiled.
// A turn takes longer while more processes are busy than there are cores.

import type { Message } from "../../../src/core/messages/message.ts";
import type { EventQueue } from "./event-queue.ts";
import type { ProcessLoop } from "./process.ts";

/** At 2,000 calls a second, three nodes and a client then use about one core, as real ones do. */
const FRAME_MS = 0.07;
const MESSAGE_MS = 0.015;
/** A key in a batched message is only looked up. */
const KEY_MS = MESSAGE_MS / 4;
/** The surcharge for the first message of a kind. It falls to 0 over {@link COLD_USES} messages. */
const COLD_MS = 0.4;
const COLD_USES = 2_000;
/** Timers fire in the gap between two turns. */
const TURN_GAP_MS = 0.01;

export interface ChargedProcess {
  readonly epoch: number;
  readonly isRunning: boolean;
  readonly loop: ProcessLoop;
  pause(): void;
  resume(): void;
}

export interface Arrival {
  readonly connectionId: number;
  readonly messages: readonly Message[];
  deliver(): void;
}

interface Account {
  readonly epoch: number;
  readonly unread: Arrival[];
  readonly uses: Map<string, number>;
  isScheduled: boolean;
  turnMs: number;
}

/** The cores of one machine, on which all processes of a run take turns. */
export class Processors {
  /** The messages that all processes have received. */
  messagesTotal = 0;
  /** How long a process waits for a core in each turn, because of programs outside the simulation. */
  runQueueMs: (process: ChargedProcess) => number = () => 0;
  readonly #queue: EventQueue;
  readonly #cores: number;
  readonly #slowness: number;
  readonly #accounts = new Map<ChargedProcess, Account>();
  readonly #busy = new Set<ChargedProcess>();

  /** @param slowness Multiplies the cost of a message, so that fewer calls reach the capacity. */
  constructor(queue: EventQueue, cores: number, slowness = 1) {
    this.#slowness = slowness;
    this.#queue = queue;
    this.#cores = cores;
  }

  isBusy(process: ChargedProcess): boolean {
    return this.#busy.has(process);
  }

  /** How long the frames now being delivered have waited for the process. */
  waitedMs(process: ChargedProcess): number {
    return this.#accounts.get(process)?.turnMs ?? 0;
  }

  /** Delivers a frame at the end of the process's next turn. */
  receive(process: ChargedProcess, arrival: Arrival): void {
    let account = this.#accounts.get(process);
    if (account?.epoch !== process.epoch) {
      account = { epoch: process.epoch, unread: [], uses: new Map(), isScheduled: false, turnMs: 0 };
      this.#accounts.set(process, account);
    }
    this.messagesTotal += arrival.messages.length;
    account.unread.push(arrival);
    if (!account.isScheduled) this.#schedule(process, account);
  }

  #schedule(process: ChargedProcess, account: Account): void {
    account.isScheduled = account.unread.length > 0 && process.isRunning && process.epoch === account.epoch;
    if (account.isScheduled) process.loop.accept(() => this.#runTurn(process, account));
  }

  #runTurn(process: ChargedProcess, account: Account): void {
    const arrivals = account.unread.splice(0);
    process.pause();
    for (const { deliver } of arrivals) deliver();
    const slowdown = Math.max(1, this.#busy.add(process).size / this.#cores);
    account.turnMs = charge(arrivals, account, this.#slowness) * slowdown + this.runQueueMs(process);
    this.#queue.after(account.turnMs, () => {
      this.#busy.delete(process);
      if (process.epoch === account.epoch) process.resume();
      this.#queue.after(TURN_GAP_MS, () => this.#schedule(process, account));
    });
  }
}

/** Returns the processor time of one turn, and counts its messages as uses of their code. */
function charge(arrivals: readonly Arrival[], { uses }: Account, slowness: number): number {
  let ms = FRAME_MS * new Set(arrivals.map(({ connectionId }) => connectionId)).size;
  for (const message of arrivals.flatMap(({ messages }) => messages)) {
    const { kind } = message;
    if (kind === "versionQuery") ms += slowness * KEY_MS * message.keys.length;
    if (kind === "versionReply") ms += slowness * KEY_MS * message.held.length;
    const count = uses.get(kind) ?? 0;
    uses.set(kind, count + 1);
    ms += slowness * MESSAGE_MS + COLD_MS * Math.max(0, 1 - count / COLD_USES);
  }
  return ms;
}
