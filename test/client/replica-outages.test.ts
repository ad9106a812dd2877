import { expect, test } from "vitest";
import { ReplicaOutages } from "../../src/client/load/replica-outages.ts";

/** Keys with the same first letter have the same replicas. Those of "a" are suspected. */
function suspected() {
  const clock = { nowMs: 0, fire: (): void => {} };
  const probes: ((isInVain: boolean) => void)[] = [];
  const outages = new ReplicaOutages({
    nowMs: () => clock.nowMs,
    after(_ms, run) {
      clock.fire = run;
      return () => {};
    },
    replicasOf: (key) => key[0]!,
    probe: () => new Promise((resolve) => probes.push(resolve)),
  });
  return { outages, probes, clock, ended: outages.suspect("a1") };
}

test("ReplicaOutages.check reports no outage when the first probe is answered at once", async () => {
  const { outages, probes } = suspected();
  const checked = outages.check("a2");

  probes[0]!(false);

  expect(await checked).toBe(false);
});

test("ReplicaOutages.check reports an outage of only those replicas until a probe is answered", async () => {
  const { outages, probes, clock, ended } = suspected();

  clock.fire();
  probes[0]!(true);
  await outages.suspect("a3");

  expect([await outages.check("a2"), outages.check("b"), probes.length]).toEqual([true, undefined, 2]);
  probes[1]!(false);
  await ended;
  expect(outages.check("a2")).toBeUndefined();
});

test("ReplicaOutages stops probing when no call has asked for ten seconds", async () => {
  const { outages, probes, clock, ended } = suspected();

  clock.nowMs = 10_000;
  probes[0]!(true);
  await ended;

  expect([outages.check("a1"), probes.length]).toEqual([undefined, 1]);
});
