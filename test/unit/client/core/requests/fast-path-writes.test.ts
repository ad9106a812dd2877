// Tests the fast path, on which the client sends a `set` directly to all replicas of the key.

import { describe, expect, test } from "vitest";
import type { RingId } from "../../../../../src/base/ids.ts";
import { CLIENT_TIMING } from "../../../../../src/client/core/contract/timeouts-and-limits.ts";
import type { Replicate, ReplicateReply } from "../../../../../src/core/messages/replicas.ts";
import type { WriteRequest } from "../../../../../src/core/messages/requests.ts";
import { FAST_PATH_MS } from "../../../../../src/core/shared/failover-timing.ts";
import { failure, Harness, type ScriptedNode } from "../core-harness.ts";

const connected = (options: ConstructorParameters<typeof Harness>[0] = {}): Harness =>
  Harness.connected({ ...options, timing: { directBytesMax: 1_000, ...options.timing } });

/** Returns the requests of one kind that the node received. */
function requestsTo<K extends "replicate" | "write" | "confirm">(node: ScriptedNode, kind: K) {
  const requests = node.requests.map(({ request }) => request).filter((request) => request.kind === kind);
  return requests as Extract<(typeof requests)[number], { kind: K }>[];
}

/** Returns the writes that the client sent to a coordinator instead of directly to the replicas. */
function writesIn(harness: Harness): readonly WriteRequest[] {
  return harness.nodes.flatMap((node) => requestsTo(node, "write"));
}

const refuse = (status: "newer" | "ring" | "late") => (request: { readonly id: number }) =>
  ({ kind: "replicated", id: request.id, status, isInSync: true, heldVersion: 0 }) as const;
const late = refuse("late");

/** Returns a key whose first replica is the given node. */
function keyWithFirst(harness: Harness, node: ScriptedNode): string {
  for (let index = 0; ; index++) if (harness.replicasOf(`key${index}`)[0] === node) return `key${index}`;
}

describe("ClientCore on new connections", () => {
  const WARM_UP = { nodes: 3, timing: { warmUpSets: 20 } };

  /** Makes 900 sets, and returns how many of them each node coordinated. */
  function coordinatedOf(harness: Harness, { gapMs }: { gapMs: number }): number[] {
    for (const node of harness.nodes) node.requests.length = 0;
    for (let count = 1; count <= 900; count++) {
      harness.set(`key${count}`);
      harness.advance(gapMs);
    }
    harness.advance(50);
    return harness.nodes.map((node) => requestsTo(node, "write").length);
  }

  test("set goes through each coordinator until it is warmed up, when calls overlap", () => {
    const harness = connected(WARM_UP);

    expect(coordinatedOf(harness, { gapMs: 1 })).toEqual([20, 20, 20]);
    expect(coordinatedOf(harness, { gapMs: 1 })).toEqual([0, 0, 0]);
  });

  test.each([
    ["one at a time", 10],
    ["in one burst", 0],
  ])("set takes the fast path from the start when calls come %s", (_, gapMs) => {
    expect(coordinatedOf(connected(WARM_UP), { gapMs })).toEqual([0, 0, 0]);
  });

  test("set warms up a node again after its restart", () => {
    const harness = connected(WARM_UP);
    coordinatedOf(harness, { gapMs: 1 });

    harness.kill(harness.nodes[1]!);
    harness.advance(100);
    harness.nodes[1]!.mode = "up";
    harness.advance(2_000);

    expect(coordinatedOf(harness, { gapMs: 1 })).toEqual([0, 20, 0]);
  });
});

