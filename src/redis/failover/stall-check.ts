// After a stall of the node, finds out which clients are still there before any command runs.
//
// A Redis command carries no deadline. Its client may have closed the connection, repeated the command on
// another node and gone on, so that running it now would undo later writes. The close lies in the socket
// behind the commands. The server therefore reads all sockets without backpressure, in rounds, until a round
// brings little input and no connection that had waited. `client-presence.ts` draws the conclusion for each
// client. Stalls are numbered from 1.

import { nextTurn, sleep } from "../../io/time/real-timers.ts";

/** Clients do not give up sooner, and a busy node has many shorter stalls. */
const STALL_MS_MIN = 500;
/** Many round trips of a local network: the rest of a backlog waits on the client's machine. */
const ROUND_MS = 20;
/** A backlog arrives at the network's speed: above this, 100 Mbit/s. Steady traffic is usually far below. */
const QUIET_BYTES_MAX = 256 * 1024;
/** After this many rounds, clients that keep sending or connecting count as present. */
const CHECK_ROUNDS_MAX = 25;
/** Backpressure applies again at this much unparsed input. It exceeds Linux's buffers for one connection. */
const READ_AHEAD_BYTES_MAX = 16 * 1024 * 1024;
/**
 * With this many stalls in one check, stalls are the node's normal pace, as in an application that blocks in
 * every turn of the event loop. No check would ever end, so further stalls of about that length are ignored.
 */
const CHECK_STALLS_MAX = 3;
/** After this long without a stall, each one counts again. */
const RECOVERY_MS = 1_000;

/** A connection, as the check sees it. */
export interface Checked {
  readonly unparsedBytes: number;
  wake(): void;
  endStallCheck(): void;
}

export interface StallCheckPorts {
  /** Makes the node call {@link StallCheck.noteStall} now, if it has just stalled. */
  detectStall(): void;
  connections(): Iterable<Checked>;
  nowMs(): number;
}

export class StallCheck {
  readonly #ports: StallCheckPorts;
  /** The writes that wait for the check, bounded by the connections' limits; `undefined` between checks. */
  #waiting: (() => void)[] | undefined;
  #latestStall = 0;
  #acceptedStall = 0;
  #checkedStall = 0;
  #wokeMs = Number.NEGATIVE_INFINITY;
  #ignoredMsMax = 0;
  #connectionCount = 0;
  #roundsLeft = 0;
  #unparsedBytes = 0;
  #needsRound = false;
  #isStarting = false;

  constructor(ports: StallCheckPorts) {
    this.#ports = ports;
  }

  /** The latest stall whose waiting connections have all been accepted. A new client connected after it. */
  get acceptedStall(): number {
    return this.#acceptedStall;
  }

  /** The latest stall whose check has ended. */
  get checkedStall(): number {
    return this.#checkedStall;
  }

  /** Whether connections should read their sockets although input is waiting. */
  get isReadingAhead(): boolean {
    return this.#waiting !== undefined && this.#unparsedBytes < READ_AHEAD_BYTES_MAX;
  }

  /** Whether commands and writes must wait. Reads the clock. */
  isRunning(): boolean {
    this.#ports.detectStall();
    return this.#waiting !== undefined;
  }

  /** Calls `action` when the running check has ended. */
  afterwards(action: () => void): void {
    this.#waiting!.push(action); // a check is running
  }

  noteStall(ms: number): void {
    if (ms < STALL_MS_MIN) return;
    const nowMs = this.#ports.nowMs();
    if (nowMs - ms - this.#wokeMs > RECOVERY_MS) this.#ignoredMsMax = 0;
    this.#wokeMs = nowMs;
    if (ms <= this.#ignoredMsMax) return;
    this.#latestStall++;
    if (this.#latestStall - this.#checkedStall >= CHECK_STALLS_MAX) this.#ignoredMsMax = 2 * ms;
    this.#roundsLeft = CHECK_ROUNDS_MAX;
    this.#needsRound = true;
    void this.#awaitAcceptQueue(this.#latestStall);
    if (this.#waiting === undefined) void this.#run();
  }

  /** Whether the check waits for the node's start. Commands that need no ring may run meanwhile. */
  get isStarting(): boolean {
    return this.#isStarting;
  }

  /** Makes commands wait for the node's start. That counts as a stall, because clients can give up. */
  awaitStart(started: Promise<void>): void {
    this.#isStarting = true;
    const ended = started.then(() => {
      this.#isStarting = false;
      this.#latestStall++;
    });
    void this.#run(ended);
  }

  noteInput(bytes: number): void {
    if (this.isRunning()) this.#unparsedBytes += bytes;
  }

  noteConnection(): void {
    this.#connectionCount++;
    this.#needsRound ||= this.#acceptedStall < this.#latestStall;
  }

  /** The listener accepts one connection per poll, so its queue is empty once a poll brings none. */
  async #awaitAcceptQueue(stall: number): Promise<void> {
    while (this.#acceptedStall < stall) {
      const countBefore = this.#connectionCount;
      await nextTurn();
      await nextTurn();
      if (this.#connectionCount === countBefore) this.#acceptedStall = Math.max(this.#acceptedStall, stall);
    }
  }

  async #run(stalled?: Promise<void>): Promise<void> {
    const waiting: (() => void)[] = [];
    this.#waiting = waiting;
    this.#unparsedBytes = 0;
    for (const connection of this.#ports.connections()) {
      this.#unparsedBytes += connection.unparsedBytes;
      connection.wake();
    }
    await stalled;
    while (this.#needsRound && this.#roundsLeft-- > 0) await this.#readRound();
    this.#waiting = undefined;
    this.#acceptedStall = this.#latestStall;
    this.#checkedStall = this.#latestStall;
    for (const connection of this.#ports.connections()) connection.endStallCheck();
    for (const action of waiting) action();
  }

  async #readRound(): Promise<void> {
    const bytesBefore = this.#unparsedBytes;
    this.#needsRound = false;
    await sleep(ROUND_MS);
    // A busy event loop may not have polled meanwhile. It reads data in one turn, and the close in the next.
    await nextTurn();
    await nextTurn();
    this.#needsRound ||= this.#unparsedBytes - bytesBefore > QUIET_BYTES_MAX;
  }
}
