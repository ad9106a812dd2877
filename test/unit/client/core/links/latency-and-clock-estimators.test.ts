// Tests how a client estimates a node's clock from the node's replies.

import { expect, test } from "vitest";
import { ClockOffset } from "../../../../../src/client/core/links/latency-and-clock-estimators.ts";

test("a node's clock is told early by what the fastest of its answers leaves open, and never late", () => {
  const clock = new ClockOffset();
  expect(clock.toRemoteMs(100)).toBe(0);

  clock.sample(1_050, { sentMs: 0, receivedMs: 100 });
  expect(clock.toRemoteMs(200)).toBe(1_149);
  clock.sample(1_201, { sentMs: 200, receivedMs: 202 });
  clock.sample(1_300, { sentMs: 250, receivedMs: 350 });

  expect(clock.toRemoteMs(400)).toBe(1_398);
});

test("toRemoteMs is corrected by the next reply after a node's clock was paused", () => {
  const clock = new ClockOffset();
  clock.sample(1_001, { sentMs: 0, receivedMs: 2 });

  clock.sample(1_501, { sentMs: 3_000, receivedMs: 3_002 });

  expect(clock.toRemoteMs(4_000)).toBe(2_498);
});
