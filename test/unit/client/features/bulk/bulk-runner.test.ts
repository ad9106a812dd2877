// Tests the timeouts of bulk calls. A fake client runs on virtual time, and answers a fixed number of calls
// per second.

import { expect, test } from "vitest";
import { CacheError } from "../../../../../src/base/errors.ts";
import type { CallRequest } from "../../../../../src/client/core/contract/state-machine-types.ts";
import type { WriteStep } from "../../../../../src/client/core/order/step.ts";
import type { ClientDriver } from "../../../../../src/client/driver/client-driver.ts";
import type { Waiter } from "../../../../../src/client/driver/waiters.ts";
import { readMany, writeMany } from "../../../../../src/client/features/bulk/bulk-operations.ts";
import { BulkRunner } from "../../../../../src/client/features/bulk/bulk-runner.ts";
import { OrderedCalls } from "../../../../../src/client/order/ordered-calls.ts";

interface Open {
  readonly waiter: Waiter;
  deadlineMs: number;
}

class SlowDriver
  implements Pick<ClientDriver, "nowMs" | "hold" | "start" | "startGets" | "extend" | "cancel">
{
  readonly core = {
    windows: 0,
    connected: ["a:1"],
    troubleCounts: {},
    deadline: () => Number.POSITIVE_INFINITY,
  };
  readonly firstConnection = { refusal: () => undefined };
  readonly options = {};
  readonly #open = new Map<number, Open>();
  readonly #perMs: number;
  #timeMs = 0;
  #callId = 0;
  /** The time at which the nodes stop answering. */
  silentMs = Number.POSITIVE_INFINITY;

  constructor(perSecond: number) {
    this.#perMs = perSecond / 1_000;
  }

  nowMs(): number {
    return this.#timeMs;
  }

  block(ms: number) {
    this.#timeMs += ms;
  }

  beforeClose() {}

  get runner() {
    const driver = this as unknown as ClientDriver;
    return new BulkRunner(driver, new OrderedCalls(driver, async function* () {}));
  }

  hold(): () => void {
    return () => {};
  }

  start(_request: CallRequest, deadlineMs: number, waiter: Waiter): number {
    this.#open.set(++this.#callId, { waiter, deadlineMs });
    return this.#callId;
  }

  startGets({ deadlineMs }: { readonly deadlineMs: number }, waiters: readonly Waiter[]): number {
    const first = this.#callId + 1;
    for (const waiter of waiters) this.#open.set(++this.#callId, { waiter, deadlineMs });
    return first;
  }

  extend(callIds: readonly number[], deadlineMs: number): void {
    for (const callId of callIds) {
      const call = this.#open.get(callId);
      if (call !== undefined) call.deadlineMs = deadlineMs;
    }
  }

  cancel(callIds: readonly number[]): void {
    for (const callId of callIds) this.#open.delete(callId);
  }

  /** Advances virtual time until the promise settles. Returns its result or error, and the time. */
  async run(promise: Promise<unknown>): Promise<{ readonly end: unknown; readonly ms: number }> {
    let end: unknown;
    let isOver = false;
    promise
      .catch((error: unknown) => error)
      .then((result) => {
        [end, isOver] = [result, true];
      });
    for (let answered = 0; !isOver; this.#timeMs += 10) {
      const due = Math.floor(Math.min(this.#timeMs, this.silentMs) * this.#perMs);
      for (const callId of [...this.#open.keys()].slice(0, due - answered)) this.#settle(callId, true);
      answered = due;
      for (const [callId, { deadlineMs }] of this.#open)
        if (deadlineMs <= this.#timeMs) this.#settle(callId, false);
      await new Promise((resolve) => setImmediate(resolve));
    }
    return { end, ms: this.#timeMs };
  }

  #settle(callId: number, isGood: boolean): void {
    const call = this.#open.get(callId);
    this.#open.delete(callId);
    call?.waiter.settle(
      isGood && call.deadlineMs >= this.#timeMs
        ? { kind: "written", id: 1, outcome: true }
        : new CacheError("ERR_TIMEOUT", "No success", { applied: "maybe" }),
    );
  }
}

const COUNT = 5_000;
const WRITES: readonly WriteStep[] = Array.from({ length: COUNT }, (_, index) => ({
  kind: "write",
  key: `k${index}`,
  change: { type: "touch", ttlMs: 0 },
}));
const KEYS = WRITES.map((_, index) => `k${index}`);
function limits(timeoutMs: number, isTotalTimeout: boolean) {
  return { timeoutMs, isTotalTimeout, signal: undefined };
}

function write(driver: SlowDriver, isTotalTimeout: boolean): Promise<unknown> {
  return writeMany(driver.runner, WRITES, limits(1_000, isTotalTimeout));
}

test("calls on many keys take as long as they get on, where nobody has set their time", async () => {
  const writing = new SlowDriver(500);
  const reading = new SlowDriver(500);

  const written = await writing.run(write(writing, false));
  const read = await reading.run(readMany(reading.runner, KEYS, { want: "value" }, limits(1_000, false)));

  expect(written.end).toHaveLength(COUNT);
  expect(read.end).toHaveLength(COUNT);
  expect(written.ms).toBeGreaterThan(9_000);
});

test("calls on many keys succeed when taking their places in the order outlasts the timeout", async () => {
  const driver = new SlowDriver(500);
  const { runner } = driver;
  runner.order.onWrite = () => driver.block(0.25);

  const { end } = await driver.run(writeMany(runner, WRITES, limits(1_000, false)));

  expect(end).toHaveLength(COUNT);
});

test("calls on many keys end when their time has passed without a success", async () => {
  const driver = new SlowDriver(500);
  driver.silentMs = 3_000;

  const { end, ms } = await driver.run(write(driver, false));

  expect(end).toMatchObject({
    code: "ERR_TIMEOUT",
    applied: "maybe",
    details: { failed: 3_500, total: COUNT },
  });
  expect((end as CacheError).message).toContain("were not acknowledged in time: no progress for 1000 ms");
  expect(ms).toBeGreaterThanOrEqual(3_900);
  expect(ms).toBeLessThanOrEqual(4_100);
});

test("calls on many keys end exactly when their caller said", async () => {
  const driver = new SlowDriver(500);

  const { end, ms } = await driver.run(write(driver, true));

  expect(end).toMatchObject({ code: "ERR_TIMEOUT", details: { failed: 4_500, total: COUNT } });
  expect((end as CacheError).message).toContain("were not acknowledged within 1000 ms");
  expect(ms).toBeLessThanOrEqual(1_050);
});

test("calls on many keys that hardly get on end all the same", async () => {
  const driver = new SlowDriver(2);
  const few = WRITES.slice(0, 20);

  const { end, ms } = await driver.run(writeMany(driver.runner, few, limits(1_000, false)));

  // The limit is the 1 s timeout plus 100 ms for each of the 20 keys.
  expect(end).toMatchObject({ code: "ERR_TIMEOUT" });
  expect(ms).toBeLessThanOrEqual(3_050);
});

test("writeMany succeeds when 100 of them share a node that answers 15,000 calls a second", async () => {
  const driver = new SlowDriver(15_000);
  const { runner } = driver;
  const chunks = Array.from({ length: 100 }, (_, chunk) =>
    WRITES.slice(0, 200).map((write) => ({ ...write, key: `${chunk}:${write.key}` })),
  );

  const { end } = await driver.run(
    Promise.all(chunks.map((chunk) => writeMany(runner, chunk, limits(1_000, false)))),
  );

  expect(end).toHaveLength(100);
});
