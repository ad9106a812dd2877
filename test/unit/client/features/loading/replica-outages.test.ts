import { expect, test, vi } from "vitest";
import { connect } from "../../../../../src/client/connect.ts";
import { ReplicaOutages } from "../../../../../src/client/features/loading/replica-outages.ts";
import { FakeCluster } from "../../fake-node.ts";

/** Keys with the same first letter have the same replicas. Those of "a" are suspected. */
function suspected({ areMissing = false } = {}) {
  const clock = { nowMs: 0 };
  const probes: { key: string; resolve: (isInVain: boolean) => void }[] = [];
  const outages = new ReplicaOutages({
    nowMs: () => clock.nowMs,
    replicasOf: (key) => key[0]!,
    areReplicasMissing: () => areMissing,
    probe: (key) => new Promise((resolve) => probes.push({ key, resolve })),
  });
  void outages.suspect("a1");
  const endProbe = async (isInVain: boolean): Promise<void> => probes.at(-1)!.resolve(isInVain);
  return { outages, probes, clock, endProbe };
}

test.each([false, true])(
  "ReplicaOutages.isDown returns %s during the first probe when that is whether replicas are missing",
  (areMissing) => {
    expect(suspected({ areMissing }).outages.isDown("a2")).toBe(areMissing);
  },
);

test("ReplicaOutages.isDown reports only those replicas, from a failed probe until an answered one", async () => {
  const { outages, probes, endProbe } = suspected();

  await endProbe(true);
  await outages.suspect("a3");

  expect([outages.isDown("a2"), outages.isDown("b"), probes.length]).toEqual([true, false, 2]);
  await endProbe(false);
  expect(outages.isDown("a2")).toBe(false);
});

test("ReplicaOutages.isDown returns false after a failed probe when another read was answered meanwhile", async () => {
  const { outages, probes, endProbe } = suspected();

  outages.answered("a2");
  await endProbe(true);

  expect([outages.isDown("a2"), probes.length]).toEqual([false, 1]);
});

test("ReplicaOutages probes the key that was asked for last, so that one stuck key prolongs no outage", async () => {
  const { outages, probes, endProbe } = suspected();

  outages.isDown("a2");
  await endProbe(true);

  expect(probes.map(({ key }) => key)).toEqual(["a1", "a2"]);
});

test("ReplicaOutages stops probing when no call has asked for ten seconds", async () => {
  const { outages, probes, clock, endProbe } = suspected();

  clock.nowMs = 10_000;
  await endProbe(true);

  expect([outages.isDown("a1"), probes.length]).toEqual([false, 1]);
});

test("getOrSet returns cached values while the probe of a key that timed out is unanswered", async () => {
  await using cluster = await FakeCluster.start({ nodes: 1 });
  await using cache = await connect(cluster.url, { read: "quorum", timeout: 20_000, connectTimeout: 20_000 });
  await cache.set("other", "cached");
  cluster.nodes[0]!.answer = (request) => ("key" in request && request.key === "stuck" ? undefined : "usual");
  const load = vi.fn(() => "loaded");

  expect(await cache.getOrSet("stuck", load, { timeout: 50 })).toBe("loaded");

  expect(await cache.getOrSet("other", load)).toBe("cached");
});
