// The progress lines of the rebalance benchmark, on fake timers.

import { expect, onTestFinished, test, vi } from "vitest";
import { runScenario } from "../../../src/benchmarks/rebalance/scenario.ts";

vi.mock("node:timers/promises", () => ({
  setTimeout: (ms: number) => new Promise((resolve) => setTimeout(resolve, ms)),
}));

test("runScenario says in percent how far it is with filling, waiting, a step and comparing", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const after = <T>(ms: number, value: T) => new Promise<T>((resolve) => setTimeout(resolve, ms, value));
  const call = async () => undefined;
  const subject = {
    name: "A",
    target: { get: call, set: call, setMany: () => after(3_000, 0), getMany: () => after(3_000, []) },
    take: () => after(6_000, { keysMoved: 1, moveMs: 1 }),
    progress: async () => "40 % copied",
    untilMovedKeysDropped: call,
  };
  const lines: string[] = [];
  const options = { keys: 1_000, valueBytes: 20, rate: 1, steps: ["add"], quietMs: 10_000 } as const;

  const run = runScenario(subject as never, { ...options, onProgress: (line) => lines.push(line) });
  await vi.advanceTimersByTimeAsync(60_000);
  await run;

  expect(lines).toEqual(
    expect.arrayContaining([
      "A: 500 of 1000 keys written, 50 % (5 s so far)",
      'A: measuring "before", 50 % (5 s so far)',
      'A: measuring "add", 40 % copied (5 s so far)',
      "A: 500 keys compared, 50 % (5 s so far)",
    ]),
  );
});
