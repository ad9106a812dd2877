// Waits for a host without an event loop, as a listener of the process's `exit` event must.

import { readSync } from "node:fs";
import { runInNewContext } from "node:vm";
import { monotonicMs } from "../../io/time/clock.ts";
import { type HostChannel, parseLine } from "../channel/host-channel.ts";
import type { HostMessage } from "../channel/host-messages.ts";
import { WATCHDOG_TICK_MS } from "./host-watchdog.ts";
import { ECHO_MS } from "./stop-on-signals.ts";

const POLL_MS = 5;

export interface BlockingWait {
  readonly deadlineMs: number;
  onData(): void;
  /** Called after each {@link WATCHDOG_TICK_MS} of waiting. */
  onTick(): void;
}

/**
 * Blocks until the host disconnects, the deadline passes, or Ctrl-C is pressed. Returns the messages that
 * came meanwhile. Returns at once on Windows, whose pipes have no descriptor: there the host hands over by
 * itself.
 */
export function blockUntilClosed({ socket }: HostChannel, wait: BlockingWait): HostMessage[] {
  const { fd = -1 } = (socket as { _handle?: { readonly fd?: number } })._handle ?? {};
  if (fd < 0) return [];
  const parts: Buffer[] = [];
  const echoEndsMs = monotonicMs() + ECHO_MS;
  let isInterrupted: boolean;
  do isInterrupted = runInterruptibly(() => readToEnd(fd, wait, parts));
  while (isInterrupted && monotonicMs() < echoEndsMs);
  return Buffer.concat(parts).toString().split("\n").map(parseLine);
}

/** Returns whether SIGINT ended the action. No listener could run, and PID 1 ignores a signal without one. */
function runInterruptibly(action: () => void): boolean {
  try {
    runInNewContext("action()", { action }, { breakOnSigint: true });
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ERR_SCRIPT_EXECUTION_INTERRUPTED";
  }
}

function readToEnd(fd: number, { deadlineMs, onData, onTick }: BlockingWait, parts: Buffer[]): void {
  const buffer = Buffer.alloc(64 * 1024);
  const cell = new Int32Array(new SharedArrayBuffer(4));
  for (let polls = 1; monotonicMs() < deadlineMs; polls++) {
    if (polls % (WATCHDOG_TICK_MS / POLL_MS) === 0) onTick();
    try {
      const length = readSync(fd, buffer);
      if (length === 0) return;
      onData();
      parts.push(Buffer.from(buffer.subarray(0, length)));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") return;
      Atomics.wait(cell, 0, 0, POLL_MS);
    }
  }
}
