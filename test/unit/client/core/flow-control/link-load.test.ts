import { describe, expect, test } from "vitest";
import { SHARE, WINDOW_MAX } from "../../../../../src/client/core/flow-control/congestion-window.ts";
import { type Charge, costOf, LinkLoad } from "../../../../../src/client/core/flow-control/link-load.ts";

interface Path {
  /** The latency of a request without a queue, and the time that the node needs for each. */
  readonly tripMs: number;
  readonly workMs?: number;
  readonly ownMs?: number;
  readonly isCoordinated?: boolean;
}

/** A link whose client always has more calls, to a node that serves them in order. */
class BusyLink {
  readonly load = new LinkLoad(Number.POSITIVE_INFINITY);
  nowMs = 0;

  /** Keeps the window full for `ms`, and returns the replies a second. */
  run(ms: number, { tripMs, workMs = 0, ownMs = 0, isCoordinated = false }: Path): number {
    const open: (Charge & { dueMs: number })[] = [];
    const endMs = this.nowMs + ms;
    let freeMs = 0;
    let count = 0;
    for (let next = 0; ; next++) {
      while (this.nowMs < endMs && this.load.hasRoom(0)) {
        freeMs = Math.max(freeMs, this.nowMs) + workMs;
        open.push({ sentMs: this.nowMs, bytes: 0, cost: 1, dueMs: freeMs + tripMs + ownMs });
        this.load.sent(open.at(-1)!, this.nowMs);
      }
      const charge = open[next];
      if (charge === undefined) return (1_000 * count) / ms;
      this.nowMs = charge.dueMs;
      if (this.nowMs <= endMs) count++;
      if (this.nowMs <= endMs) this.load.answered(charge, { nowMs: this.nowMs, ownMs }, isCoordinated);
      this.load.release(charge);
    }
  }
}

describe("The window of a LinkLoad", () => {
  test.each([
    [0.2, 512 * 1024],
    [160, 4 * 1024 * 1024],
  ])("starts, at a round trip of %f ms, with room for %i bytes", (tripMs, bytes) => {
    const { window } = new LinkLoad(Number.POSITIVE_INFINITY);

    window.opened(tripMs);

    expect(window.size).toBe(costOf(bytes, false) - 1);
  });

  test.each([0.1, 0.03])(
    "stays near the share, at the node's full rate, when each call takes it %f ms",
    (workMs) => {
      const link = new BusyLink();

      const rate = link.run(2_000, { tripMs: 0.2, workMs });

      expect(rate * workMs).toBeGreaterThan(990);
      expect(link.load.window.size).toBeLessThan(2 * SHARE);
    },
  );

  test.each([
    ["the node is 20 ms away", { tripMs: 20 }],
    ["the node's peers are 20 ms away", { tripMs: 20, isCoordinated: true }],
  ])("lets a node serve its 50,000 calls a second when %s", (_, path) => {
    const link = new BusyLink();
    if ("isCoordinated" in path) link.run(5, { tripMs: 0.2, workMs: 0.1 });

    expect(link.run(2_000, { ...path, workMs: 0.02 })).toBeGreaterThan(47_000);
  });

  test("carries three times its share in a round trip when this process lags by 20 ms", () => {
    const link = new BusyLink();
    link.run(5, { tripMs: 0.2, workMs: 0.1 });

    link.run(2_000, { tripMs: 0.2, ownMs: 20, workMs: 0.02 });

    expect(link.load.window.size).toBeGreaterThan(3 * SHARE);
    expect(link.load.window.size).toBeLessThan(6 * SHARE);
  });

  test("ends at its largest size on a long link to a fast node", () => {
    const link = new BusyLink();

    link.run(4_000, { tripMs: 150 });

    expect(link.load.window.size).toBeCloseTo(WINDOW_MAX, -1);
  });

  test.each([
    [300, 2_000, 2_700],
    [700, 400, 650],
  ])("carries a node that has become %i ms late at %i to %i calls a second", (tripMs, least, most) => {
    const link = new BusyLink();
    link.run(5, { tripMs: 0.2, workMs: 0.1 });

    const rate = link.run(10_000, { tripMs });

    expect(rate).toBeGreaterThan(least);
    expect(rate).toBeLessThan(most);
  });

  test("does not grow while it is hardly used", () => {
    const load = new LinkLoad(Number.POSITIVE_INFINITY);
    const { size } = load.window;

    for (let sentMs = 0; sentMs < 2_000; sentMs++) {
      const charge = { sentMs, bytes: 0, cost: 1 };
      load.sent(charge, sentMs);
      load.answered(charge, { nowMs: sentMs + 1, ownMs: 0 }, false);
      load.release(charge);
    }

    expect(load.window.size).toBe(size);
  });

  test("shrinks once for the refusals of one round trip, and to 16 at least", () => {
    const { window } = new LinkLoad(0);
    const { size } = window;

    for (let call = 0; call < 50; call++) window.refused(10, 20);
    expect(window.size).toBe(0.7 * size);
    for (let atMs = 21; atMs < 100; atMs++) window.refused(atMs, atMs + 0.5);

    expect(window.size).toBe(16);
  });
});

test.each([
  [600, false, 1],
  [600, true, 3],
  [20_000, false, 10],
])("costOf %i bytes, coordinated: %s, is %i", (bytes, isCoordinated, cost) => {
  expect(costOf(bytes, isCoordinated)).toBe(cost);
});
