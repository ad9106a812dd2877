// One node answers heartbeats, but is slow to answer calls. The client's circuit breaker must soon avoid that
// node, and later return to it automatically.

import { describe, expect, test } from "vitest";
import type { CallReply, CallRequest } from "../../../../../src/client/core/contract/state-machine-types.ts";
import type { WriteRequest } from "../../../../../src/core/messages/requests.ts";
import { Harness, type ScriptedNode } from "../core-harness.ts";

/** Reads unrelated keys, so that the client measures the latency of every node. */
function warmUp(harness: Harness): void {
  for (let index = 0; index < 500; index++) {
    harness.get(`warm ${index}`);
    harness.advance(1);
  }
}

/** Makes one call per millisecond, and returns the calls' durations in ascending order. */
function durationsOf(harness: Harness, calls: number): number[] {
  const started = new Map<number, number>();
  for (let index = 0; index < calls; index++) {
    const callId = index % 3 === 0 ? harness.set(`key ${index}`, 5_000) : harness.get(`key ${index}`, 5_000);
    started.set(callId, harness.nowMs);
    harness.advance(1);
  }
  harness.advance(5_000);
  return [...started]
    .map(([callId, startMs]) => harness.settled.get(callId)!.atMs - startMs)
    .sort((a, b) => a - b);
}

function keysOwnedBy(harness: Harness, node: ScriptedNode, count: number): string[] {
  const keys = Array.from({ length: 200 }, (_, index) => `own ${index}`);
  return keys.filter((key) => harness.replicasOf(key)[0] === node).slice(0, count);
}

/** Sets up a client whose circuit breaker has just ejected a slow node. */
function spared(): { harness: Harness; slow: ScriptedNode; keys: string[] } {
  const harness = Harness.connected();
  warmUp(harness);
  const slow = harness.node("n1");
  const keys = keysOwnedBy(harness, slow, 20);
  slow.answer = () => 800;
  for (const ms of [900, 160]) {
    harness.get(keys[0]!, 5_000);
    harness.advance(ms);
  }
  return { harness, slow, keys };
}

const increment = (key: string): CallRequest => ({
  kind: "write",
  key,
  change: { type: "increment", by: 1, ttlMs: 0 },
});

test.each([
  [0, 1],
  [10_000, 2],
])("ClientCore sends a slow get, %i ms after all nodes were slow, %i times", (calmMs, attempts) => {
  const harness = Harness.connected();
  const { answer } = harness.node("n1");
  for (const node of harness.nodes) {
    node.answer = () => 100;
    harness.get(keysOwnedBy(harness, node, 1)[0]!);
  }
  harness.advance(110);
  for (const node of harness.nodes) node.answer = answer;
  warmUp(harness);
  warmUp(harness);
  harness.advance(calmMs);
  harness.replicasOf("key")[0]!.answer = () => 220;

  harness.get("key");
  harness.advance(300);

  expect(harness.requestsOf("key")).toHaveLength(attempts);
});

describe("ClientCore with one slow node", () => {
  test("answers 98 of 100 calls at once when the node answers after 800 ms, and none after 300", () => {
    const harness = Harness.connected();
    warmUp(harness);
    harness.node("n1").answer = () => 800;

    const durations = durationsOf(harness, 5_000);

    expect(durations[Math.floor(durations.length * 0.98)]).toBeLessThan(10);
    expect(durations.at(-1)).toBeLessThan(300);
  });

  test("asks another node at once when two calls in a row were overdue there", () => {
    const { harness, slow, keys } = spared();

    harness.get(keys[1]!);
    harness.advance(5);

    expect(harness.requestsOf(keys[1]!).map(({ node }) => node)).not.toContain(slow.id);
  });

  test("sends one call after two seconds, and the others elsewhere until it is answered", () => {
    const { harness, slow, keys } = spared();
    harness.advance(2_000);
    const before = slow.requests.length;

    for (const key of keys.slice(1, 11)) harness.get(key);
    harness.advance(20);

    expect(slow.requests.length - before).toBe(1);
  });

  test("comes back to it when that call was answered in good time", () => {
    const { harness, slow, keys } = spared();
    slow.answer = () => 0;
    harness.advance(2_000);
    harness.get(keys[1]!);
    harness.advance(5);
    const before = slow.requests.length;

    for (const key of keys.slice(2, 12)) harness.get(key);
    harness.advance(5);

    expect(slow.requests.length - before).toBe(10);
  });

  test("avoids the node for longer each time, up to eight seconds", () => {
    const { harness, slow, keys } = spared();
    const askedMs: number[] = [];
    let known = slow.requests.length;
    for (let index = 0; index < 400; index++) {
      harness.get(keys[index % keys.length]!);
      harness.advance(100);
      if (slow.requests.length > known) askedMs.push(harness.nowMs);
      known = slow.requests.length;
    }

    const pauses = askedMs.slice(1).map((ms, index) => ms - askedMs[index]!);
    expect(pauses.length).toBeGreaterThan(3);
    expect(pauses[0]).toBeLessThan(1_000);
    expect(pauses.at(-1)).toBeGreaterThan(7_900);
    expect(Math.max(...pauses)).toBeLessThan(8_600);
  });

  test("has the node that it asks instead decide a write which depends on what is there: it would be handed on", () => {
    const { harness, keys } = spared();

    const callId = harness.call(increment(keys[1]!));
    harness.set(keys[2]!);
    harness.advance(5);

    const writeOf = (key: string) => harness.requestsOf(key)[0]!.request as WriteRequest;
    expect(writeOf(keys[1]!)).toMatchObject({ attempt: 1, isDecidedHere: true });
    expect(writeOf(keys[2]!)).toMatchObject({ attempt: 1, isDecidedHere: false });
    expect(harness.result(callId)).toMatchObject({ kind: "written" });
  });
});

