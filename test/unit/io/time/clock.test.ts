import { expect, test } from "vitest";
import { fastMonotonicMs, readNow } from "../../../../src/io/time/clock.ts";

test("readNow reads a clock that does not go back, and the wall clock", () => {
  const before = Date.now();
  const first = readNow();
  const second = readNow();

  expect(second.monoMs).toBeGreaterThanOrEqual(first.monoMs);
  expect(first.wallMs).toBeGreaterThanOrEqual(before);
  expect(second.wallMs).toBeLessThanOrEqual(Date.now());
});

test("fastMonotonicMs advances while the event loop is blocked", () => {
  const before = fastMonotonicMs();
  const startMs = performance.now();
  while (performance.now() - startMs < 5);

  expect(fastMonotonicMs() - before).toBeGreaterThanOrEqual(5);
});
