// Where a node's log lines leave the process: standard error, written to without ever waiting for it.
//
// A pipe that nobody reads (`2>&1 | less`, a log shipper that hangs), a terminal that was stopped with
// Ctrl-S, a full disk: what they do not take waits here, up to a bound, and is tried again with the next line
// and once a second. Lines beyond the bound are lost and counted. Once all that waited is out, the log goes
// on with a line that says how many are missing at that place.

import { closeSync, constants, fstatSync, openSync, writeSync } from "node:fs";
import { isatty } from "node:tty";
import { setTimeout } from "../../io/timers.ts";

/**
 * Bytes that wait for a log that cannot be written. More would keep lines that are old by the time somebody
 * reads them.
 */
const WAITING_BYTES_MAX = 64 * 1024;
/** How often a log that takes nothing is tried when there are no new lines. */
const RETRY_MS = 1_000;

const STDERR = 2;

/** Writes some of the bytes and returns how many. Throws when it can write none now. */
export type WriteSome = (bytes: Uint8Array) => number;

/** See the top of the file. */
export class LogSink {
  readonly #writeSome: WriteSome;
  readonly #onGap: (lines: number) => void;
  /** What has not been taken yet: whole lines, except perhaps the first. */
  #waiting: Uint8Array = new Uint8Array(0);
  /** Lines that are missing behind what waits. */
  #lost = 0;
  #timer: NodeJS.Timeout | undefined;

  /** @param onGap Told how many lines are missing where the log goes on, for a line that says so. */
  constructor(writeSome: WriteSome, onGap: (lines: number) => void) {
    this.#writeSome = writeSome;
    this.#onGap = onGap;
  }

  /** Takes one line with its end. Neither throws nor waits. */
  write(line: string): void {
    this.#goOn();
    const bytes = Buffer.from(line);
    const isFull = this.#waiting.length > 0 && this.#waiting.length + bytes.length > WAITING_BYTES_MAX;
    if (isFull || this.#lost > 0) {
      this.#lost++;
      return;
    }
    this.#waiting = this.#waiting.length === 0 ? bytes : Buffer.concat([this.#waiting, bytes]);
    this.#flush();
  }

  #goOn(): void {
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
      // Full, or nobody is there. The process does not stay for it.
      this.#timer ??= setTimeout(() => {
        this.#timer = undefined;
        this.#goOn();
      }, RETRY_MS).unref();
    }
  }
}

/**
 * Writes to standard error as it is when this is called.
 *
 * Whoever writes to a pipe or a terminal waits for it, unless the descriptor says otherwise, and it would say
 * so for all programs that share it. On Linux each write therefore opens the same pipe or terminal anew.
 * Elsewhere, and where that is not allowed, pipes are switched as Node does itself when a program uses
 * `process.stderr`, and a stopped terminal holds the node.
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
    // A socket, or a pipe that belongs to another user.
    return false;
  }
}

function reopen(): number {
  return openSync(`/proc/self/fd/${STDERR}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
}

/** Opened for each write: nobody says when a logger is not needed any more. */
function writeReopened(bytes: Uint8Array): number {
  const file = reopen();
  try {
    return writeSync(file, bytes);
  } finally {
    closeSync(file);
  }
}
