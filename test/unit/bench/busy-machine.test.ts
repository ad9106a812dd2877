// What the rebalance benchmark does on a busy machine.

import { expect, onTestFinished, test, vi } from "vitest";
import { CacheError } from "../../../src/base/errors.ts";
import { withBulkRetries } from "../../../src/benchmarks/load/bulk-retries.ts";
import { withProgress } from "../../../src/benchmarks/progress.ts";
import { saturationWarning } from "../../../src/benchmarks/rebalance/saturation.ts";

test("withBulkRetries repeats a batch that timed out, but neither a refused one nor a measured call", async () => {
  const failsOnce = (code: CacheError["code"]) => vi.fn().mockRejectedValueOnce(new CacheError(code, code));
  const calls = {
    setMany: failsOnce("ERR_TIMEOUT"),
    set: failsOnce("ERR_TIMEOUT"),
    getMany: failsOnce("ERR_CLOSED"),
  };
  const listener = { onKeys: vi.fn(), onRetry: vi.fn() };
  const target = withBulkRetries(calls as never, listener);

  await target.setMany([["a", "1"]]);

  await expect(target.set("a", "1")).rejects.toThrow("ERR_TIMEOUT");
  await expect(target.getMany(["a"])).rejects.toThrow("ERR_CLOSED");
  expect(listener.onKeys.mock.calls).toEqual([[1]]);
  expect(listener.onRetry).toHaveBeenCalledOnce();
});

test("withProgress prints every five seconds until the work ends", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const print = vi.fn();

  void withProgress(new Promise((resolve) => setTimeout(resolve, 12_000)), { describe: () => "add", print });
  await vi.advanceTimersByTimeAsync(30_000);

  expect(print.mock.calls.flat()).toEqual(["add (5 s so far)", "add (10 s so far)"]);
});

test.each([
  [{}, /^none$/],
  [{ p50Ms: 40 }, /saturated.*p50 40/],
  [{ p99Ms: 400 }, /saturated.*p99 400/],
  [{ failed: 90 }, /saturated.*3900 of 4000/],
  [{ calls: 0, p50Ms: 0, p99Ms: 0 }, /saturated.*\(0 of 4000/],
])("saturationWarning after a quiet period with %j matches %s", (change, expected) => {
  const stats = { calls: 3_990, failed: 0, missed: 0, stale: 0, p50Ms: 1, p99Ms: 9, p999Ms: 30, maxMs: 200 };

  expect(saturationWarning({ ...stats, ...change }, { rate: 1_000, quietMs: 4_000 }) ?? "none").toMatch(
    expected,
  );
});
