import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { askAll } from "../../../../src/redis/keyspace/fan-out.ts";
import type { Answer } from "../../../../src/redis/keyspace/keyspace.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

const outcome = (index: number): Answer => ({ kind: "written", id: index, outcome: index });
const failed: Answer = {
  kind: "failed",
  id: 0,
  code: "ERR_TIMEOUT",
  message: "late",
  applied: "maybe",
  elsewhere: false,
};

test("askAll keeps at most 16 operations in flight after many slow answers", async () => {
  const waiting: (() => void)[] = [];
  void askAll(Array(1_000).fill(0), (_item, waiter) =>
    waiting.push(() => waiter.settle({ kind: "written", id: 0, outcome: true })),
  );

  for (let round = 0; round < 3; round++) {
    await new Promise((resolve) => setTimeout(resolve, 210));
    for (const answer of waiting.splice(0)) answer();
  }

  expect(waiting).toHaveLength(16);
});

test("a request of a hundred thousand keys that are at hand leaves the event loop to others in between", {
  skip: IS_QUICK_TIER,
}, async () => {
  const items = Array.from({ length: 100_000 }, (_, index) => index);
  let turns = 0;
  let isOver = false;

  const answers = askAll(items, (index, waiter) => waiter.settle(outcome(index))).finally(() => {
    isOver = true;
  });
  while (!isOver) {
    await nextTurn();
    turns++;
  }

  expect(turns).toBeGreaterThan(20);
  expect((await answers).map((answer) => (answer.kind === "written" ? answer.outcome : undefined))).toEqual(
    items,
  );
});

test("no operation is started after one has failed, and all that were have an answer", async () => {
  const items = Array.from({ length: 10_000 }, (_, index) => index);
  const started: number[] = [];

  const answers = await askAll(items, (index, waiter) => {
    started.push(index);
    waiter.settle(index === 5_000 ? failed : outcome(index));
  });

  expect(started).toHaveLength(5_001);
  expect(answers).toHaveLength(5_001);
  expect(answers[5_000]).toEqual(failed);
});

test("operations that are answered late are all answered once", async () => {
  const items = Array.from({ length: 20_000 }, (_, index) => index);

  const answers = await askAll(items, (index, waiter) => {
    if (index % 3 === 0) setImmediate(() => waiter.settle(outcome(index)));
    else waiter.settle(outcome(index));
  });

  expect(answers).toEqual(items.map(outcome));
});
