// Bounds the replies that one connection has begun and its client has not read. Its limit on running requests
// does not: hundreds of them may ask for large values.
//
// Invariants:
// 1. A call is charged for a large value before it reads it, and for anything else when it has it.
// 2. A large read starts in the connection's turn, and only while the server's limit has room
//    (`io/flow-control/output-buffer-limit.ts`).
// 3. Once a connection holds much, its oldest request always goes on, because all other replies wait for it.

import {
  LARGE_REPLY_BYTES,
  type OutputBufferLimit,
  type Reader,
} from "../../io/flow-control/output-buffer-limit.ts";
import type { RoundRobinScheduler, Step } from "../../io/flow-control/round-robin-scheduler.ts";
import type { Call } from "../calls/command-call.ts";

const HELD_BYTES_MAX = 8 * 1024 * 1024;
/** A socket counts no more than this, so that one slow reader of a huge reply holds up nobody. */
const COUNTED_BYTES_MAX = 24 * 1024 * 1024;

export interface ReplyBudgetPorts {
  readonly unread: OutputBufferLimit;
  readonly turns: RoundRobinScheduler;
  /** The request whose reply is the next to be written; `undefined` while a lone one starts. */
  oldest(): Call | undefined;
  /** Whether the client keeps up with the replies that have been written. */
  isClientReading(): boolean;
  /** Starts the reads that have waited for the connection's turn. */
  startReads(): void;
  /** What is left of the socket's current write. */
  writingBytes(): number;
  closeSlowReader(): void;
}

export class ReplyBudget implements Step, Reader {
  readonly #ports: ReplyBudgetPorts;
  #heldBytes = 0;
  /** The part of `#heldBytes` that the server's limit knows of: all or nothing. */
  #reservedBytes = 0;
  #unsentBytes = 0;
  #writingBytes = 0;
  /** Whether a read waits for the connection's turn. Further requests would only take memory. */
  #isWaiting = false;
  #isTurn = false;
  #isClosed = false;

  constructor(ports: ReplyBudgetPorts) {
    this.#ports = ports;
  }

  /**
   * Whether the call, or without one a new request, may do work that yields a reply.
   *
   * @param bytes The size of that reply, if it is known.
   */
  allows(call?: Call, bytes = 0): boolean {
    const { unread, turns, oldest, isClientReading } = this.#ports;
    if (!isClientReading() || (call === undefined && this.#isWaiting)) return false;
    if (this.#reservedBytes > 0) {
      if (call === (oldest() ?? call)) return true;
      if (this.#heldBytes > HELD_BYTES_MAX || unread.isFull()) return false;
    }
    if (bytes <= LARGE_REPLY_BYTES || (this.#isTurn && !unread.isFull())) return true;
    this.#isWaiting = !this.#isClosed;
    if (this.#isWaiting) turns.next(this);
    return false;
  }

  isBlocked(): boolean {
    return this.#ports.unread.isFull();
  }

  run(): void {
    this.#isWaiting = false;
    this.#isTurn = true;
    this.#ports.startReads();
    this.#isTurn = false;
  }

  charge(call: Call, bytes: number): void {
    call.heldBytes += bytes;
    this.#hold(bytes);
  }

  /** Frees what the call was charged, once its reply is written. */
  release(call: Call): void {
    this.#hold(-call.heldBytes);
  }

  /** Notes that the socket was given `addedBytes` of replies, and has `bufferedBytes` of any kind left. */
  noteSocket({ addedBytes, bufferedBytes }: Record<"addedBytes" | "bufferedBytes", number>): void {
    const wasLarge = this.#unsentBytes > LARGE_REPLY_BYTES;
    // Push messages have their own limit, unless reserved replies wait behind them.
    const ownBytes = this.#reservedBytes > 0 ? bufferedBytes : this.#unsentBytes + addedBytes;
    this.#unsentBytes = Math.min(ownBytes, bufferedBytes, COUNTED_BYTES_MAX);
    const isLarge = this.#unsentBytes > LARGE_REPLY_BYTES && !this.#isClosed;
    if (isLarge && !wasLarge) this.#writingBytes = this.#ports.writingBytes();
    if (isLarge || wasLarge) this.#ports.unread.setBuffered(this, isLarge ? this.#unsentBytes : 0);
  }

  /** Closes the connection, unless its client is still reading a reply that takes long. */
  terminate(): void {
    const before = this.#writingBytes;
    this.#writingBytes = this.#ports.writingBytes();
    if (this.#writingBytes === before) this.#ports.closeSlowReader();
    else this.#ports.unread.setBuffered(this, this.#unsentBytes);
  }

  /** Gives the connection's share back to the server. */
  close(): void {
    this.#isClosed = true;
    this.#hold(0);
    this.noteSocket({ addedBytes: 0, bufferedBytes: 0 });
    this.#ports.turns.leave(this);
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    const reservedBytes = this.#heldBytes > LARGE_REPLY_BYTES && !this.#isClosed ? this.#heldBytes : 0;
    if (reservedBytes === this.#reservedBytes) return;
    this.#ports.unread.reserve(reservedBytes - this.#reservedBytes);
    this.#reservedBytes = reservedBytes;
  }
}
