import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { LiveClusterView } from "../../../../src/core/liveness/live-cluster-view.ts";
import { PROTOCOL_MAX } from "../../../../src/core/messages/protocol.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { sent } from "../fixture.ts";
import { MiniCluster } from "../mini-cluster.ts";

let hashes: Hashes;
beforeAll(async () => {
  hashes = await loadHashes();
});

describe("LiveClusterView", () => {
  test("speaks, allSpeak and lacking follow a member's rollback and upgrade", () => {
    const cluster = MiniCluster.settled(hashes, ["a", "b", "c"]);
    const { view } = cluster.nodes.get("a")!.core;
    const member = "b" as MemberId;
    const answersAfter = (protocol: number) => {
      cluster.input("a", { kind: "link", member, path: "peer", isUp: false });
      cluster.input("a", { kind: "link", member, path: "peer", isUp: true, protocol });
      return [view.speaks(member, PROTOCOL_MAX), view.allSpeak(PROTOCOL_MAX), view.lacking(PROTOCOL_MAX)];
    };

    expect(answersAfter(PROTOCOL_MAX - 1)).toEqual([false, false, ["b"]]);
    expect(answersAfter(PROTOCOL_MAX)).toEqual([true, true, []]);
  });

  test("a restarted node accepts tags, and lists nobody as lacking, before a member's handshake", () => {
    const cluster = MiniCluster.settled(hashes, ["a", "b", "c", "d"]);
    const unheard = cluster.nodes.get("d")!;
    cluster.kill("a");
    unheard.isUp = false;
    const { view } = cluster.start("a");
    unheard.isUp = true;
    cluster.runUntil(() => view.ring !== undefined && view.mayBeInSync(view.self));

    const invalidation = {
      kind: "invalidateUpTo",
      tags: [1],
      prefixes: [],
      version: 0,
      notAfter: 0,
    } as const;

    expect(cluster.answer(cluster.request("a", invalidation))).toMatchObject({ kind: "written" });
    expect(view.isMember("d" as MemberId)).toBe(true);
    expect([view.allSpeak(PROTOCOL_MAX), view.lacking(PROTOCOL_MAX)]).toEqual([false, []]);
  });

  test("isFullRestart is false on a new member when all old members have left but still run", () => {
    const cluster = MiniCluster.settled(hashes, ["a"]);
    cluster.answer(cluster.set("a", "k", "kept"));
    const view = cluster.start("b", { probationMs: 60_000 }).view as LiveClusterView;
    cluster.run(2_000);
    cluster.isLost = (_from, _to, kind) => kind === "pulledSlots" || kind === "digestReply";

    cluster.input("a", { kind: "leave" });
    cluster.runUntil(() => view.hasLeft("a" as MemberId));

    expect([view.own.ringState, view.isFullRestart]).toEqual(["warming", false]);
  });

  test("isFullRestart is false on a node that joins a running cluster with one replica", () => {
    const cluster = MiniCluster.settled(hashes, ["a"], { replicas: 1 });
    const view = cluster.start("b", { replicas: 1, probationMs: 60_000 }).view as LiveClusterView;

    cluster.runUntil(() => view.ring !== undefined);

    expect(view.isFullRestart).toBe(false);
  });
});

test("leave releases the process at once when a later one takes its name before the handoff ends", () => {
  const cluster = MiniCluster.settled(hashes, ["a", "b"]);
  const view = cluster.nodes.get("b")!.core.view as LiveClusterView;
  const isReleased = () => cluster.events.some(({ event }) => event.type === "released");
  cluster.input("b", { kind: "leave" });
  cluster.runUntil(() => view.own.ringState === "left");
  cluster.run(100);
  expect(isReleased()).toBe(false);

  const later = {
    ...view.own,
    address: "b:2",
    generation: view.own.generation + 1,
    ringState: "joining",
  } as const;
  const message = { kind: "gossip", updates: [{ record: later, accuser: "" }] } as const;
  cluster.input("b", { kind: "gossip", from: "a" as MemberId, fromAddress: "a:1", message });
  cluster.run(100);

  expect(isReleased()).toBe(true);
});

test("A node replies as a former replica to a retry that names the ring before its last two changes", () => {
  const cluster = MiniCluster.settled(hashes, ["a", "b"]);
  const { core } = cluster.nodes.get("a")!;
  const ringId = core.view.ring!.id;
  for (const id of ["c", "d"]) {
    cluster.start(id);
    cluster.runUntil(() => cluster.isSettled);
  }
  const replyTo = (opClient: number) => {
    const message = {
      kind: "read",
      id: 1,
      ringId,
      key: "k",
      opClient,
      opSeq: 1,
      attempt: 2,
      begunAt: 5,
    } as const;
    const effects = core.step({ kind: "peer", from: "b" as MemberId, message }, cluster.now);
    return sent(effects).find(([, { kind }]) => kind === "readReply")?.[1];
  };

  expect([replyTo(7), replyTo(0)]).toMatchObject([{ status: "notReplica" }, { status: "ring" }]);
});
