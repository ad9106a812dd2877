import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../src/base/hash.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Cluster } from "../../../src/core/node/cluster.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { MiniCluster } from "../mini-cluster.ts";

let hashes: Hashes;
beforeAll(async () => {
  hashes = await loadHashes();
});

describe("Cluster", () => {
  test("names the members of the ring that have not said that they have a capability", () => {
    const cluster = MiniCluster.settled(hashes, ["a", "b", "c"]);
    const { view } = cluster.nodes.get("a")!.core;
    const introduce = (capabilities: readonly string[]) => {
      const link = { kind: "link", member: "b" as MemberId, path: "peer" } as const;
      cluster.input("a", { ...link, isUp: false });
      cluster.input("a", { ...link, isUp: true, capabilities });
    };

    const before = view.lacking("flying");
    introduce(["swimming"]);
    const meanwhile = view.lacking("flying");
    introduce(["swimming", "flying"]);

    expect([before, meanwhile, view.lacking("flying")]).toEqual([[], ["b"], []]);
  });

  test("isFullRestart is false on a new member when all old members have left but still run", () => {
    const cluster = MiniCluster.settled(hashes, ["a"]);
    cluster.answer(cluster.set("a", "k", "kept"));
    const view = cluster.start("b", { probationMs: 60_000 }).view as Cluster;
    cluster.run(2_000);
    cluster.isLost = (_from, _to, kind) => kind === "pulled";

    cluster.input("a", { kind: "leave" });
    cluster.runUntil(() => view.hasLeft("a" as MemberId));

    expect([view.own.ringState, view.isFullRestart]).toEqual(["warming", false]);
  });
});
