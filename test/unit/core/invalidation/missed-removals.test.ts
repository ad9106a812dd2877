import { beforeAll, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";
import { entry, version } from "../fixture.ts";
import { MiniCluster } from "../mini-cluster.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function keyWhere(cluster: MiniCluster, holds: (replicas: readonly string[]) => boolean): string {
  const { ring } = cluster.nodes.get("n1")!.core.view;
  const keys = Array.from({ length: 200 }, (_, index) => `row:${index}`);
  return keys.find((key) => holds(ring!.preferenceList(slotOfKey(key))))!;
}

/** Sends the first step of an invalidation to n1, which has a quorum for one stored key but not for all. */
function invalidateWithout(lose: (cluster: MiniCluster, id: string) => void) {
  const cluster = MiniCluster.settled(hashes, ["n1", "n2", "n3", "n4", "n5"]);
  const key = keyWhere(cluster, (replicas) => !replicas.includes("n5"));
  cluster.answer(cluster.set("n1", key, "old"));
  for (const id of ["n4", "n5"]) lose(cluster, id);
  const id = cluster.request("n1", {
    kind: "invalidateUpTo",
    tags: [],
    prefixes: ["row:"],
    version: 0,
    notAfter: 0,
  });
  return { reply: cluster.answer(id, 500), value: cluster.get("n1", key) };
}

test("an invalidation removes the keys with a quorum, and fails for good with ERR_NO_QUORUM, when two of five nodes are down", () => {
  const { reply, value } = invalidateWithout((cluster, id) => {
    cluster.kill(id);
    cluster.input("n1", { kind: "refused", member: id as MemberId });
  });

  expect(reply).toMatchObject({ code: "ERR_NO_QUORUM", applied: "maybe", elsewhere: false });
  expect(value).toBeUndefined();
});

test("an invalidation leaves the choice of a version to its retry when only the coordinator has lost two of five nodes", {
  skip: IS_QUICK_TIER,
}, () => {
  const { reply, value } = invalidateWithout((cluster, id) =>
    cluster.input("n1", { kind: "link", member: id as MemberId, path: "peer", isUp: false }),
  );

  expect(reply).toMatchObject({ code: "ERR_NO_QUORUM", elsewhere: true });
  expect(value).toBe("old");
});

test.each([
  { third: "never held it either", isThirdUp: true },
  { third: "is down", isThirdUp: false },
])(
  "get misses a value whose rule was retired before its replica saw it, when the third $third",
  { skip: IS_QUICK_TIER },
  ({ isThirdUp }) => {
    const cluster = MiniCluster.settled(hashes, ["n1", "n2", "n3"]);
    const key = keyWhere(cluster, ([first]) => first === "n1");
    cluster.nodes.get("n1")!.store.merge(slotOfKey(key), entry({ key }), cluster.now.wallMs);
    const retired = { tags: [], prefixes: [], taggedVersion: 0, retiredVersion: version(1) };
    for (const id of ["n2", "n3"]) cluster.nodes.get(id)!.store.invalidate(retired);
    if (!isThirdUp) cluster.kill("n3");

    cluster.input("n2", { kind: "link", member: "n1" as MemberId, path: "peer", isUp: true });
    cluster.run(3_000);

    expect(cluster.get("n1", key)).toBeUndefined();
  },
);

test("an invalidation reaches a new first replica when its coordinator still has the old ring", {
  skip: IS_QUICK_TIER,
}, () => {
  const cluster = MiniCluster.settled(hashes, ["n1", "n2", "n3", "n4"]);
  const [late, newcomer] = [cluster.nodes.get("n4")!.core, cluster.start("n5")];
  while (late.view.plannedRing === undefined) cluster.run(1);
  const { plannedRing } = late.view;
  const key = Array.from({ length: 200 }, (_, index) => `row:${index}`).find((each) => {
    const [first, ...others] = plannedRing.preferenceList(slotOfKey(each));
    return first === "n5" && !others.includes("n4" as MemberId);
  })!;
  const gossip = ["gossip", "sync", "probe", "ack", "probeRequest"];
  cluster.isLost = (_from, to, kind) =>
    to === "n4" && gossip.includes(kind) && cluster.nodes.get("n1")!.core.view.ring?.id === plannedRing.id;
  for (const id of ["n1", "n2", "n3", "n5"])
    cluster.nodes.get(id)!.store.merge(slotOfKey(key), entry({ key }), cluster.now.wallMs);
  cluster.runUntil(() => newcomer.view.ring?.id === plannedRing.id);
  cluster.run(300);
  expect(late.view.ring?.id).not.toBe(plannedRing.id);

  cluster.answer(cluster.request("n4", { kind: "invalidateAll", tags: [], prefixes: ["row:"], notAfter: 0 }));

  expect(cluster.nodes.get("n5")!.store.peek(slotOfKey(key), key)?.value).toBeUndefined();
});
