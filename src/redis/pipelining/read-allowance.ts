// Reserves room in the server's limit (`io/flow-control/output-buffer-limit.ts`) for the large values that
// one command reads. Which values those are may show only while it runs, as with a script.
//
// Invariants:
// 1. A command waits for room once, before its first large read, and holds it until it ends. So no command
//    waits for room while it has some.
// 2. It waits only for the server's limit, and not for its own client: it may hold the locks of its keys.

import { LARGE_REPLY_BYTES, type OutputBufferLimit } from "../../io/flow-control/output-buffer-limit.ts";
import type { RoundRobinScheduler, Step } from "../../io/flow-control/round-robin-scheduler.ts";
import { type ReadGate, selectionIn, type Wanted } from "../keyspace/keyspace.ts";
import { keyIndexes } from "../protocol/command-table.ts";
import { CommandError } from "../protocol/errors.ts";
import { REPLY_BYTES_MAX } from "../protocol/reply.ts";
import type { Queued } from "../session/session.ts";

export interface ReadAllowancePorts {
  readonly unread: OutputBufferLimit;
  readonly turns: RoundRobinScheduler;
  /** See `core/read/reply-size.ts`. */
  replyBytesOf(key: string, select?: Uint8Array): number;
}

export class ReadAllowance implements ReadGate, Step {
  readonly #ports: ReadAllowancePorts;
  readonly #queue: readonly Queued[] | undefined;
  /** The reads that wait for room. The command's own limit on reads in flight bounds them. */
  #waiting: (() => void)[] | undefined;
  #readBytes = 0;
  #reservedBytes = 0;
  #isOver = false;

  /** @param queue For EXEC, its commands. */
  constructor(ports: ReadAllowancePorts, queue: readonly Queued[] | undefined) {
    this.#ports = ports;
    this.#queue = queue;
  }

  admit(key: string, want: Wanted, start: () => void): void {
    const bytes = want === "exists" || this.#isOver ? 0 : this.#ports.replyBytesOf(key, selectionIn(want));
    this.#readBytes += bytes;
    if (bytes === 0) start();
    else if (this.#waiting !== undefined) this.#waiting.push(start);
    else if (this.#reservedBytes > 0 || (bytes <= LARGE_REPLY_BYTES && !this.isBlocked())) {
      this.#reserve();
      start();
    } else {
      this.#waiting = [start];
      this.#ports.turns.next(this);
    }
  }

  isBlocked(): boolean {
    return this.#ports.unread.blocksCommands();
  }

  run(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    if (!this.#isOver) this.#reserve();
    for (const start of waiting) start();
  }

  end(): void {
    this.#isOver = true;
    if (this.#reservedBytes > 0) this.#ports.unread.reserveForCommand(-this.#reservedBytes);
    this.#reservedBytes = 0;
  }

  #reserve(): void {
    const bytes = Math.max(this.#readBytes, this.#reservedBytes || this.#queuedReplyBytes());
    this.#ports.unread.reserveForCommand(bytes - this.#reservedBytes);
    this.#reservedBytes = bytes;
  }

  /** A transaction reads a key once, but each of its commands may reply with the value. */
  #queuedReplyBytes(): number {
    let bytes = 0;
    for (const { spec, request } of this.#queue ?? []) {
      try {
        for (const index of spec.isReadOnly ? keyIndexes(spec, request) : [])
          bytes += this.#ports.replyBytesOf(request.key(index));
      } catch (error) {
        // A command with an invalid key fails when it runs.
        if (!(error instanceof CommandError)) throw error;
      }
    }
    return Math.min(bytes, REPLY_BYTES_MAX);
  }
}
