// Non-blocking log output to standard error.
//
// When the output is blocked (an unread pipe as in `2>&1 | less`, a hung log shipper, a terminal stopped with
// Ctrl-S, a full disk), lines are buffered up to a limit, and retried with the next line and once a second.
// Lines beyond the limit are dropped and counted. Once the buffer drains, a line reports how many are
// missing.

import { closeSync, constants, fstatSync, openSync, writeSync } from "node:fs";
import { isatty } from "node:tty";
import { setTimeout } from "../../io/time/real-timers.ts";

/** Buffer limit while the output is blocked. A larger one would only keep stale lines. */
const WAITING_BYTES_MAX = 64 * 1024;
/** Retry interval for blocked output when no new lines arrive. */
const RETRY_MS = 1_000;

const STDERR = 2;

/** Writes some of the bytes and returns how many. Throws when it can write none now. */
export type WriteSome = (bytes: Uint8Array) => number;

/** A bounded buffer of log lines that drops lines instead of blocking. */
export class LogSink {
  readonly #writeSome: WriteSome;
  readonly #onGap: (lines: number) => void;
  /** Bytes not yet written. They are whole lines, except that the first may be partly written. */
  #waiting: Uint8Array = new Uint8Array(0);
  /** Number of lines dropped because the buffer was full, and not yet reported. */
  #lost = 0;
  #timer: NodeJS.Timeout | undefined;

  /** @param onGap Called with the number of dropped lines when output resumes, to log the gap. */
  constructor(writeSome: WriteSome, onGap: (lines: number) => void) {
    this.#writeSome = writeSome;
    this.#onGap = onGap;
  }

  /** Writes or buffers one line, including its newline. Never throws or blocks. */
  write(line: string): void {
    this.#resume();
    const bytes = Buffer.from(line);
    const isFull = this.#waiting.length > 0 && this.#waiting.length + bytes.length > WAITING_BYTES_MAX;
    if (isFull || this.#lost > 0) {
      this.#lost++;
      return;
    }
    this.#waiting = this.#waiting.length === 0 ? bytes : Buffer.concat([this.#waiting, bytes]);
    this.#flush();
  }

  #resume(): void {
    this.#flush();
    if (this.#waiting.length > 0 || this.#lost === 0) return;
    const lost = this.#lost;
    this.#lost = 0;
    this.#onGap(lost);
  }

  #flush(): void {
    try {
      while (this.#waiting.length > 0) {
        this.#waiting = this.#waiting.subarray(this.#writeSome(this.#waiting));
      }
    } catch {
      // The output is full or has no reader. The retry does not keep the process alive.
      this.#timer ??= setTimeout(() => {
        this.#timer = undefined;
        this.#resume();
      }, RETRY_MS).unref();
    }
  }
}

/**
 * Returns a non-blocking writer for standard error.
 *
 * Writes to a pipe or terminal block unless the descriptor has O_NONBLOCK. Setting that flag would affect
 * every program that shares the descriptor, so on Linux each write opens a private descriptor instead. Where
 * that is impossible, accessing `process.stderr` sets the flag on a pipe, but a terminal can still block.
 */
export function stderrWriter(): WriteSome {
  const writeStderr: WriteSome = (bytes) => writeSync(STDERR, bytes);
  const isTerminal = isatty(STDERR);
  const stat = fstatSync(STDERR);
  if (!isTerminal && !stat.isFIFO() && !stat.isSocket()) return writeStderr;
  if (process.platform === "linux" && canReopen()) return writeReopened;
  if (!isTerminal) void process.stderr;
  return writeStderr;
}

function canReopen(): boolean {
  try {
    closeSync(reopen());
    return true;
  } catch {
    // Linux cannot open a second descriptor for a socket, or for a pipe that belongs to another user.
    return false;
  }
}

function reopen(): number {
  return openSync(`/proc/self/fd/${STDERR}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
}

/** Writes through a new non-blocking descriptor for stderr, and closes it at once so that none leaks. */
function writeReopened(bytes: Uint8Array): number {
  const file = reopen();
  try {
    return writeSync(file, bytes);
  } finally {
    closeSync(file);
  }
}
