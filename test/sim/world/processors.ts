// Processor time in the simulator. Without it computation is free, and recovery work cannot cause overload.
//
// A process works in turns, like an event loop. A turn takes all frames that have arrived, and the process is
// paused until they are paid for. It pays once for each connection, because real senders merge their frames,
// and once for each message. The first messages of a kind cost more, as code does that V8 has not compiled.
// A node shares its time as `io/flow-control/time-share.ts` does: frames of a client that has used its share
// wait for later turns. A client can also be charged for each call that it starts, and for each error that it
// builds. A turn takes longer while more processes are busy than there are cores.

import type { Message } from "../../../src/core/messages/message.ts";
import { TURN_MS } from "../../../src/io/flow-control/round-robin-scheduler.ts";
import type { EventQueue } from "./event-queue.ts";
import type { ProcessLoop } from "./process.ts";

/** At 2,000 calls a second, three nodes and a client then use about one core, as real ones do. */
const FRAME_MS = 0.07;
const MESSAGE_MS = 0.015;
/** A key in a batched message is only looked up. */
const KEY_MS = MESSAGE_MS / 4;
/** Starting a call costs a client half as much as its reply, and a failure four tenths of a served call. */
const APPLICATION_MS = { call: MESSAGE_MS / 2, failure: 0.6 * MESSAGE_MS } as const;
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
  readonly isFromClient: boolean;
  readonly atMs: number;
  readonly messages: readonly Message[];
  deliver(): void;
}

interface Account {
  readonly epoch: number;
  unread: Arrival[];
  /** The connections that wait for their turn, in order. */
  readonly heavy: Set<number>;
  readonly uses: Map<string, number>;
  isScheduled: boolean;
  /** What the process has spent on its own work since its last turn. */
  owedMs: number;
  turnMs: number;
  /** How long the frame being delivered has waited for its turn. */
  inboxMs: number;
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
    const account = this.#accounts.get(process);
    return account === undefined ? 0 : Math.max(account.turnMs, account.inboxMs);
  }

  /** Delivers a frame at the end of the process's next turn. */
  receive(process: ChargedProcess, arrival: Arrival): void {
    const account = this.#accountOf(process);
    this.messagesTotal += arrival.messages.length;
    account.unread.push(arrival);
    if (!account.isScheduled) this.#schedule(process, account);
  }

  /** Charges a client for a call or a failure. It pays with its next turn. */
  spend(process: ChargedProcess, what: keyof typeof APPLICATION_MS): void {
    this.#accountOf(process).owedMs += this.#slowness * APPLICATION_MS[what];
  }

  #accountOf(process: ChargedProcess): Account {
    const known = this.#accounts.get(process);
    if (known?.epoch === process.epoch) return known;
    const account = {
      epoch: process.epoch,
      unread: [],
      heavy: new Set<number>(),
      uses: new Map(),
      isScheduled: false,
      owedMs: 0,
      turnMs: 0,
      inboxMs: 0,
    };
    this.#accounts.set(process, account);
    return account;
  }

  #schedule(process: ChargedProcess, account: Account): void {
    account.isScheduled = account.unread.length > 0 && process.isRunning && process.epoch === account.epoch;
    if (account.isScheduled) process.loop.accept(() => this.#runTurn(process, account));
  }

  #runTurn(process: ChargedProcess, account: Account): void {
    const arrivals = takeShares(account);
    process.pause();
    for (const { deliver, atMs } of arrivals) {
      process.loop.accept(() => {
        account.inboxMs = this.#queue.nowMs - atMs - account.turnMs;
      });
      deliver();
    }
    const slowdown = Math.max(1, this.#busy.add(process).size / this.#cores);
    const workMs = charge(arrivals, account, this.#slowness) + account.owedMs;
    account.owedMs = 0;
    account.turnMs = workMs * slowdown + this.runQueueMs(process);
    this.#queue.after(account.turnMs, () => {
      this.#busy.delete(process);
      if (process.epoch === account.epoch) process.resume();
      this.#queue.after(TURN_GAP_MS, () => this.#schedule(process, account));
    });
  }
}

/**
 * Takes the frames of one turn: those of peers, and a share of each light client's and of one heavy client's.
 */
function takeShares(account: Account): readonly Arrival[] {
  const { unread, heavy } = account;
  const [next] = heavy;
  if (next !== undefined) heavy.delete(next);
  const taken: Arrival[] = [];
  const counts = new Map<number, number>();
  account.unread = [];
  for (const arrival of unread) {
    const { connectionId, isFromClient, messages } = arrival;
    const count = counts.get(connectionId) ?? 0;
    if (isFromClient && count * MESSAGE_MS >= TURN_MS) heavy.add(connectionId);
    counts.set(connectionId, count + messages.length);
    (heavy.has(connectionId) ? account.unread : taken).push(arrival);
  }
  return taken;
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
