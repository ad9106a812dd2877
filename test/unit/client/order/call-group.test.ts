// Which waiting calls go into one list, and which need none.

import { expect, test, vi } from "vitest";
import type { CommandClass } from "../../../../src/base/connection/acl-grants.ts";
import { CallOrder } from "../../../../src/client/core/order/call-order.ts";
import type { Step } from "../../../../src/client/core/order/step.ts";
import type { ClientDriver } from "../../../../src/client/driver/client-driver.ts";
import { groupBehind } from "../../../../src/client/order/call-group.ts";
import { OrderedCall } from "../../../../src/client/order/ordered-call.ts";

const INCREMENT: Step = { kind: "write", key: "k", change: { type: "increment", by: 1, ttlMs: 0 } };
const GET: Step = { kind: "get", key: "k", get: { want: "value" } };
const core = { view: { valueBytesMax: 100, defaultWrite: "quorum" }, allSpeak: () => true };
const ignore = () => {};

test.each<[CommandClass[], number | undefined]>([
  [["read", "write"], 4],
  [["write"], 2],
  [["read"], undefined],
])("groupBehind lists calls up to the first forbidden call when a user may %j", (classes, count) => {
  const first = firstOf([INCREMENT, INCREMENT, GET, INCREMENT]);
  const driver = { grants: { classes, prefixes: [""] }, core } as unknown as ClientDriver;

  const group = groupBehind(first, { driver, isClear: () => true, deadlineOf: () => 0 });

  expect(group?.calls.length).toBe(count);
});

test.each([
  ["all nodes are upgraded", true],
  ["the first replica is of the previous release", false],
])("groupBehind sends the last of several plain sets as a plain set when %s", async (_, isUpgraded) => {
  const sets = [1, 2, 3].map(setOf);
  const written = { kind: "written", id: 0, outcome: true };
  const call = vi.fn(async (_request: Step) => written);
  const driver = {
    call,
    nowMs: () => 0,
    core: { ...core, allSpeak: () => isUpgraded, firstReplicaSpeaks: () => isUpgraded },
  } as unknown as ClientDriver;
  const first = firstOf(isUpgraded ? sets : [...sets, INCREMENT]);

  const results = await groupBehind(first, { driver, isClear: () => true, deadlineOf: () => 0 })?.run();

  expect(call.mock.calls.map(([request]) => request)).toEqual([{ ...sets[2], write: "quorum" }]);
  expect(results).toEqual([written, written, written]);
});

function setOf(byte: number): Step {
  const value = Uint8Array.of(byte);
  const change = { type: "set", value, format: 1, ttlMs: 0, condition: "none", ifVersion: 0 } as const;
  return { kind: "write", key: "k", change };
}

/** Makes the calls in this order, and returns the first. */
function firstOf(steps: readonly Step[]): OrderedCall {
  const order = new CallOrder<OrderedCall>();
  const calls = steps.map((step) => {
    const call = new OrderedCall(step, { settle: ignore }, 1_000, ignore);
    order.enter(call.ticket);
    order.want(call.ticket);
    return call;
  });
  return calls[0]!;
}
