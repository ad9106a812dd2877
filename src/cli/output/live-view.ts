// Live output for `status --watch` and `cluster start`. On a terminal it redraws a block of lines in place.
// Otherwise it prints the status as plain text each time the status changes.

import { escapeExceptColours } from "../../base/text/escape-controls.ts";
import { sleep } from "../../io/time/real-timers.ts";

/** Milliseconds between redraws: short enough to show a failure promptly, long enough to read. */
const REDRAW_MS = 500;

/**
 * Shows live output until `signal` aborts. If `isLive`, it redraws `lines()` in place at an interval.
 * Otherwise it prints `plain()` each time that text changes.
 */
export async function redraw(options: {
  readonly stream: NodeJS.WriteStream;
  /** Whether to redraw in place. True if the stream is a terminal and `--json` is not set. */
  readonly isLive: boolean;
  readonly lines: () => Promise<readonly string[]>;
  readonly plain: () => Promise<string>;
  readonly signal: AbortSignal;
  /** Time between redraws. @default 500 */
  readonly intervalMs?: number;
}): Promise<void> {
  const { stream, signal } = options;
  let drawn = 0;
  let last = "";
  while (!signal.aborted) {
    if (options.isLive) {
      const lines = await options.lines();
      if (signal.aborted) return;
      const clipped = lines.map((line) => clip(escapeExceptColours(line), stream.columns || 80));
      stream.write(replaceLines(drawn, clipped));
      drawn = lines.length;
    } else {
      const line = await options.plain();
      if (line !== last && !signal.aborted) stream.write(`${escapeExceptColours(line)}\n`);
      last = line;
    }
    await sleep(options.intervalMs ?? REDRAW_MS, signal);
  }
}

/** Returns the ANSI sequence that replaces the last `drawn` lines of the terminal with `lines`. */
export function replaceLines(drawn: number, lines: readonly string[]): string {
  const up = drawn === 0 ? "" : `\x1b[${drawn}A`;
  return `${up}${lines.map((line) => `\r\x1b[2K${line}\n`).join("")}\x1b[J`;
}

/** Cuts a line to the terminal's width, ignoring colour codes. A wrapped line would break the redraw. */
export function clip(line: string, columns: number): string {
  let visible = 0;
  let clipped = "";
  // biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences are what is looked for
  for (const part of line.split(/(\x1b\[[0-9;]*m)/)) {
    if (part.startsWith("\x1b[")) {
      clipped += part;
      continue;
    }
    clipped += part.slice(0, Math.max(0, columns - visible));
    visible += part.length;
  }
  return clipped;
}
