// A progress line on stderr for long commands, shown only on a terminal.

import { monotonicMs } from "../../io/clock.ts";

/** Often enough to look alive, seldom enough to read. */
const REDRAW_MS = 200;
const ERASE_LINE = "\r\x1b[2K";

/** A line that is redrawn in place. */
export class Progress {
  #drawnMs: number | undefined;

  /** Draws the text, unless the line was drawn a moment ago. */
  show(text: () => string): void {
    if (!process.stderr.isTTY) return;
    const nowMs = monotonicMs();
    if (this.#drawnMs !== undefined && nowMs - this.#drawnMs < REDRAW_MS) return;
    this.#drawnMs = nowMs;
    process.stderr.write(`${ERASE_LINE}${text()}`);
  }

  /** Erases the line. To be called before anything else is printed. */
  clear(): void {
    if (this.#drawnMs !== undefined) process.stderr.write(ERASE_LINE);
    this.#drawnMs = undefined;
  }
}
