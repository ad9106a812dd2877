// Tests the detection of an application that delays its in-process node.

import { expect, test, vi } from "vitest";
import { BusyLoopMonitor } from "../../../src/server/resources/busy-loop-monitor.ts";

test.each([
  ["every other heartbeat is 40 ms late", (beat: number) => (beat % 2) * 40, 20, 1],
  ["the loop stalls once", (beat: number) => (beat === 250 ? 2_000 : 1), undefined, 0],
  ["the load has ended", (beat: number) => (beat < 100 ? 40 : 1), undefined, 1],
])(
  "BusyLoopMonitor reports the current delay and warns at most once when %s",
  (_, lagOf, delayMs, warnings) => {
    const warn = vi.fn();
    const monitor = new BusyLoopMonitor(warn);

    for (let beat = 0; beat <= 300; beat++) monitor.sample({ lateMs: lagOf(beat), nowMs: 100 * beat });

    expect([monitor.delayMs, warn.mock.calls.length]).toEqual([delayMs, warnings]);
  },
);