describe("ClientCore with nodes that are not slow", () => {
  test("gives a far node the time that it needs", () => {
    const harness = new Harness();
    for (const name of ["n1", "n2"]) harness.node(name).delayMs = 90;
    harness.start();
    harness.advance(1_000);
    warmUp(harness);
    harness.advance(3_000);
    const requestsMade = () => harness.nodes.reduce((sum, { requests }) => sum + requests.length, 0);
    const before = requestsMade();

    const durations = durationsOf(harness, 2_000);

    expect(requestsMade() - before).toBe(2_000);
    expect(durations.at(-1)).toBe(180);
  });

  test("avoids at most one of five nodes when all are slow", () => {
    const harness = Harness.connected();
    warmUp(harness);
    for (const node of harness.nodes) node.answer = () => 300;
    durationsOf(harness, 300);
    for (const node of harness.nodes) node.answer = () => 0;

    const before = harness.nodes.map(({ requests }) => requests.length);
    for (let index = 0; index < 100; index++) harness.get(`after ${index}`);
    harness.advance(5);

    const asked = harness.nodes.filter(({ requests }, index) => requests.length > before[index]!);
    expect(asked.length).toBeGreaterThanOrEqual(4);
  });

  test("avoids no node after the client's own process stalled", () => {
    const harness = Harness.connected();
    warmUp(harness);
    const slow = harness.node("n1");
    const keys = keysOwnedBy(harness, slow, 20);
    slow.answer = () => 60;
    harness.get(keys[0]!, 5_000);
    harness.advance(10);
    // Simulate a 500 ms pause, after which the client's timer fires before it reads the waiting reply.
    harness.nowMs += 500;
    harness.feed({ kind: "tick" });
    harness.advance(100);
    slow.answer = () => 0;

    harness.get(keys[1]!);
    harness.advance(5);

    expect(harness.requestsOf(keys[1]!)[0]!.node).toBe(slow.id);
  });
});

describe("ClientCore with a write that waits for its key", () => {
  const nodesAskedFor = (harness: Harness, key: string) => harness.requestsOf(key).map(({ node }) => node);

  test.each([
    [1, 100],
    [2, 1],
  ])("sends it to %i nodes when the first finishes later writes in %i ms", (count, otherMs) => {
    const harness = Harness.connected();
    warmUp(harness);
    const first = harness.node("n1");
    const [popular, other] = keysOwnedBy(harness, first, 2) as [string, string];
    first.answer = (request) => ("key" in request && request.key === popular ? 600 : otherMs);

    const callId = harness.set(popular);
    for (let step = 0; step < 70; step++) {
      harness.advance(10);
      harness.set(other);
    }

    expect(nodesAskedFor(harness, popular)).toHaveLength(count);
    expect(harness.result(callId)).toMatchObject({ kind: "written" });
  });

  test("gives it the whole timeout at one node when two of three nodes are left", () => {
    const harness = Harness.connected({ nodes: 3, seeds: ["h0:7400", "unused:7400"] });
    const [first, , third] = harness.replicasOf("key") as [ScriptedNode, ScriptedNode, ScriptedNode];
    harness.kill(third);
    first.answer = () => 800;

    const callId = harness.set("key");
    harness.advance(900);

    expect(nodesAskedFor(harness, "key")).toEqual([first.id]);
    expect(harness.result(callId)).toMatchObject({ kind: "written" });
  });

  test.each([
    [600, "active", 1_000],
    [200, "active", 300],
    [200, "leaving", 1_000],
  ] as const)(
    "fails over within %i ms when one of those two nodes is %s and falls silent, with a timeout of %i",
    (ms, state, timeoutMs) => {
      const harness = Harness.connected({ nodes: 3 });
      const [first, , third] = harness.replicasOf("key") as [ScriptedNode, ScriptedNode, ScriptedNode];
      harness.kill(third);
      first.ringState = state;
      harness.pushTopology(first);
      harness.advance(5);
      first.mode = "silent";

      const callId = harness.set("key", timeoutMs);
      harness.advance(ms);

      expect(harness.result(callId)).toMatchObject({ kind: "written" });
    },
  );
});

describe("ClientCore with busy nodes, of which one freezes with a backlog", () => {
  test.each([
    ["get", 300, 40, 300],
    ["get", 1_000, 40, 250],
    ["set", 300, 35, 300],
    ["set", 1_000, 40, 250],
  ] as const)(
    "answers each %s with a timeout of %i, at a latency of %i, within %i ms",
    (kind, timeoutMs, latencyMs, ms) => {
      const harness = Harness.connected();
      warmUp(harness);
      const frozen = harness.node("n1");
      const [late, ...keys] = keysOwnedBy(harness, frozen, 21) as [string, ...string[]];
      for (const node of harness.nodes) {
        node.answer = (request) => ("key" in request && request.key === late ? 130 : latencyMs);
        harness[kind](keysOwnedBy(harness, node, 1)[0]!);
      }
      harness.advance(135);
      frozen.mode = "silent";

      const callIds = keys.map((key) => harness[kind](key, timeoutMs));
      harness.advance(ms);

      expect(new Set(callIds.map((id) => (harness.result(id) as CallReply)?.kind))).toEqual(
        new Set([kind === "get" ? "got" : "written"]),
      );
    },
  );
});
