import { describe, expect, test } from "vitest";
import type { MemberId, Slot } from "../../../../src/base/ids.ts";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { ClusterMap } from "../../../../src/redis/failover/cluster-map.ts";

describe("ClusterMap", async () => {
  const hashes = await loadHashes();
  const members = ["a", "b", "c"].map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
  const ring = Ring.build(members, ringParameters(3), hashes);
  const down = new Set<string>();
  const view: ClusterView = {
    self: "a" as MemberId,
    plannedRingId: "",
    olderRingId: undefined,
    isRestoreWindowOpen: false,
    mayBeClearedElsewhere: () => false,
    hasRestarted: () => false,
    newcomerIds: () => [],
    ring,
    previousRing: undefined,
    isUsable: (member) => !down.has(member),
    mayBeInSync: () => true,
    mayBeBypassed: () => false,
    isDown: () => false,
    hasEnded: () => false,
    plannedRing: undefined,
    speaks: () => true,
    isMember: () => true,
    isCondemned: () => false,
    isLoadingLate: () => false,
    hasLeft: () => false,
    isSettled: true,
    newcomers: () => [],
    lacking: () => [],
    allSpeak: () => true,
    toPeerMono: () => 0,
  };
  const slotsShown = (map: ClusterMap): number =>
    map
      .nodes()
      .reduce((sum, { ranges }) => sum + ranges.reduce((n, [first, last]) => n + last - first + 1, 0), 0);

  test("lists every slot once, at its owner if that has a Redis port", () => {
    const map = new ClusterMap(view, { host: "h", port: 1 });
    map.setRedisServer("b" as MemberId, "h:2");
    map.setRedisServer("c" as MemberId, "h:3");

    expect(map.nodes().map(({ port }) => port)).toEqual([1, 2, 3]);
    expect(slotsShown(map)).toBe(16_384);
    for (const slot of map.ownSlots()) expect(ring.ownerOf(slot)).toBe("a");
    expect(map.ownSlots()).toHaveLength(ring.slotsOwnedBy("a" as MemberId));
  });

  test("lists a member's slots at others when it is down or has no Redis port", () => {
    const map = new ClusterMap(view, { host: "h", port: 1 });
    map.setRedisServer("b" as MemberId, "h:2");

    expect(map.nodes()).toHaveLength(2);
    expect(slotsShown(map)).toBe(16_384);
    const epoch = map.epoch;
    down.add("b");
    expect(map.nodes()).toHaveLength(1);
    expect(slotsShown(map)).toBe(16_384);
    expect(map.epoch).toBeGreaterThan(epoch);
    down.clear();
  });

  test("shows all as its own while there is no ring", () => {
    const map = new ClusterMap({ ...view, ring: undefined }, { host: "h", port: 1 });

    expect(map.nodes()).toHaveLength(1);
    expect(map.ownSlots()).toEqual([] satisfies Slot[]);
  });
});
