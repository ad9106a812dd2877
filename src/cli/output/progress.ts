// A progress line on stderr for long commands, shown only on a terminal.

import { escapeControls } from "../../base/text/escape-controls.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import { widthOf } from "./fit-width.ts";

/** Minimum time between redraws, so that the progress line stays readable. */
const REDRAW_MS = 200;
const ERASE_LINE = "\r\x1b[2K";

export class Progress {
  #drawnMs: number | undefined;

  /** Redraws the progress line, at most once per `REDRAW_MS`. */
  show(text: () => string): void {
    if (!process.stderr.isTTY) return;
    const nowMs = monotonicMs();
    if (this.#drawnMs !== undefined && nowMs - this.#drawnMs < REDRAW_MS) return;
    this.#drawnMs = nowMs;
    process.stderr.write(`${ERASE_LINE}${escapeControls(text()).slice(0, widthOf(process.stderr) - 1)}`);
  }

  /** Erases the progress line. Call this before printing anything else. */
  clear(): void {
    if (this.#drawnMs !== undefined) process.stderr.write(ERASE_LINE);
    this.#drawnMs = undefined;
  }
}
