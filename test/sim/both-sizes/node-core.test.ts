import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { MemberId, Slot } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/core/messages/values.ts";
import { STANDING_MS, TARGET_MS } from "../../../src/core/node/admission-control.ts";
import type { NodeCoreInput } from "../../../src/core/options.ts";
import { NOT_ALONE } from "../../../src/core/read/reads.ts";
import { Ring, ringParameters } from "../../../src/core/ring/ring.ts";
import { withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { MiniCluster } from "../../unit/core/mini-cluster.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const NAMES = ["n1", "n2", "n3", "n4", "n5"];

function started(names: readonly string[] = NAMES, over: Partial<NodeCoreInput> = {}): MiniCluster {
  return MiniCluster.settled(hashes, names, over);
}

function isReleased(cluster: MiniCluster, name: string): boolean {
  return cluster.events.some(({ node, event }) => node === name && event.type === "released");
}

/** Returns a key whose hash slot satisfies `isFit`. */
function keyOf(isFit: (slot: Slot) => boolean): string {
  return Array.from({ length: 10_000 }, (_, index) => `key ${index}`).find((key) => isFit(slotOfKey(key)))!;
}

/** Returns a key that is replicated on all of the named nodes. */
function keyOn(cluster: MiniCluster, names: readonly string[]): string {
  const { ring } = cluster.nodes.get("n1")!.core.view;
  return keyOf((slot) =>
    names.every((name) => ring!.isReplica(slot, cluster.nodes.get(name)!.core.view.self)),
  );
}

/** Prepares a cluster in which n4 and n5 will be cut off while leaving. Both replicate a key set to "old". */
function aboutToLeave() {
  const cluster = started();
  const first = cluster.nodes.get("n1")!.core;
  const { ring } = first.view;
  const key = keyOn(cluster, ["n4", "n5"]);
  expect(cluster.answer(cluster.set("n1", key, "old"))).toMatchObject({ kind: "written" });
  const isAway = (name: string) => name === "n4" || name === "n5";
  const isCut = (from: string, to: string) => isAway(from) !== isAway(to);
  return { cluster, first, ring: ring!, key, isAway, isCut };
}

describe("NodeCore", () => {
  test("five nodes form one ring within three seconds and settle on it", () => {
    const cluster = new MiniCluster(hashes);
    for (const name of NAMES) cluster.start(name);

    const ms = cluster.runUntil(() => cluster.isSettled, 10_000);

    const rings = new Set([...cluster.nodes.values()].map(({ core }) => core.status(cluster.now).ringId));
    expect(rings.size).toBe(1);
    expect(ms).toBeLessThan(3_000);
  });

  test("sheds reads during overload, still answers pings and finishes loads, and reports its start and end", () => {
    const cluster = started(["n1"], { replicas: 1 });
    const read = (id: number) =>
      ({ kind: "get", id, key: "k", read: "one", want: "value", notAfter: 0 }) as const;
    const frame = (waitedMs: number, ...ids: number[]) => {
      cluster.replies.length = 0;
      const requests = [...ids.map(read), { kind: "ping", sentMs: 1 } as const];
      cluster.input("n1", { kind: "clientBatch", client: 1, requests, waitedMs });
      return cluster.replies.map(({ kind }) => kind);
    };
    const told = () =>
      cluster.events.flatMap(({ event }) => (event.type === "overload" ? [event.isOverloaded] : []));

    for (let waited = 0; waited < STANDING_MS; waited += 10, cluster.run(10)) {
      expect(frame(TARGET_MS, 1, 2)).toEqual(["got", "got", "pong"]);
    }
    expect(told()).toEqual([]);
    expect(frame(TARGET_MS, 1, 2)).toEqual(["pong", "overloaded"]);
    expect(cluster.replies[1]).toEqual({ kind: "overloaded", ids: [1, 2], retryAfterMs: 200 });
    const release = { kind: "release", id: 3, key: "k", version: 1, restMs: 0 } as const;
    cluster.replies.length = 0;
    const change: Change = {
      type: "put",
      format: 0,
      expiresAt: 0,
      condition: "version",
      ifVersion: 1,
      value: withMetadata(new Uint8Array([1]), 0, { staleMs: 0, loadMs: 5, tags: [], since: 1 }),
    };
    const operation = { opClient: 1, opSeq: 1, attempt: 1, begunAt: 0, notAfter: 0, isDecidedHere: false };
    const keep = { kind: "write", id: 5, key: "k", change, write: "quorum", ...operation } as const;
    cluster.input("n1", {
      kind: "clientBatch",
      client: 1,
      requests: [read(4), release, keep],
      waitedMs: TARGET_MS,
    });
    expect(cluster.replies.map(({ kind }) => kind)).toEqual(["cleared", "overloaded", "written"]);
    expect(frame(3, 3)).toEqual(["got", "pong"]);
    cluster.run(1_200);

    expect(told()).toEqual([true, false]);
    expect(frame(TARGET_MS, 4)).toEqual(["got", "pong"]);
  });

  test("answers frames that the pauses of its CPU quota have delayed", () => {
    const cluster = started(["n1"], { replicas: 1 });
    const request = { kind: "get", id: 1, key: "k", read: "one", want: "value", notAfter: 0 } as const;

    for (let ms = 0; ms <= 2 * STANDING_MS; ms += 100, cluster.run(100)) {
      cluster.input("n1", { kind: "throttled" });
      cluster.input("n1", { kind: "client", client: 1, request, waitedMs: 75 });
    }

    expect(new Set(cluster.replies.map(({ kind }) => kind))).toEqual(new Set(["got"]));
  });

  test("get on any node returns a value that was set on any other", () => {
    const cluster = started();

    for (const [index, writer] of NAMES.entries()) {
      expect(cluster.answer(cluster.set(writer, `key${index}`, `value${index}`))).toMatchObject({
        kind: "written",
        outcome: true,
      });
    }

    for (const reader of NAMES) {
      for (const index of NAMES.keys()) expect(cluster.get(reader, `key${index}`)).toBe(`value${index}`);
    }
  });

  test("an acknowledged write is on a majority of its replicas, and soon on all", () => {
    const cluster = started();

    cluster.answer(cluster.set("n1", "k", "v"));
    cluster.run(100);

    const holders = [...cluster.nodes.values()].filter(
      ({ store }) => store.peek(slotOfKey("k"), "k") !== undefined,
    );
    expect(holders).toHaveLength(3);
  });

  test("get and set succeed right after a kill, and the restarted node returns the writes that it missed", () => {
    const cluster = started();
    for (let index = 0; index < 50; index++) cluster.answer(cluster.set("n1", `key${index}`, "before"));

    cluster.kill("n2");
    for (let index = 0; index < 50; index++) {
      expect(cluster.answer(cluster.set("n1", `key${index}`, "after"))).toMatchObject({ kind: "written" });
      expect(cluster.get("n3", `key${index}`)).toBe("after");
    }
    cluster.start("n2");
    cluster.runUntil(() => cluster.isSettled, 20_000);

    for (let index = 0; index < 50; index++) expect(cluster.get("n2", `key${index}`)).toBe("after");
  });

  test("a node that joins takes over its slots without a missed key", () => {
    const cluster = started();
    for (let index = 0; index < 100; index++) cluster.answer(cluster.set("n1", `key${index}`, "v"));

    cluster.start("n6");
    cluster.runUntil(() => cluster.isSettled, 20_000);

    for (let index = 0; index < 100; index++) expect(cluster.get("n6", `key${index}`)).toBe("v");
    for (let index = 0; index < 100; index++) {
      const key = `key${index}`;
      const holders = [...cluster.nodes.values()].filter(
        ({ store }) => store.peek(slotOfKey(key), key) !== undefined,
      );
      expect(holders.length).toBeGreaterThanOrEqual(3);
    }
  });

  test("a join sends clients an update for each ring and one when the joiner is active, which list only the joiner", () => {
    const cluster = started();
    cluster.input("n1", { kind: "clientOpened", client: 1 });
    const rings = () =>
      cluster.events.filter(({ node, event }) => node === "n1" && event.type === "ringChanged").length;
    const ringsBefore = rings();

    cluster.start("n6");
    cluster.runUntil(() => cluster.isSettled, 20_000);
    cluster.run(1_000);

    const told = cluster.published.filter(({ node }) => node === "n1").map(({ update }) => update);
    const known = told.at(-1)?.ringId;
    expect(known).toBe(cluster.nodes.get("n6")!.core.view.ring!.id);
    expect(told).toHaveLength(rings() - ringsBefore + 1);
    for (const update of told)
      expect(update).toMatchObject({ kind: "topologyUpdate", members: [{ id: "n6" }], gone: [] });
  });

  test("a node that leaves hands its slots over and is released", () => {
    const cluster = started();
    for (let index = 0; index < 100; index++) cluster.answer(cluster.set("n1", `key${index}`, "v"));

    cluster.input("n3", { kind: "leave" });
    cluster.runUntil(() => isReleased(cluster, "n3"), 20_000);
    cluster.kill("n3");
    cluster.run(500);

    for (let index = 0; index < 100; index++) expect(cluster.get("n1", `key${index}`, "quorum")).toBe("v");
    expect(cluster.nodes.get("n1")!.core.status(cluster.now).isSafe).toBe(true);
  });

  test.each([
    [3, "2 of 3"],
    [4, "at least 2 of 3"],
  ])("status says first that the cluster serves when one of %i nodes is killed", (count, left) => {
    const cluster = started(NAMES.slice(0, count));

    cluster.kill("n3");
    cluster.run(4_000);

    expect(cluster.nodes.get("n1")!.core.status(cluster.now).verdict).toBe(
      `DEGRADED: still serving, every key has ${left} copies; n3 is dead`,
    );
  });

  test.each([false, true])("safety ignores a reply to an earlier process that says %s", (isInSync) => {
    const cluster = started(NAMES.slice(0, 2));
    const { core } = cluster.nodes.get("n1")!;
    const message = { kind: "safetyReply", sentMs: 1e9, ringId: core.view.ring!.id, isInSync } as const;
    cluster.input("n1", { kind: "peer", from: "n2" as MemberId, message });
    const askedMs = cluster.now.monoMs;

    cluster.input("n1", { kind: "checkSafety" });
    expect(core.safety(askedMs, cluster.now)).toBeUndefined();
    cluster.run(50);

    expect(core.safety(askedMs, cluster.now)?.isSafe).toBe(true);
  });

  test("status counts a joining node's slots as done once one source has sent them", () => {
    const cluster = started(NAMES.slice(0, 3));
    let replies = 0;
    cluster.isLost = (_from, to, kind) => to === "n4" && kind === "pulledSlots" && ++replies > 1;

    cluster.start("n4");
    cluster.runUntil(() => replies > 1, 20_000);

    const { slotsDone, slotsReceived, slotsTotal } = cluster.nodes.get("n4")!.core.status(cluster.now).change;
    expect(slotsDone).toBeGreaterThan(0);
    expect(slotsReceived).toBe(slotsDone);
    expect(slotsReceived).toBeLessThan(slotsTotal);
  });

  test("status reports a join as unblocked once the node starts copying to replace a dead member", () => {
    const cluster = started(NAMES.slice(0, 3));
    const status = () => cluster.nodes.get("n4")!.core.status(cluster.now);
    cluster.kill("n3");
    cluster.isLost = (_from, to, kind) => to === "n4" && kind === "pulledSlots";
    cluster.start("n4");

    cluster.run(4_000);
    expect(status().verdict).toMatch(/^WAITING to join: joins are blocked .*\(n3\)$/);

    cluster.runUntil(() => status().change.going.length > 0, 20_000);
    expect(status().verdict).toBe("WAITING to join: this node is copying its slots in order to replace n3");
  });

  test("a node copies no entry twice when it sees a leaving member as dead before it sees it as left", () => {
    const cluster = started(NAMES.slice(0, 4));
    for (let index = 0; index < 100; index++) cluster.answer(cluster.set("n1", `key${index}`, "v"));
    const status = (name: string) => cluster.nodes.get(name)!.core.status(cluster.now);
    const before = status("n2");
    const seen = (name: string) => status(name).members.find(({ id }) => id === "n4")!;

    cluster.input("n4", { kind: "leave" });
    cluster.runUntil(() => status("n2").change.phase === "rehearsing", 2_000);
    while (status("n2").change.waitingFor.includes("n2" as MemberId)) cluster.run(1);
    cluster.isLost = (_from, to) => to === "n2";
    cluster.runUntil(() => seen("n1").ringState === "left", 20_000);
    cluster.kill("n4");
    cluster.runUntil(() => seen("n2").liveness === "dead", 20_000);
    expect(seen("n2").ringState).toBe("leaving");
    cluster.isLost = () => false;
    cluster.runUntil(() => ["n1", "n2", "n3"].every((name) => status(name).isSafe), 20_000);

    const { copied, store } = status("n2");
    const gained = store.entries - before.store.entries;
    expect(gained).toBeGreaterThan(10);
    expect(copied.entriesTotal - before.copied.entriesTotal).toBe(gained);
  });

  test("a dead node's keys have three copies again before it is evicted", () => {
    const cluster = started(NAMES, { membership: { deadGraceMs: 2_000 } });
    const keys = Array.from({ length: 60 }, (_, index) => `key${index}`);
    for (const key of keys) cluster.answer(cluster.set("n1", key, "v"));
    cluster.kill("n3");

    cluster.runUntil(() => cluster.events.some(({ event }) => event.type === "evicting"), 20_000);

    const rings = cluster.events.filter(({ event }) => event.type === "memberRingState");
    const stateOf = (state: string) =>
      rings.findIndex(({ event }) => event.type === "memberRingState" && event.ringState === state);
    expect(stateOf("condemned")).toBeGreaterThan(-1);
    expect(stateOf("condemned")).toBeLessThan(stateOf("evicted"));
    for (const key of keys) {
      const held = [...cluster.nodes.values()].filter(
        ({ isUp, store }) => isUp && store.peek(slotOfKey(key), key) !== undefined,
      );
      expect(held.length).toBeGreaterThanOrEqual(3);
    }
  });

  test("a dead node is evicted, and its slots accept writes again, although replicas wait to copy from it", () => {
    const cluster = started([...NAMES, "n6", "n7"], { membership: { deadGraceMs: 2_000 } });
    const first = cluster.nodes.get("n1")!.core;
    const key = keyOn(cluster, ["n6", "n7"]);
    expect(cluster.answer(cluster.set("n1", key, "v"))).toMatchObject({ kind: "written" });
    cluster.run(500);
    for (const name of ["n6", "n7"]) cluster.kill(name);
    cluster.request("n1", { kind: "command", command: "evict", member: "n6" });
    const { self } = cluster.nodes.get("n7")!.core.view;
    const stateOf = () => first.status(cluster.now).members.find(({ id }) => id === self)!.ringState;

    cluster.runUntil(() => stateOf() === "evicted", 60_000);
    cluster.runUntil(() => cluster.isSettled, 10_000);

    // The two lost replicas could have acknowledged a delete that the third missed.
    expect(cluster.get("n1", key, "quorum")).toBeUndefined();
    expect(cluster.answer(cluster.set("n1", key, "new"))).toMatchObject({ kind: "written" });
    expect(cluster.get("n1", key, "quorum")).toBe("new");
  });

  test("a dead node is evicted after the grace period even if it had the only copies", () => {
    const cluster = new MiniCluster(hashes);
    for (const name of NAMES) cluster.start(name, { replicas: 1, membership: { deadGraceMs: 2_000 } });
    const first = cluster.nodes.get("n1")!.core;
    const isSpread = (members: number) => first.view.ring?.members.length === members && first.view.isSettled;
    cluster.runUntil(() => isSpread(5), 10_000);
    const key = keyOn(cluster, ["n3"]);
    cluster.kill("n3");

    cluster.runUntil(() => isSpread(4), 20_000);

    expect(cluster.answer(cluster.set("n1", key, "anew"))).toMatchObject({ kind: "written" });
  });

  test("nine nodes that start together join in at most six ring changes", () => {
    const cluster = started(Array.from({ length: 9 }, (_, index) => `n${index + 1}`));

    const rings = cluster.events.filter(({ node, event }) => node === "n1" && event.type === "ringChanged");
    expect(rings.length).toBeLessThanOrEqual(6);
  });

  test("a leaving node is released, and does not rejoin, when it was evicted during a partition", () => {
    const cluster = started();
    const stateOf = () =>
      cluster.nodes
        .get("n1")!
        .core.status(cluster.now)
        .members.find(({ id }) => id === "n5")?.ringState;
    cluster.isLost = (from, to) => from === "n5" || to === "n5";
    cluster.input("n5", { kind: "leave" });
    cluster.runUntil(() => stateOf() === "evicted", 90_000);
    cluster.isLost = () => false;

    cluster.run(20_000);

    expect(isReleased(cluster, "n5")).toBe(true);
    expect(["evicted", "left"]).toContain(stateOf());
  });

  test("a quorum read returns a write that only two leaving nodes acknowledged during a partition", () => {
    const { cluster, first, ring, key, isCut } = aboutToLeave();
    for (const name of ["n4", "n5"]) cluster.input(name, { kind: "leave" });
    cluster.run(2);
    cluster.isLost = isCut;
    expect(cluster.answer(cluster.set("n4", key, "new"))).toMatchObject({ kind: "written" });
    cluster.run(1_500);
    expect(first.status(cluster.now).ringId).not.toBe(ring.id);
    const id = cluster.request("n1", { kind: "get", key, read: "quorum", want: "value", notAfter: 0 });
    cluster.isLost = () => false;

    const reply = cluster.answer(id, 15_000);

    if (reply.kind === "got") expect(new TextDecoder().decode(reply.value)).toBe("new");
    cluster.run(10_000);
    expect(cluster.get("n1", key, "quorum")).toBe("new");
  });

  test("a write survives when two leaving nodes acknowledge it under their leases after being declared dead", () => {
    const { cluster, first, key, isAway, isCut } = aboutToLeave();
    // Delay the ring change by dropping the data that the remaining nodes copy for it.
    cluster.isLost = (_from, _to, kind) => kind === "pulledSlots";
    for (const name of ["n4", "n5"]) cluster.input(name, { kind: "leave" });
    cluster.run(2);
    cluster.isLost = (from, to, kind) => isCut(from, to) || kind === "pulledSlots";
    cluster.run(3_500);
    cluster.isLost = isCut;
    cluster.run(1_100);
    const livenesses = first.status(cluster.now).members.filter(({ id }) => isAway(id));
    expect(livenesses.map(({ liveness }) => liveness)).toEqual(["dead", "dead"]);
    expect(cluster.answer(cluster.set("n4", key, "new"))).toMatchObject({ kind: "written" });
    cluster.run(100);
    const id = cluster.request("n1", { kind: "get", key, read: "quorum", want: "value", notAfter: 0 });
    cluster.run(500);
    cluster.isLost = () => false;

    const reply = cluster.answer(id, 20_000);

    if (reply.kind === "got") expect(new TextDecoder().decode(reply.value)).toBe("new");
    cluster.run(20_000);
    expect(cluster.get("n1", key, "quorum")).toBe("new");
    for (const name of ["n4", "n5"]) expect(isReleased(cluster, name)).toBe(true);
  });

  test("leaving nodes deliver their hints before release, even if they had declared the others dead", () => {
    const { cluster, first, ring, key, isAway, isCut } = aboutToLeave();
    for (const name of ["n4", "n5"]) cluster.input(name, { kind: "leave" });
    cluster.run(2);
    cluster.isLost = isCut;
    expect(cluster.answer(cluster.set("n4", key, "new"))).toMatchObject({ kind: "written" });
    const seen = (name: string) => cluster.nodes.get(name)!.core.status(cluster.now);
    const isHeldDead = ({ id, liveness }: { id: string; liveness: string }) =>
      !isAway(id) && liveness === "dead";
    cluster.runUntil(() => ["n4", "n5"].every((name) => seen(name).members.filter(isHeldDead).length === 3));
    expect(seen("n1").ringId).not.toBe(ring.id);
    cluster.isLost = () => false;

    // A node exits once it may leave, so any writes that it has not handed off by then are lost.
    const hintsLeft: number[] = [];
    const isGone = (name: string) => !cluster.nodes.get(name)!.isUp;
    for (let ms = 0; ms < 20_000 && !(isGone("n4") && isGone("n5")); ms += 5) {
      cluster.run(5);
      for (const name of ["n4", "n5"]) {
        if (!isReleased(cluster, name) || isGone(name)) continue;
        hintsLeft.push(seen(name).hints.count);
        cluster.kill(name);
      }
    }

    expect(cluster.get("n1", key, "quorum")).toBe("new");
    expect(hintsLeft).toEqual([0, 0]);
    expect(first.view.isSettled).toBe(true);
  });

  test("a leaving node is not released while it has a hint for a live but unreachable member", () => {
    const cluster = started();
    const { ring } = cluster.nodes.get("n1")!.core.view;
    const isApart = (key: string) => {
      const list = ring!.preferenceList(slotOfKey(key));
      return list[0] === "n5" && list.includes("n1" as MemberId);
    };
    const key = Array.from({ length: 1_000 }, (_, index) => `key${index}`).find(isApart)!;
    const isCut = (from: string, to: string) => from + to === "n1n5" || from + to === "n5n1";
    cluster.isLost = isCut;
    cluster.run(1_000);
    expect(cluster.answer(cluster.set("n5", key, "new"))).toMatchObject({ kind: "written" });

    cluster.input("n5", { kind: "leave" });
    cluster.run(15_000);
    const before = isReleased(cluster, "n5");
    cluster.isLost = () => false;
    cluster.runUntil(() => isReleased(cluster, "n5"), 20_000);

    expect(before).toBe(false);
    const held = cluster.nodes.get("n1")!.store.peek(slotOfKey(key), key);
    expect(new TextDecoder().decode(held?.value)).toBe("new");
  });

  test("a leaving node is released without waiting for a dead member", () => {
    const cluster = started();
    cluster.kill("n3");
    const liveness = () =>
      cluster.nodes
        .get("n5")!
        .core.status(cluster.now)
        .members.find(({ id }) => id === "n3")?.liveness;
    cluster.runUntil(() => liveness() === "dead");

    cluster.input("n5", { kind: "leave" });

    expect(cluster.runUntil(() => isReleased(cluster, "n5"), 30_000)).toBeLessThan(10_000);
  });

  test("nodes that all leave at once are all released, the last one with the data", () => {
    const cluster = started(["n1", "n2", "n3"]);
    cluster.answer(cluster.set("n1", "k", "v"));

    for (const name of ["n1", "n2", "n3"]) cluster.input(name, { kind: "leave" });
    cluster.runUntil(() => ["n1", "n2", "n3"].every((name) => isReleased(cluster, name)), 20_000);

    const ringSizes = cluster.events.flatMap(({ node, event }) =>
      node === "n1" && event.type === "ringChanged" ? [event.members] : [],
    );
    expect(ringSizes.at(-1)).toBe(1);
    expect(cluster.nodes.get("n1")!.store.count(slotOfKey("k"))).toBe(1);
  });

  test("a quorum write in a minority partition fails with applied: no unless two replicas are on that side", () => {
    const cluster = started();
    const minority = new Set(["n1", "n2"]);
    cluster.isLost = (from, to) => minority.has(from) !== minority.has(to);
    cluster.run(2_000);

    const replies = Array.from({ length: 30 }, (_, index) =>
      cluster.answer(cluster.set("n1", `key${index}`, "v")),
    );

    for (const reply of replies)
      if (reply.kind === "failed") expect(reply).toMatchObject({ code: "ERR_NO_QUORUM", applied: "no" });
    const stored = replies.filter((reply) => reply.kind === "written").length;
    const reachable = Array.from({ length: 30 }, (_, index) => index).filter((index) => {
      const slot = slotOfKey(`key${index}`);
      return (
        [...cluster.nodes.values()].filter(({ store }) => store.peek(slot, `key${index}`) !== undefined)
          .length >= 2
      );
    });
    // A key with two replicas on this side of the partition still has a quorum here.
    expect(stored).toBe(reachable.length);
  });

  test("a minority refuses quorum calls once its lease expires, and serves them after the partition heals", () => {
    const cluster = started([...NAMES, "n6"]);
    const pair = new Set(["n1", "n2"]);
    const holders = (key: string) =>
      [...pair].filter((id) => cluster.nodes.get(id)!.store.peek(slotOfKey(key), key) !== undefined);
    let key = "";
    for (let index = 0; holders(key).length < 2; index++) {
      key = `key${index}`;
      cluster.answer(cluster.set("n1", key, "first"));
      cluster.run(20);
    }
    cluster.isLost = (from, to) => pair.has(from) !== pair.has(to);
    cluster.run(3_000);
    expect(cluster.answer(cluster.set("n1", key, "second")).kind).toBe("written");
    expect(cluster.get("n2", key, "quorum")).toBe("second");

    cluster.run(2_500);
    expect(cluster.answer(cluster.set("n1", key, "third"))).toMatchObject({
      kind: "failed",
      code: "ERR_NO_QUORUM",
      applied: "no",
    });
    expect(() => cluster.get("n2", key, "quorum")).toThrow("ERR_NO_QUORUM");
    expect(cluster.answer(cluster.set("n1", key, "fourth", { write: "async" })).kind).toBe("written");
    expect(() => cluster.get("n1", key)).toThrow("ERR_NO_QUORUM");
    cluster.isLost = () => false;
    cluster.runUntil(() => cluster.isSettled, 20_000);

    expect(cluster.get("n1", key, "quorum")).toBe("fourth");
  });

  test("a ping from a member that was declared dead gets no pong", () => {
    const cluster = started(["n1", "n2", "n3"]);
    const isDead = () =>
      cluster.nodes
        .get("n1")!
        .core.status(cluster.now)
        .members.some(({ id, liveness }) => id === "n3" && liveness === "dead");
    cluster.kill("n3");
    const ping = () =>
      cluster.nodes
        .get("n1")!
        .core.step(
          { kind: "peer", from: "n3" as MemberId, message: { kind: "ping", sentMs: 1 } },
          cluster.now,
        )
        .some((effect) => effect.kind === "send" && effect.message.kind === "pong");
    expect(ping()).toBe(true);

    cluster.runUntil(isDead, 20_000);

    expect(ping()).toBe(false);
  });

  test("a node that was evicted while running rejoins with its entries", () => {
    const cluster = started();
    cluster.answer(cluster.set("n1", "key", "kept"));
    const slot = slotOfKey("key");
    const [victim] = [...cluster.nodes].find(([id, { store }]) => id !== "n1" && store.peek(slot, "key"))!;
    const only = cluster.nodes.get(victim)!.store.peek(slot, "key")!;
    for (const [id, { store }] of cluster.nodes) if (id !== victim) store.drop(slot);

    cluster.request("n1", { kind: "command", command: "evict", member: victim });
    cluster.runUntil(() => cluster.nodes.get(victim)!.core.status(cluster.now).isReady === false, 5_000);
    cluster.runUntil(() => cluster.isSettled, 20_000);

    expect(cluster.nodes.get(victim)!.store.peek(slot, "key")).toEqual(only);
    expect(cluster.get(victim, "key", "one")).toBe("kept");
  });

  test("place changes a running node's weight and zone in one change of two steps, without a missed key", () => {
    const cluster = started();
    const keys = Array.from({ length: 40 }, (_, index) => `key${index}`);
    for (const key of keys) cluster.answer(cluster.set("n1", key, "v"));
    const status = (name: string) => cluster.nodes.get(name)!.core.status(cluster.now);
    const owned = (name: string) => status(name).members.find(({ id }) => id === "n2")!.slotsOwned;
    const before = owned("n1");
    cluster.events.length = 0;

    const asked = cluster.request("n2", { kind: "place", zone: "b", weight: 3 });
    cluster.runUntil(() => status("n1").change.moving.includes("n2" as MemberId), 2_000);
    expect(status("n1").members.find(({ id }) => id === "n2")).toMatchObject({ weight: 1, zone: "" });
    for (let index = 0; owned("n1") === before; index++) {
      expect(cluster.get(NAMES[index % 5]!, keys[index % 40]!)).toBe("v");
    }
    cluster.runUntil(() => cluster.isSettled, 20_000);

    expect(cluster.replies.find((reply) => "id" in reply && reply.id === asked)?.kind).toBe("commanded");
    for (const name of NAMES) {
      const { members, change } = status(name);
      expect(members.find(({ id }) => id === "n2")).toMatchObject({ weight: 3, zone: "b" });
      expect(change.phase).toBe("none");
    }
    expect(owned("n1")).toBeGreaterThan(1.4 * before);
    const changed = cluster.events
      .filter(({ event }) => event.type === "ringChanged")
      .map(({ node }) => node);
    expect(changed.sort()).toEqual([...NAMES, ...NAMES].sort());
    for (const key of keys) expect(cluster.get("n3", key)).toBe("v");
  });

  test("a restart keeps the weight set by place, unless the node's configured weight has changed", () => {
    const cluster = started();
    const status = () => cluster.nodes.get("n1")!.core.status(cluster.now);
    const place = () => status().members.find(({ id }) => id === "n2");
    cluster.request("n2", { kind: "place", zone: undefined, weight: 3 });
    cluster.runUntil(() => place()?.weight === 3, 10_000);
    cluster.runUntil(() => cluster.isSettled, 20_000);
    const { ringId } = status();
    const restart = (over: { weight?: number }) => {
      cluster.kill("n2");
      cluster.run(3_000);
      cluster.events.length = 0;
      cluster.start("n2", over);
      cluster.run(500);
    };
    const rings = () =>
      cluster.events.filter(({ node, event }) => node === "n1" && event.type === "ringChanged");

    restart({});
    cluster.runUntil(() => cluster.isSettled, 20_000);
    expect(place()).toMatchObject({ weight: 3 });
    expect(status().ringId).toBe(ringId);
    expect(rings()).toEqual([]);

    restart({ weight: 2 });
    cluster.runUntil(() => place()?.weight === 2, 20_000);
    expect(rings()).toHaveLength(1);
  });

  test("get returns no stale value on a member that lost and regained the slot while it was paused", () => {
    const cluster = started(NAMES.slice(0, 4));
    const sleeper = cluster.nodes.get("n3")!;
    const before = sleeper.core.view.ring!;
    const first = cluster.nodes.get("n1")!.core;
    cluster.start("n5");
    while (first.view.ring!.members.length < 5) cluster.run(1);
    // n3 is paused while the others switch to the ring with n5, so it never learns of that ring.
    sleeper.isUp = false;
    cluster.run(10_000);
    const between = first.view.ring!;
    const self = sleeper.core.view.self;
    const key = keyOf((slot) => before.ownerOf(slot) === self && !between.isReplica(slot, self));
    expect(cluster.answer(cluster.set("n1", key, "new"))).toMatchObject({ kind: "written" });
    cluster.input("n5", { kind: "leave" });
    cluster.run(10_000);

    sleeper.isUp = true;
    cluster.input("n3", { kind: "stall", ms: 20_000 });
    cluster.runUntil(() => isReleased(cluster, "n5"), 30_000);
    cluster.run(2_000);

    expect(first.view.ring!.id).toBe(before.id);
    expect(cluster.get("n3", key)).toBe("new");
  });

  test("a retried write succeeds on a node with an outdated ring, which it updates from the replicas", () => {
    const cluster = started(NAMES.slice(0, 4));
    const [first, behind] = [cluster.nodes.get("n1")!.core, cluster.nodes.get("n3")!.core];
    const before = behind.view.ring!;
    cluster.isLost = (_from, to, kind) => to === "n3" && kind === "gossip";
    cluster.start("n5");
    while (first.view.ring!.members.length < 5) cluster.run(1);
    const heard = new Set(["leasePing", "leasePong", "pong", "readReply", "promised", "replicated"]);
    cluster.isLost = (_from, to, kind) => to === "n3" && !heard.has(kind);
    cluster.run(100);
    expect(behind.view.ring!.id).toBe(before.id);
    heard.add("sync");
    const key = Array.from({ length: 1_000 }, (_, index) => `key ${index}`).find((each) => {
      const slot = slotOfKey(each);
      const lists = [before, first.view.ring!].map((ring) => ring.preferenceList(slot).join());
      return before.isReplica(slot, behind.view.self) && lists[0] === lists[1];
    })!;

    const id = cluster.set("n3", key, "v", { attempt: 2, begunAt: cluster.now.monoMs });

    expect(cluster.answer(id, 50)).toMatchObject({ kind: "written" });
  });

  test("a write survives a second ring change when only a former replica holds it", () => {
    const cluster = started([...NAMES, "n6", "n7"]);
    const { ring } = cluster.nodes.get("n1")!.core.view;
    const names = [...cluster.nodes.keys()];
    const without = (...gone: string[]) =>
      Ring.build(
        ring!.members.filter(({ id }) => !gone.includes(id)),
        ringParameters(3),
        hashes,
      );
    // Look for a slot that loses two replicas when `gone` is evicted, and none when `other` is evicted next.
    const cases = names
      .slice(1)
      .flatMap((gone) =>
        names
          .filter((other) => other !== "n1" && other !== gone)
          .map((other) => ({ gone, other, next: without(gone), last: without(gone, other) })),
      );
    const isFit = (key: string, { other, next, last }: (typeof cases)[number]) => {
      const [before, after] = [ring!, next].map((each) => each.preferenceList(slotOfKey(key)));
      const isSame = after!.join() === last.preferenceList(slotOfKey(key)).join();
      const stays = before!.filter((id) => after!.includes(id));
      return isSame && stays.length === 1 && stays[0] !== "n1" && !before!.includes(other as MemberId);
    };
    const keys = Array.from({ length: 20_000 }, (_, index) => `key ${index}`);
    const ownerOf = (key: string) => ring!.ownerOf(slotOfKey(key));
    const find = (each: (typeof cases)[number]) =>
      keys.find((key) => ownerOf(key) === each.gone && isFit(key, each));
    const fit = cases.find((each) => find(each) !== undefined)!;
    const { gone, other, next } = fit;
    const key = find(fit)!;
    const stays = next.preferenceList(slotOfKey(key)).find((id) => ring!.isReplica(slotOfKey(key), id));
    expect(cluster.answer(cluster.set(gone, key, "old"))).toMatchObject({ kind: "written" });
    cluster.run(500);
    cluster.isLost = (from, to, kind) => from === gone && to === stays && kind === "replicate";
    expect(cluster.answer(cluster.set(gone, key, "new"))).toMatchObject({ kind: "written" });
    cluster.kill(gone);
    cluster.kill(other);

    cluster.request("n1", { kind: "command", command: "evict", member: gone });
    cluster.run(1);
    cluster.request("n1", { kind: "command", command: "evict", member: other });
    cluster.run(20_000);

    expect(cluster.get("n1", key, "quorum")).toBe("new");
  });

  test("a ring restored by an aborted join is settled only after its members have copied their slots again", () => {
    const cluster = started(NAMES.slice(0, 4));
    const first = cluster.nodes.get("n1")!.core;
    const before = first.view.ring!;
    cluster.start("n5");
    while (first.view.ring!.id === before.id) cluster.run(1);
    cluster.isLost = (_from, _to, kind) => kind === "pulledSlots" || kind === "digestReply";
    cluster.events.length = 0;
    cluster.request("n1", { kind: "command", command: "evict", member: "n5" });

    cluster.run(300);

    const filling = cluster.events.filter(({ event }) => event.type === "fillStarted");
    expect(filling.length).toBeGreaterThan(0);
    expect(first.view.ring!.id).toBe(before.id);
    expect(first.view.isSettled).toBe(false);
    expect(first.status(cluster.now).isSafe).toBe(false);
    cluster.isLost = () => false;
    cluster.runUntil(() => first.view.isSettled, 10_000);
  });

  test("get returns a missed write on a node that learns of its coordinator's death and eviction together", () => {
    const cluster = started();
    const [sleeper, other] = [cluster.nodes.get("n3")!, cluster.nodes.get("n4")!];
    const first = cluster.nodes.get("n1")!.core;
    const { ring, self } = sleeper.core.view;
    const victim = cluster.nodes.get("n2")!.core.view.self;
    const key = keyOf((slot) => {
      const list = ring!.preferenceList(slot);
      return list[0] === self && list[1] === victim && list[2] === other.core.view.self;
    });
    // Only the coordinator, n2, knows that the paused node n3 has missed this write.
    cluster.isLost = (from, to) => [from, to].sort().join() === "n2,n3";
    cluster.run(1_000);
    expect(cluster.answer(cluster.set("n2", key, "new"))).toMatchObject({ kind: "written" });
    cluster.kill("n2");
    const liveness = () => first.status(cluster.now).members.find(({ id }) => id === victim)?.liveness;
    cluster.runUntil(() => liveness() === "suspect");
    for (const node of [sleeper, other]) node.isUp = false;
    cluster.runUntil(() => liveness() === "dead");
    cluster.request("n1", { kind: "command", command: "evict", member: "n2" });
    cluster.run(300);
    other.isUp = true;
    cluster.input("n4", { kind: "stall", ms: 1_500 });
    cluster.run(700);
    sleeper.isUp = true;
    cluster.input("n3", { kind: "stall", ms: 2_000 });
    cluster.run(5_000);

    expect(cluster.get("n3", key)).toBe("new");
  });

  test("a missed clear reaches a replica after the death of a coordinator that was no replica", () => {
    const cluster = started();
    const { ring, self } = cluster.nodes.get("n3")!.core.view;
    const gone = cluster.nodes.get("n2")!.core.view.self;
    const key = keyOf((slot) => {
      const list = ring!.preferenceList(slot);
      return list[0] === self && !list.includes(gone);
    });
    expect(cluster.answer(cluster.set("n1", key, "old"))).toMatchObject({ kind: "written" });
    cluster.isLost = (from, to) => [from, to].sort().join() === "n2,n3";
    cluster.run(1_000);
    const operation = { opClient: 7, opSeq: 1, attempt: 1, notAfter: 0, begunAt: 0 };
    const clear = cluster.request("n2", { kind: "clear", slots: [slotOfKey(key)], ...operation });
    expect(cluster.answer(clear)).toMatchObject({ kind: "cleared" });
    cluster.kill("n2");
    cluster.run(20_000);

    expect(cluster.get("n3", key)).toBeUndefined();
  });

  test.each([
    [200, "no peer", 0],
    [500, "its peers", 2],
  ])("get after a stall of %i ms asks %s", (ms, _, expected) => {
    const cluster = started();
    const { ring, self } = cluster.nodes.get("n2")!.core.view;
    const key = keyOf((slot) => ring!.ownerOf(slot) === self);
    cluster.answer(cluster.set("n1", key, "value"));
    cluster.runUntil(
      () => cluster.nodes.get("n2")!.core.getAlone(key, "one", cluster.now) !== NOT_ALONE,
      1_000,
    );
    let reads = 0;
    cluster.isLost = (_from, _to, kind) => {
      if (kind === "versionQuery") reads++;
      return kind === "catchUp";
    };

    cluster.input("n2", { kind: "stall", ms });

    expect(cluster.get("n2", key)).toBe("value");
    expect(reads).toBe(expected);
  });

  test("scanOwned lists the keys of a first replica, and none under another ring or above the limit", () => {
    const cluster = started();
    const { ring, self } = cluster.nodes.get("n2")!.core.view;
    const keys = Array.from({ length: 40 }, (_, index) => `key${index}`);
    for (const key of keys) cluster.answer(cluster.set("n1", key, "value"));
    const scan = (fields: object) =>
      cluster.answer(
        cluster.request("n2", { kind: "scanOwned", ringId: ring!.id, prefix: "", limit: 40, ...fields }),
      );
    const owned = keys.filter((key) => ring!.ownerOf(slotOfKey(key)) === self).sort();

    // A node asks for read leases when a read needs them.
    scan({});
    cluster.run(300);

    expect(scan({})).toMatchObject({ slotsDone: 1, keys: owned.sort((a, b) => slotOfKey(a) - slotOfKey(b)) });
    expect(scan({ limit: 1 })).toMatchObject({ slotsDone: 0, keys: [] });
    expect(scan({ ringId: "other" })).toMatchObject({ slotsDone: 0, keys: [] });
  });

  test("a node is in sync soon after a short stall while another member is dead", () => {
    const cluster = started();
    const { core } = cluster.nodes.get("n2")!;
    const key = keyOf((slot) => core.view.ring!.ownerOf(slot) === core.view.self);
    cluster.kill("n3");
    for (const id of NAMES) if (id !== "n3") cluster.input(id, { kind: "refused", member: "n3" as MemberId });
    cluster.run(15_000);
    cluster.get("n2", key);
    cluster.run(300);

    cluster.input("n2", { kind: "stall", ms: 300 });
    cluster.run(100);

    expect(core.getAlone(key, "one", cluster.now)).toBeUndefined();
  });

  test("getAlone declines after a stall of a second, even if peers allow many missed heartbeats", () => {
    const cluster = started(NAMES, { replication: { missedHeartbeatsMax: 10 } });
    const { core } = cluster.nodes.get("n2")!;
    const key = keyOf((slot) => core.view.ring!.ownerOf(slot) === core.view.self);
    cluster.run(1_000);
    expect(core.getAlone(key, "one", cluster.now)).toBeUndefined();

    core.step({ kind: "stall", ms: 1_000 }, cluster.now);

    expect(core.getAlone(key, "one", cluster.now)).toBe(NOT_ALONE);
  });

  test("get returns no stale value after a stall", () => {
    const cluster = started();
    const keys = Array.from({ length: 40 }, (_, index) => `key${index}`);
    for (const key of keys) cluster.answer(cluster.set("n1", key, "before"));
    cluster.isLost = (from, to) => from === "n2" || to === "n2";
    cluster.run(1_500);
    for (const key of keys)
      cluster.answer(cluster.set("n1", key, "after", { attempt: 2, begunAt: cluster.now.monoMs }));

    // n2 resumes and loses its connections to the other nodes. Clients query it immediately.
    cluster.input("n2", { kind: "stall", ms: 1_500 });
    for (const other of ["n1", "n3", "n4", "n5"]) {
      cluster.input("n2", { kind: "link", member: other as MemberId, path: "peer", isUp: false });
    }
    const asked = keys.map((key) =>
      cluster.request("n2", { kind: "get", key, read: "one", want: "value", notAfter: 0 }),
    );
    cluster.run(50);
    cluster.isLost = () => false;
    cluster.run(2_500);

    for (const id of asked) {
      const reply = cluster.replies.find((candidate) => "id" in candidate && candidate.id === id);
      if (reply?.kind === "got") expect(new TextDecoder().decode(reply.value)).toBe("after");
      else expect(reply).toMatchObject({ kind: "failed", elsewhere: true });
    }
  });

  test("a node whose clock jumps an hour ahead expires nothing, and refuses reads until it has measured the skew", () => {
    const cluster = started();
    const key = keyOn(cluster, ["n2"]);
    const change = { type: "set", value: new Uint8Array([118]), format: 1, ttlMs: 60_000 } as const;
    cluster.answer(cluster.set("n1", key, "", { change: { ...change, condition: "none", ifVersion: 0 } }));
    cluster.run(100);

    cluster.clocksAheadMs.set("n2", 3_600_000);
    cluster.isLost = (from, to) => from === "n2" || to === "n2";
    for (const read of ["one", "quorum"] as const) {
      const id = cluster.request("n2", { kind: "get", key, read, want: "value", notAfter: 0 });
      expect(cluster.answer(id)).toMatchObject({ kind: "failed", elsewhere: true });
    }
    cluster.isLost = () => false;
    cluster.run(1_000);

    expect(cluster.nodes.get("n2")!.store.peek(slotOfKey(key), key)).toBeDefined();
    expect(cluster.get("n2", key)).toBe("v");
    const leaps = cluster.events.filter(({ event }) => event.type === "clockLeapt");
    expect(leaps).toEqual([{ node: "n2", event: { type: "clockLeapt", ms: 3_600_000 } }]);
  });

  test.each([
    ["written", 150],
    ["written", 999],
    ["failed", 1_000],
  ])(
    "set answers %s when its coordinator's clock jumps %i ms ahead while it waits for replicas",
    (kind, ms) => {
      const cluster = started(["n1", "n2", "n3"]);
      const id = cluster.set("n1", "a", "v");

      cluster.clocksAheadMs.set("n1", ms);
      cluster.input("n1", { kind: "tick" });

      expect(cluster.answer(id)).toMatchObject({ kind });
    },
  );

  test("get from any replica returns the value when the clock of a lone survivor jumps 150 ms ahead", () => {
    const cluster = started(["n1", "n2", "n3"]);
    cluster.answer(cluster.set("n1", "a", "v"));
    for (const name of ["n2", "n3"]) cluster.kill(name);
    cluster.run(6_000);

    cluster.clocksAheadMs.set("n1", 150);
    const id = cluster.request("n1", { kind: "get", key: "a", read: "any", want: "value", notAfter: 0 });

    expect(cluster.answer(id)).toMatchObject({ kind: "got", found: true });
  });

  test("get misses an entry that expired while the cluster's machine was paused for under a second", () => {
    const cluster = started();
    const change = { type: "set", value: new Uint8Array([118]), format: 1, ttlMs: 600 } as const;
    cluster.answer(cluster.set("n1", "a", "", { change: { ...change, condition: "none", ifVersion: 0 } }));
    expect(cluster.get("n1", "a")).toBe("v");

    for (const name of NAMES) cluster.clocksAheadMs.set(name, 800);
    cluster.run(100);

    expect(cluster.get("n1", "a")).toBeUndefined();
  });
});