describe("ClientCore with sets of its own", () => {
  test.each([
    [65_536, 0],
    [65_537, 1],
  ])("by default sends a value of %i bytes to %i coordinators", (bytes, coordinators) => {
    const harness = connected({ timing: { directBytesMax: CLIENT_TIMING.directBytesMax } });

    harness.set("k", 1_000, { value: new Uint8Array(bytes) });
    harness.advance(50);

    expect(writesIn(harness)).toHaveLength(coordinators);
  });

  test("sends a set to all replicas at once, and is done when the first and one more have it", () => {
    const harness = connected();
    const [first, second, third] = harness.replicasOf("k") as [ScriptedNode, ScriptedNode, ScriptedNode];
    third.answer = () => 30;
    const startMs = harness.nowMs;

    const callId = harness.set("k");
    harness.advance(50);

    expect(harness.settled.get(callId)).toMatchObject({
      atMs: startMs + 2,
      result: { kind: "written", outcome: true },
    });
    const sent = [first, second, third].map((node) => requestsTo(node, "replicate")[0]!);
    expect(new Set(sent.map(({ entry }) => entry.version)).size).toBe(1);
    expect(writesIn(harness)).toEqual([]);
  });

  test("sends an async set to the first replica alone", () => {
    const harness = connected();
    for (const node of harness.nodes) harness.get(keyWithFirst(harness, node));
    harness.advance(50);
    const value = new Uint8Array(1);
    const change = { type: "set", value, format: 0, ttlMs: 0, condition: "none", ifVersion: 0 } as const;

    const callId = harness.call({ kind: "write", key: "k", change, write: "async" });
    harness.advance(50);

    expect(harness.result(callId)).toMatchObject({ kind: "written" });
    expect(requestsTo(harness.replicasOf("k")[0]!, "write")).toHaveLength(1);
    expect(harness.nodes.flatMap((node) => requestsTo(node, "replicate"))).toEqual([]);
  });

  test("is not done before the key's first replica has it", () => {
    const harness = connected();
    const [first] = harness.replicasOf("k");
    first!.answer = () => 30;
    const startMs = harness.nowMs;

    const callId = harness.set("k");
    harness.advance(100);

    expect(harness.settled.get(callId)?.atMs).toBe(startMs + 32);
  });

  test.each([
    ["the first replica refuses it", [0]],
    ["too few are left", [1, 2]],
  ])("has a coordinator go on with the same operation when %s", (_, refusing) => {
    const harness = connected();
    const replicas = harness.replicasOf("k");
    for (const index of refusing) {
      const { answer } = replicas[index]!;
      replicas[index]!.answer = (request, node) =>
        request.kind === "replicate" ? refuse("newer")(request) : answer(request, node);
    }

    const callId = harness.set("k");
    harness.advance(50);

    const [direct] = requestsTo(replicas[0]!, "replicate") as [Replicate];
    expect(harness.result(callId)).toMatchObject({ kind: "written" });
    const { opClient, opSeq } = direct.entry;
    expect(writesIn(harness)).toEqual([expect.objectContaining({ opClient, opSeq, attempt: 2 })]);
  });

  test("set starts over at the first replica, as a first attempt, when all replicas report a conflict", () => {
    const harness = connected();
    for (const node of harness.nodes)
      node.answer = (request) => (request.kind === "replicate" ? refuse("newer")(request) : 0);

    harness.set("k");
    harness.advance(20);

    expect(requestsTo(harness.replicasOf("k")[0]!, "write")).toMatchObject([{ opSeq: 2, attempt: 1 }]);
  });

  test("asks another node when the first replica is silent", () => {
    const harness = connected();
    const [first, second] = harness.replicasOf("k");
    first!.answer = () => undefined;

    const callId = harness.set("k");
    harness.advance(400);

    expect(harness.result(callId)).toMatchObject({ kind: "written" });
    expect(requestsTo(second!, "write")).toEqual([expect.objectContaining({ attempt: 2 })]);
  });

  test.each([
    [500, "single"],
    [3_000, "bulk"],
  ] as const)(
    "%i %s sets succeed soon after a stall of all replicas has ended their fast path",
    (count, priority) => {
      const harness = new Harness({ nodes: 3, timing: { directBytesMax: 1_000 } });
      // The windows of distant nodes hold all these sets.
      for (const node of harness.nodes) node.delayMs = 50;
      harness.start();
      harness.advance(2_000);

      for (const node of harness.nodes)
        node.answer = (request) => (request.kind === "replicate" ? undefined : 0);
      for (let index = 0; index < count; index++) harness.set(`key${index}`, 20_000, { priority });
      harness.advance(FAST_PATH_MS + 600);

      expect([...harness.settled.values()].filter(({ result }) => !(result instanceof Error))).toHaveLength(
        count,
      );
    },
  );

  test("goes on at once when the link to the first replica breaks", () => {
    const harness = connected();
    const [first] = harness.replicasOf("k");
    first!.answer = () => undefined;
    const callId = harness.set("k");
    harness.advance(5);

    harness.kill(first!);
    harness.advance(5);

    expect(harness.result(callId)).toMatchObject({ kind: "written" });
  });

  test("rejects with applied: maybe when a replica may have stored the set", () => {
    const harness = connected();
    for (const node of harness.nodes) node.answer = () => undefined;

    const callId = harness.set("k", 100);
    harness.advance(200);

    expect(harness.error(callId)).toMatchObject({ code: "ERR_TIMEOUT", applied: "maybe" });
  });

  test("rejects with ERR_FORBIDDEN and applied: no when the user may not write", () => {
    const harness = connected();
    for (const node of harness.nodes)
      node.answer = (request) => failure(request, "ERR_FORBIDDEN", { elsewhere: false });

    const callId = harness.set("k");
    harness.advance(50);

    expect(harness.error(callId)).toMatchObject({ code: "ERR_FORBIDDEN", applied: "no" });
  });

  test("set uses a coordinator for a while when other clients write the key", () => {
    const harness = connected();
    const [first] = harness.replicasOf("k");
    first!.answer = (request) => (request.kind === "replicate" ? refuse("newer")(request) : 0);
    harness.set("k");
    harness.advance(20);

    harness.set("k");
    harness.advance(20);
    const together = requestsTo(first!, "replicate").length;
    harness.advance(2_000);
    harness.set("k");
    harness.advance(20);

    expect(together).toBe(1);
    expect(requestsTo(first!, "replicate")).toHaveLength(2);
  });

  test("uses coordinators for a while after a replica declines direct writes twice", () => {
    const harness = connected();
    for (const node of harness.nodes)
      node.answer = (request) => (request.kind === "replicate" ? refuse("ring")(request) : 0);
    harness.set("k");
    harness.advance(20);
    harness.set("k");
    harness.advance(20);
    const before = harness.nodes.flatMap((node) => requestsTo(node, "replicate")).length;

    for (let index = 0; index < 10; index++) harness.set(`k${index}`);
    harness.advance(20);

    expect(harness.nodes.flatMap((node) => requestsTo(node, "replicate"))).toHaveLength(before);
  });

  test.each<[string, (harness: Harness) => void]>([
    ["a value that is large", (harness) => harness.set("k", 1_000, { value: new Uint8Array(1_001) })],
    [
      "a condition",
      (harness) => {
        const change = { type: "set", value: new Uint8Array(1), format: 2, ttlMs: 0, ifVersion: 0 } as const;
        harness.call({ kind: "write", key: "k", change: { ...change, condition: "absent" } });
      },
    ],
    [
      "a version that is to be told",
      (harness) => {
        const change = { type: "set", value: new Uint8Array(1), format: 2, ttlMs: 0, ifVersion: 0 } as const;
        harness.call({
          kind: "write",
          key: "k",
          change: { ...change, condition: "none", wantsVersion: true },
        });
      },
    ],
    [
      "another mode",
      (harness) => {
        const change = { type: "set", value: new Uint8Array(1), format: 2, ttlMs: 0, ifVersion: 0 } as const;
        harness.call({ kind: "write", key: "k", write: "all", change: { ...change, condition: "none" } });
      },
    ],
    [
      "a replica that is away",
      (harness) => {
        harness.kill(harness.replicasOf("k")[2]!);
        harness.set("k");
      },
    ],
  ])("sends a set with %s to a coordinator", (_, set) => {
    const harness = connected();

    set(harness);
    harness.advance(20);

    expect(writesIn(harness)).toEqual([expect.objectContaining({ attempt: 1 })]);
    expect(harness.nodes.flatMap((node) => requestsTo(node, "replicate"))).toEqual([]);
  });

  test("sends sets that had to wait for room to all replicas as well", () => {
    const harness = connected();
    const [first] = harness.replicasOf("{k}");

    const callIds = Array.from({ length: 1_500 }, (_, index) => harness.set(`{k}${index}`));
    const together = requestsTo(first!, "replicate").length;
    harness.advance(1);
    const atOnce = requestsTo(first!, "replicate").length;
    harness.advance(50);

    expect([together, atOnce]).toEqual([0, 256]);
    expect(requestsTo(first!, "replicate")).toHaveLength(callIds.length);
    expect(writesIn(harness)).toEqual([]);
    for (const callId of callIds) expect(harness.result(callId)).toMatchObject({ kind: "written" });
    const numbers = requestsTo(first!, "replicate").map(({ entry }) => entry.opSeq);
    expect(numbers).toEqual([...numbers].sort((a, b) => a - b));
  });

  test.each<[string, number, (request: { readonly id: number }) => ReplicateReply | number]>([
    ["another replica takes long", 2, () => 450],
    ["another replica has too much to do", 2, late],
    ["the first replica has too much to do", 0, late],
  ])("sends further sets to all replicas when %s", (_, index, answer) => {
    const harness = connected({ nodes: 3 });
    const node = harness.replicasOf("k")[index]!;
    node.answer = (request) => (request.kind === "replicate" ? answer(request) : 0);
    const callId = harness.set("k");
    harness.advance(500);
    node.answer = () => 0;
    const before = writesIn(harness).length;

    // Use a key with a different first replica, one that has not been slow.
    const other = keyWithFirst(harness, harness.replicasOf("k")[1]!);
    const next = harness.set(other);
    harness.advance(50);

    expect(harness.result(callId)).toMatchObject({ kind: "written" });
    expect(harness.result(next)).toMatchObject({ kind: "written" });
    expect(writesIn(harness)).toHaveLength(before);
  });

  test.each([
    ["all replicas", "answered soon", 1, 0],
    ["a coordinator", "long under way, so that the time is not known well", 30, 1],
  ])("sends a value with a time to live to %s when heartbeats were %s", (_, __, delayMs, writes) => {
    const harness = new Harness({ timing: { directBytesMax: 1_000 } });
    for (const node of harness.nodes) node.delayMs = delayMs;
    harness.start();
    harness.advance(200);
    const change = { type: "set", value: new Uint8Array(1), format: 2, ttlMs: 1_000, ifVersion: 0 } as const;

    harness.call({ kind: "write", key: "k", change: { ...change, condition: "none" } });
    harness.set("for ever");
    harness.advance(100);

    expect(writesIn(harness).map(({ key }) => key)).toEqual(["k"].slice(0, writes));
  });

  test("set returns to the fast path when the replicas have recovered", () => {
    const harness = connected();
    for (const node of harness.nodes)
      node.answer = (request) => (request.kind === "replicate" ? refuse("ring")(request) : 0);
    harness.set("k");
    harness.advance(20);
    for (const node of harness.nodes) node.answer = () => 0;
    harness.advance(2_000);
    const before = writesIn(harness).length;

    for (let index = 0; index < 10; index++) {
      harness.set(`k${index}`);
      harness.advance(20);
    }

    expect(writesIn(harness)).toHaveLength(before);
  });

  test.each([
    [[2], 0],
    [[0], 1],
    [[1, 2], 1],
  ])("set with the replicas %j still copying goes to %i coordinators", (warming, coordinators) => {
    const harness = connected();
    const replicas = harness.replicasOf("k");
    for (const index of warming) replicas[index]!.ringState = "warming";
    harness.pushTopology(replicas[0]!);
    harness.advance(20);

    harness.set("k");
    harness.advance(20);

    expect(writesIn(harness)).toHaveLength(coordinators);
  });

  test.each([
    ["succeeds when both others have it too", 0, 0, true],
    ["waits for both others", 0, undefined, false],
    ["waits for that replica", undefined, 0, false],
  ])("set whose first replica is still copying the slot %s", (_, firstMs, thirdMs, isDone) => {
    const harness = connected();
    const [first, , third] = harness.replicasOf("k") as [ScriptedNode, ScriptedNode, ScriptedNode];
    first.answer = ({ id }) =>
      firstMs === undefined
        ? undefined
        : { kind: "replicated", id, status: "stored", isInSync: false, heldVersion: 0 };
    third.answer = () => thirdMs;

    const callId = harness.set("k");
    harness.advance(20);

    expect(harness.settled.has(callId)).toBe(isDone);
    expect(writesIn(harness)).toEqual([]);
  });

  test("set returns to the fast path at once when a new ring explains a rejection", () => {
    const harness = connected();
    for (const node of harness.nodes)
      node.answer = (request) => (request.kind === "replicate" ? refuse("ring")(request) : 0);
    harness.set("k");
    harness.advance(20);
    for (const node of harness.nodes) node.answer = () => 0;
    harness.nodes.at(-1)!.ringState = "left";
    harness.pushTopology(harness.nodes[0]!);
    harness.advance(20);

    harness.set("other");
    harness.advance(20);

    expect(writesIn(harness).map(({ key }) => key)).toEqual(["k"]);
  });

  test("set stays on the fast path after its first replica has answered one call late", () => {
    const harness = connected();
    const [slow] = harness.replicasOf("k");
    slow!.answer = () => 250;
    harness.get("k");
    harness.advance(300);
    slow!.answer = () => 0;

    harness.set("k");
    harness.advance(20);

    expect(writesIn(harness)).toEqual([]);
  });

  /** Starts a set whose first replica refuses it, having just announced a ring without some other node. */
  function refusedForRing() {
    const harness = connected();
    const replicas = harness.replicasOf("k");
    harness.nodes.find((node) => !replicas.includes(node))!.ringState = "left";
    replicas[0]!.answer = (request) => (request.kind === "replicate" ? refuse("ring")(request) : 0);
    harness.pushTopology(replicas[0]!);
    const callId = harness.set("k");
    harness.advance(5);
    return { harness, callId, first: replicas[0]! };
  }

  test("set sends the same version under the new ring when it was refused for the old one", () => {
    const { harness, callId, first } = refusedForRing();

    first.answer = () => 0;
    harness.advance(30);

    const [before, after] = requestsTo(first, "replicate");
    expect(after).toMatchObject({ entry: before!.entry, ringId: harness.topology().ringId });
    expect(harness.result(callId)).toMatchObject({ kind: "written" });
    expect(writesIn(harness)).toEqual([]);
  });

  test("set stays on the fast path when a new ring makes a copying member its first replica", () => {
    const harness = connected();
    const replicas = harness.replicasOf("k");
    harness.nodes.find((node) => !replicas.includes(node))!.ringState = "left";
    replicas[0]!.ringState = "warming";
    harness.pushTopology(replicas[1]!);
    harness.advance(5);

    const callId = harness.set("k");
    harness.advance(20);

    expect(harness.result(callId)).toMatchObject({ kind: "written" });
    expect(writesIn(harness)).toEqual([]);
  });

  test("set counts no ack of the old ring towards a quorum of the new one", () => {
    const { harness, callId, first } = refusedForRing();

    for (const node of harness.nodes) node.answer = () => (node === first ? 0 : undefined);
    harness.advance(60);

    expect(harness.result(callId)).toBeUndefined();
  });

  test("set fails with applied maybe when only an earlier round stored it", () => {
    const { harness, callId } = refusedForRing();

    for (const node of harness.nodes)
      node.answer = (request) =>
        request.kind === "replicate" ? refuse("ring")(request) : failure(request, "ERR_NO_QUORUM");
    harness.advance(1_000);

    expect(writesIn(harness)[0]).toMatchObject({ opSeq: 1 });
    expect(harness.error(callId).applied).toBe("maybe");
  });

  test("numbers all writes in one sequence", () => {
    const harness = connected();
    harness.set("k");
    harness.call({ kind: "write", key: "k", change: { type: "increment", by: 1, ttlMs: 0 } });
    harness.set("k");
    harness.advance(20);

    const [first] = harness.replicasOf("k");
    const numbers = requestsTo(first!, "replicate").map(({ entry }) => entry.opSeq);
    const all = [...numbers, ...writesIn(harness).map(({ opSeq }) => opSeq)];
    expect(new Set(all).size).toBe(3);
  });

  test("tells the replicas what all of them have, and has the first one see to what another may lack", () => {
    const harness = connected({ nodes: 3 });
    const [first, second, third] = harness.replicasOf("k") as [ScriptedNode, ScriptedNode, ScriptedNode];
    harness.set("k");
    harness.advance(10);
    third.answer = () => undefined;
    harness.set("k");
    harness.advance(1_000);

    const [done, lacking] = requestsTo(first, "replicate").map(({ entry }) => entry.opSeq) as [
      number,
      number,
    ];
    expect(done).toBeLessThan(lacking);
    const confirms = requestsTo(first, "confirm");
    expect(confirms.at(-1)?.upTo).toBeGreaterThanOrEqual(lacking);
    expect(confirms.flatMap((confirm) => confirm.lacking)).toEqual([lacking]);
    expect(requestsTo(second, "confirm").flatMap((confirm) => confirm.lacking)).toEqual([]);
  });

  test("includes in each confirmation the number of sets reported to that node before", () => {
    const harness = connected({ nodes: 3 });
    const [first, second, third] = harness.replicasOf("k") as [ScriptedNode, ScriptedNode, ScriptedNode];
    const { answer } = third;
    third.answer = () => undefined;
    harness.set("k");
    harness.advance(600);
    third.answer = answer;
    harness.advance(10_000);

    harness.set("k");
    harness.advance(1_000);

    expect(requestsTo(first, "confirm").at(-1)).toMatchObject({ lacking: [], namedBefore: 1 });
    expect(requestsTo(second, "confirm").at(-1)).toMatchObject({ lacking: [], namedBefore: 0 });
  });

  test("restarts its count of sent names after a reconnection", () => {
    const harness = connected({ nodes: 3 });
    const [first, , third] = harness.replicasOf("k") as [ScriptedNode, ScriptedNode, ScriptedNode];
    const { answer } = third;
    third.answer = () => undefined;
    harness.set("k");
    harness.advance(600);
    third.answer = answer;
    const puzzling = { kind: "topologyUpdate", members: [], gone: [], suspect: [], dead: [] } as const;
    const message = { ...puzzling, ringId: "0123456789abcdef" as RingId };
    harness.feed({ kind: "message", address: first.address, message });
    harness.advance(10_000);

    harness.set("k");
    harness.advance(1_000);

    const confirms = requestsTo(first, "confirm");
    expect(confirms.flatMap(({ lacking }) => lacking)).toHaveLength(1);
    expect(confirms.at(-1)).toMatchObject({ namedBefore: 0 });
  });

  test("sends nothing more when all writes are confirmed", () => {
    const harness = connected({ nodes: 3 });
    harness.set("k");
    harness.advance(1_000);
    const before = harness.nodes.flatMap((node) => requestsTo(node, "confirm")).length;
    harness.advance(5_000);

    expect(before).toBe(3);
    expect(harness.nodes.flatMap((node) => requestsTo(node, "confirm"))).toHaveLength(3);
  });

  test("rejects sets in flight with ERR_CLOSED when it is closed", () => {
    const harness = connected();
    const callId = harness.set("k");

    harness.feed({ kind: "close" });

    expect(harness.error(callId)).toMatchObject({ code: "ERR_CLOSED", applied: "maybe" });
  });
});
