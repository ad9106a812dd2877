// Limits the memory of replies buffered for slow readers. Each connection may buffer 1 MiB plus one reply
// (`websocket-link.ts`), which adds up over many connections, so all connections of a server share one limit.
// While that limit is exceeded:
// - The server pauses the connections that get large replies, and those that already have replies buffered.
// - Connections that have read nothing for two seconds are closed, longest idle first, until there is room.
//
// A large read counts from its start (`core/read/reply-size.ts`). Other large replies show only afterwards,
// so each connection can overshoot the limit by one of those.

import type { RoundRobinScheduler } from "./round-robin-scheduler.ts";

/** A larger reply always waits for its connection's turn, and gets none while the limit is exceeded. */
export const LARGE_REPLY_BYTES = 64 * 1024;
/** A read in flight may hold the value of each of three replicas. */
const COPIES_IN_FLIGHT = 3;

/** While a server's buffered replies exceed their limit, a client that reads nothing this long is closed. */
const UNREAD_GRACE_MS = 2_000;

export interface Reader {
  terminate(reason: string): void;
}

type Turns = Pick<RoundRobinScheduler, "nowMs" | "wake">;

interface Waiting {
  readonly bytes: number;
  readonly sinceMs: number;
}

/** Tracks buffered output per reader, and closes stalled readers while the limit is exceeded. */
export class OutputBufferLimit {
  readonly #bytesMax: number;
  readonly #turns: Turns;
  /** The connections with buffered output, ordered by when they last read any, oldest first. */
  readonly #readers = new Map<Reader, Waiting>();
  #bytes = 0;
  #reservedBytes = 0;
  /** When `#reservedBytes` last changed. */
  #reservedMs = 0;
  /** The part of `#reservedBytes` that running commands hold. */
  #commandBytes = 0;

  /** @param turns Where the connections wait for room. */
  constructor(bytesMax: number, turns: Turns) {
    this.#bytesMax = bytesMax;
    this.#turns = turns;
  }

  /** Records how many bytes are now buffered for the reader; 0 for none, or when it has closed. */
  setBuffered(reader: Reader, bytes: number): void {
    const before = this.#readers.get(reader);
    this.#bytes += bytes - (before?.bytes ?? 0);
    // Restart the reader's idle timer only if its buffer is new or has shrunk, which shows that it is
    // reading.
    const hasProgressed = before === undefined || bytes < before.bytes;
    if (hasProgressed) this.#readers.delete(reader);
    if (bytes > 0)
      this.#readers.set(reader, { bytes, sinceMs: hasProgressed ? this.#turns.nowMs() : before.sinceMs });
    if (before !== undefined && hasProgressed) this.#maybeWake();
  }

  /** Counts replies that have not reached their sockets yet. A negative number frees them. */
  reserve(bytes: number): void {
    if (bytes === 0) return;
    this.#reservedBytes += bytes;
    this.#reservedMs = this.#turns.nowMs();
    if (bytes < 0) this.#maybeWake();
  }

  /** Like {@link reserve}, for a command that has waited while {@link blocksCommands}. */
  reserveForCommand(bytes: number): void {
    this.#commandBytes += bytes;
    this.reserve(bytes);
    if (this.#commandBytes === 0) this.#turns.wake();
  }

  /** Like {@link isFull}, but one command may always run: the reserved replies may be waiting behind it. */
  blocksCommands(): boolean {
    return this.isFull() && (this.#commandBytes > 0 || this.#bytes > this.#bytesMax);
  }

  /** Disconnects stalled readers while the buffer limit is exceeded. Returns whether it is still exceeded. */
  isFull(): boolean {
    while (this.#isExceeded()) {
      const [oldest] = this.#readers;
      if (this.#turns.nowMs() - (oldest?.[1].sinceMs ?? this.#reservedMs) < UNREAD_GRACE_MS) return true;
      // The commands that have room may be waiting for the keys of one that has none, so one more starts.
      if (oldest === undefined) return false;
      const [reader] = oldest;
      this.setBuffered(reader, 0);
      reader.terminate("slow reader");
    }
    return false;
  }

  #isExceeded(): boolean {
    return this.#bytes + COPIES_IN_FLIGHT * this.#reservedBytes > this.#bytesMax;
  }

  #maybeWake(): void {
    if (!this.#isExceeded()) this.#turns.wake();
  }
}
