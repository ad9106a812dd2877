import { describe, expect, test } from "vitest";
import {
  CongestionWindow,
  WINDOW_MAX,
} from "../../../../../src/client/core/flow-control/congestion-window.ts";

/** Simulates `count` round trips. In each, a full window of calls is answered after `answerMs`. */
function rounds(window: CongestionWindow, count: number, answerMs: number, fromMs = 0): number {
  let nowMs = fromMs;
  for (let round = 0; round < count; round++) {
    const sentMs = nowMs;
    nowMs += answerMs;
    for (let calls = window.size; calls > 0; calls--) window.answered(sentMs, window.size, nowMs);
  }
  return nowMs;
}

/** Returns the window of a lightly loaded node, which has quickly answered many sequential calls. */
function quiet(): CongestionWindow {
  const window = new CongestionWindow();
  for (let call = 0; call < 2_000; call++) window.answered(0, 1, 3);
  return window;
}

describe("Window", () => {
  test("doubles per round trip until the first sign of too much, up to its ceiling", () => {
    const window = new CongestionWindow();
    const start = window.size;

    rounds(window, 1, 2);
    expect(window.size).toBe(2 * start);
    rounds(window, 10, 2);

    expect(window.size).toBe(WINDOW_MAX);
  });

  test("begins with 256, and does not grow while it is not used", () => {
    expect([new CongestionWindow().size, quiet().size]).toEqual([256, 256]);
  });

  test("grows only to 1,024 while answers are late", () => {
    const window = new CongestionWindow();
    window.answered(0, 1, 2);

    rounds(window, 5, 60, 2);

    expect(window.size).toBe(1_024);
  });

  test("keeps room for 1,024 calls when answers are late", () => {
    const window = quiet();

    rounds(window, 20, 400, rounds(window, 4, 3));

    expect(window.size).toBe(1_024);
  });

  test("keeps its size when one answer in ten takes 700 ms", () => {
    const window = quiet();

    for (let call = 0; call < 1_000; call++) window.answered(call, 1, call + (call % 10 === 0 ? 700 : 50));

    expect(window.size).toBe(256);
  });

  test("shrinks to 128 when all answers take 700 ms, and regains 256 in two prompt round trips", () => {
    const window = quiet();

    const nowMs = rounds(window, 5, 700);
    expect(window.size).toBe(128);
    rounds(window, 2, 3, nowMs);

    expect(window.size).toBeGreaterThanOrEqual(256);
  });

  test("counts on its doubling for a queue, while answers come and none is a sign of too much", () => {
    const window = new CongestionWindow();
    rounds(window, 3, 10, 30);

    expect(window.drainMs(7 * window.size, 61)).toBeCloseTo(30, 0);
    expect(window.drainMs(7 * window.size, 120)).toBeCloseTo(70, 0);
    for (const sentMs of [60, 62]) window.refused(sentMs, sentMs + 1);
    expect(window.drainMs(7 * window.size, 63)).toBeCloseTo(70, 0);
  });

  test("shrinks once for all that was sent before the last cut", () => {
    const window = quiet();
    const { size } = window;

    for (let call = 0; call < 50; call++) window.refused(10, 20);
    window.refused(15, 30);
    expect(window.size).toBe(Math.floor(size * 0.7));
    window.refused(31, 40);

    expect(window.size).toBe(Math.floor(size * 0.7 * 0.7));
  });

  test("shrinks when answers take 80 ms longer than the fastest, and grows slowly afterwards", () => {
    const window = quiet();
    let nowMs = rounds(window, 4, 3);
    const { size } = window;

    window.answered(nowMs, 900, nowMs + 82);
    expect(window.size).toBe(size);
    window.answered(nowMs, 900, nowMs + 84);
    const cut = window.size;
    expect(cut).toBe(Math.floor(size * 0.85));
    window.answered(nowMs + 85, 900, nowMs + 85 + 163);
    expect(window.size).toBe(Math.floor(size * 0.85 * 0.5));
    const before = window.size;
    nowMs = rounds(window, 1, 3, nowMs + 300);

    expect(window.size - before).toBeGreaterThanOrEqual(7);
    expect(window.size - before).toBeLessThanOrEqual(9);
  });

  test("takes a far node for far, not for slow", () => {
    const window = new CongestionWindow();
    const { size } = window;

    rounds(window, 3, 150);

    expect(window.size).toBeGreaterThan(size);
  });

  test("does not take this process's own lateness for the node's", () => {
    const window = quiet();
    rounds(window, 3, 3);
    const { size } = window;

    window.answered(10, 900, 410, 350);

    expect(window.size).toBe(size);
  });

  test("never falls below what keeps a frame worth sending", () => {
    const window = quiet();

    for (let atMs = 0; atMs < 100; atMs++) window.refused(atMs + 0.5, atMs + 1);

    expect(window.size).toBe(16);
  });

  test("tells how long a queue takes", () => {
    const window = quiet();
    rounds(window, 1, 10);

    window.refused(20, 21);

    expect(window.drainMs(window.size, 21)).toBeGreaterThan(8);
  });
});
