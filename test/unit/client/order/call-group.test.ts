// Which waiting calls of a user with limited grants go into one list.

import { expect, test } from "vitest";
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
  const order = new CallOrder<OrderedCall>();
  const calls = [INCREMENT, INCREMENT, GET, INCREMENT].map((step) => {
    const call = new OrderedCall(step, { settle: ignore }, 1_000, ignore);
    order.enter(call.ticket);
    order.want(call.ticket);
    return call;
  });
  const driver = { grants: { classes, prefixes: [""] }, core } as unknown as ClientDriver;

  const group = groupBehind(calls[0]!, { driver, isClear: () => true, deadlineOf: () => 0 });

  expect(group?.calls.length).toBe(count);
});
