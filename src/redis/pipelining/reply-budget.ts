// Bounds the replies that one connection has computed and cannot send yet. Its limit on running requests does
// not: hundreds of them may wait for one key, whose value then turns out to be large.
//
// Beyond the budget only the oldest request goes on, because all other replies wait for its own.

import type { Call } from "../calls/command-call.ts";

const HELD_BYTES_MAX = 8 * 1024 * 1024;

export interface ReplyBudgetPorts {
  /** The request whose reply is the next to be written. */
  oldest(): Call | undefined;
  /** Whether the client keeps up with the replies that have been written. */
  isClientReading(): boolean;
}

export class ReplyBudget {
  readonly #ports: ReplyBudgetPorts;
  #heldBytes = 0;

  constructor(ports: ReplyBudgetPorts) {
    this.#ports = ports;
  }

  /** Whether the call, or without one a new request, may do work that yields a reply of unknown size. */
  allows(call?: Call): boolean {
    const hasRoom = this.#heldBytes <= HELD_BYTES_MAX || call === this.#ports.oldest();
    return hasRoom && this.#ports.isClientReading();
  }

  charge(call: Call, bytes: number): void {
    call.heldBytes += bytes;
    this.#heldBytes += bytes;
  }

  /** Frees what the call was charged, once its reply is written. */
  release(call: Call): void {
    this.#heldBytes -= call.heldBytes;
  }
}
