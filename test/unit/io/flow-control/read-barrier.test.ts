import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { ReadBarrier } from "../../../../src/io/flow-control/read-barrier.ts";

function setUp(hasPeers = true) {
  const clock = { ms: 0 };
  const barrier = new ReadBarrier({ nowMs: () => clock.ms, hasPeers: () => hasPeers });
  const handled: string[] = [];
  return { barrier, clock, handled, pass: (name: string) => barrier.pass(() => handled.push(name)) };
}

test("ReadBarrier.pass waits for a whole poll, and then lets input through for 40 ms", async () => {
  const { clock, handled, pass } = setUp();

  pass("first");
  await nextTurn();
  expect(handled).toEqual([]);
  await nextTurn();
  clock.ms = 40;
  pass("second");
  clock.ms = 41;
  pass("third");

  expect(handled).toEqual(["first", "second"]);
});

test("ReadBarrier.pass waits for another poll if the process was paused during the first", async () => {
  const { clock, handled, pass } = setUp();

  pass("before");
  await nextTurn();
  clock.ms = 60;
  pass("after");
  await nextTurn();
  expect(handled).toEqual(["before"]);
  await nextTurn();
  await nextTurn();

  expect(handled).toEqual(["before", "after"]);
});

test("ReadBarrier.pass handles all input at once, in order, when over 8 MiB would wait", () => {
  const { barrier, handled, pass } = setUp();

  pass("small");
  barrier.pass(() => handled.push("large"), 9 * 1024 * 1024);

  expect(handled).toEqual(["small", "large"]);
});

test("ReadBarrier.pass does not wait on a node without peers", () => {
  const { handled, pass } = setUp(false);

  pass("input");

  expect(handled).toEqual(["input"]);
});

test("ReadBarrier.waitedMs includes the wait for the poll", async () => {
  const { barrier, clock } = setUp();

  const waitedMs = new Promise((resolve) => barrier.pass(() => resolve(barrier.waitedMs(clock.ms))));
  clock.ms = 300;

  expect(await waitedMs).toBe(300);
});
