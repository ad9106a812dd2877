import { expect, test } from "vitest";
import type { Priority } from "../../../../../src/client/core/contract/state-machine-types.ts";
import { CallQueue } from "../../../../../src/client/core/flow-control/call-queue.ts";
import { Call } from "../../../../../src/client/core/requests/call.ts";

function call(id: number, attemptCount = 0, priority: Priority = "single"): Call {
  const request = { kind: "get", key: `k${id}`, want: "value" } as const;
  const made = new Call(id, request, id, { startMs: 0, deadlineMs: 1_000 });
  made.attemptCount = attemptCount;
  made.priority = priority;
  return made;
}

test("CallQueue.next returns refused calls before new ones, each in order of arrival", () => {
  const queue = new CallQueue();
  const calls = [call(1), call(2, 1), call(3), call(4, 2), call(5)];
  for (const each of calls) queue.add(each);
  queue.add(calls[0]!);

  expect(queue.size).toBe(5);
  expect(queue.oldestSingle?.id).toBe(1);
  queue.delete(calls[2]!);
  queue.delete(calls[2]!);
  const order: number[] = [];
  for (let next = queue.next; next !== undefined; next = queue.next) {
    order.push(next.id);
    queue.delete(next);
  }

  expect(order).toEqual([2, 4, 1, 5]);
  expect(queue.size).toBe(0);
});

test("CallQueue hands out urgent calls first, and then single and bulk calls in turns", () => {
  const queue = new CallQueue();
  const calls = [
    call(1, 0, "bulk"),
    call(2, 1, "bulk"),
    call(3, 0, "bulk"),
    call(4),
    call(5),
    call(6, 0, "urgent"),
  ];
  for (const each of calls) queue.add(each);

  expect(queue.takeAll().map(({ id }) => id)).toEqual([6, 4, 1, 5, 2, 3]);
});

test("CallQueue hands out a single call after four urgent ones", () => {
  const queue = new CallQueue();
  for (const id of [1, 2, 3, 4, 5, 6]) queue.add(call(id, 0, "urgent"));
  queue.add(call(7));

  expect(queue.takeAll().map(({ id }) => id)).toEqual([1, 2, 3, 4, 7, 5, 6]);
});

test("CallQueue hands out a bulk call after all single calls that were made before it", () => {
  const queue = new CallQueue();
  for (const each of [call(1), call(2), call(3), call(4, 0, "bulk"), call(5)]) queue.add(each);

  expect(queue.takeAll().map(({ id }) => id)).toEqual([1, 2, 3, 4, 5]);
});

test("CallQueue.takeAll empties the queue, and returns calls that another queue can hold", () => {
  const [queue, other] = [new CallQueue(), new CallQueue()];
  const calls = [call(1), call(2), call(3, 1)];
  for (const each of calls) queue.add(each);

  const taken = queue.takeAll();
  for (const each of taken) other.add(each);
  queue.delete(calls[0]!);

  expect(taken.map(({ id }) => id)).toEqual([3, 1, 2]);
  expect([queue.size, other.size, other.oldestSingle?.id]).toEqual([0, 3, 1]);
});
