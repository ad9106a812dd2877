import { expect, test } from "vitest";
import { HoldUpMeter } from "../../../../src/redis/order/hold-up-meter.ts";

test.each([
  ["all the time of a lasting backlog", { everyMs: 2, waitsAt: () => true }, 5_000],
  ["a backlog that drains only for moments", { everyMs: 2, waitsAt: (ms: number) => ms % 100 < 90 }, 5_000],
  ["nothing for bursts that drain", { everyMs: 2, waitsAt: (ms: number) => ms % 100 < 50 }, 0],
  ["nothing for commands behind a few slow ones", { everyMs: 500, waitsAt: () => true }, 0],
])("HoldUpMeter reports %s", (_, { everyMs, waitsAt }, expectedMs) => {
  let [nowMs, heldUpMs] = [0, 0];
  const meter = new HoldUpMeter(
    () => nowMs,
    (ms) => (heldUpMs += ms),
  );

  for (; nowMs <= 5_000; nowMs += everyMs) {
    meter.countCommand();
    meter.update(waitsAt(nowMs));
  }

  expect(heldUpMs).toBe(expectedMs);
});
