// The order in which one client's messages reach the nodes, on virtual time.

import fc from "fast-check";
import { expect, test } from "vitest";
import { failure, Harness } from "../core-harness.ts";

const LARGE = new Uint8Array(900_000);
const SMALL = new Uint8Array(1);

function publish(harness: Harness, payload: Uint8Array, timeoutMs = 20_000): number {
  return harness.call({ kind: "post", key: "news", format: 0, payload }, timeoutMs);
}

test("publish delivers every message in order when the channel's node is slow, silent, refusing or killed", () => {
  const fault = fc.constantFrom("none", "slow", "silent", "refusing", "killed");
  const steps = fc.array(fc.tuple(fc.boolean(), fc.constantFrom(0, 0, 0, 1, 40)), {
    minLength: 20,
    maxLength: 60,
  });

  fc.assert(
    fc.property(fault, fc.nat(19), steps, (fault, faultAt, steps) => {
      const harness = Harness.connected({ nodes: 3 });
      const delivered = new Set<number>();
      for (const node of harness.nodes)
        node.answer = (request) => {
          if (request.kind === "post") delivered.add(request.opSeq);
          return 0;
        };
      const owner = harness.replicasOf("news")[0]!;
      const faults = {
        none: () => {},
        slow: () => (owner.delayMs = 400),
        silent: () => (owner.mode = "silent"),
        refusing: () => (owner.answer = (request) => failure(request, "ERR_NO_QUORUM")),
        killed: () => harness.kill(owner),
      };

      const calls = steps.map(([isLarge, pauseMs], index) => {
        if (index === faultAt) faults[fault]();
        harness.advance(pauseMs);
        return publish(harness, isLarge ? LARGE : SMALL);
      });
      harness.advance(5_000);

      expect([...delivered]).toEqual(calls);
      expect(calls.map((call) => harness.result(call))).toMatchObject(calls.map(() => ({ kind: "cleared" })));
    }),
    { numRuns: 60 },
  );
});

test("publish sends a burst once and without a round trip for each message", () => {
  const harness = Harness.connected();

  for (let index = 0; index < 1_000; index++) publish(harness, SMALL);
  harness.advance(100);

  expect(harness.settled.size).toBe(1_000);
  expect(harness.nodes.flatMap(({ requests }) => requests).length).toBe(1_000);
});

test("publish delivers a burst within its timeout when bulk calls keep the node's window full", () => {
  const harness = Harness.connected();
  for (const node of harness.nodes) node.delayMs = 20;
  const owner = harness.replicasOf("news")[0];
  const keys = Array.from({ length: 30_000 }, (_, index) => `k${index}`);
  for (const key of keys.filter((each) => harness.replicasOf(each)[0] === owner))
    harness.call({ kind: "write", key, change: { type: "delete" } }, 20_000, "bulk");

  const calls = Array.from({ length: 500 }, () => publish(harness, SMALL, 250));
  harness.advance(300);

  expect(calls.map((call) => harness.result(call))).toMatchObject(calls.map(() => ({ kind: "cleared" })));
});

test("publish sends a message when those before it were cancelled or timed out", () => {
  const harness = new Harness();
  const [cancelled, expired, last] = [1_000, 1, 1_000].map((timeoutMs) => publish(harness, SMALL, timeoutMs));

  harness.feed({ kind: "cancel", callIds: [cancelled!] });
  harness.advance(100);

  expect(harness.error(expired!).applied).toBe("no");
  expect(harness.result(last!)).toMatchObject({ kind: "cleared" });
});
