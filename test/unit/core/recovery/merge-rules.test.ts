import fc from "fast-check";
import { expect, test } from "vitest";
import { canMerge, mustYield } from "../../../../src/core/recovery/merge-rules.ts";
import type { ClusterStanding } from "../../../../src/core/state-machine.ts";

const [ONE, OTHER] = ["aaaaaaaa11111111", "bbbbbbbb22222222"];
const cluster = (clusterId: string, standing: Partial<ClusterStanding>) => ({
  clusterId,
  standing: { ageMs: 60_000, service: "serving", isUnused: false, ...standing } as const,
});

test.each<[string, Partial<ClusterStanding>, Partial<ClusterStanding>]>([
  ["younger", { ageMs: 8_000 }, {}],
  ["older but out of service", { service: "out" }, { ageMs: 0 }],
  ["older but unused", { isUnused: true }, { ageMs: 0 }],
  ["unused, and the other is out of service", { isUnused: true }, { service: "out" }],
  ["older, and both are out of service", { service: "out" }, { service: "out", ageMs: 0 }],
])("mustYield is true only for the cluster that is %s", (_, losing, winning) => {
  const [loser, winner] = [cluster(ONE, losing), cluster(OTHER, winning)];

  expect([mustYield(loser, winner), mustYield(winner, loser)]).toEqual([true, false]);
});

test("mustYield is false for an older cluster whose node has only stalled", () => {
  expect(mustYield(cluster(ONE, { service: "unsure" }), cluster(OTHER, { ageMs: 0 }))).toBe(false);
});

test("mustYield is never true for both of two serving clusters, however late the handshake arrives", () => {
  const ms = fc.nat(4_000);
  const property = fc.property(ms, ms, ms, (oneMs, otherMs, delayMs) => {
    const doesOneYield = mustYield(
      cluster(ONE, { ageMs: oneMs + delayMs }),
      cluster(OTHER, { ageMs: otherMs }),
    );
    const doesOtherYield = mustYield(
      cluster(OTHER, { ageMs: otherMs + delayMs }),
      cluster(ONE, { ageMs: oneMs }),
    );
    return delayMs === 0 ? doesOneYield !== doesOtherYield : !(doesOneYield && doesOtherYield);
  });

  fc.assert(property, { seed: 1, numRuns: 2_000 });
});

test("canMerge is true for unrelated clusters only if both state their standing", () => {
  expect(canMerge(cluster(ONE, {}), cluster(OTHER, {}))).toBe(true);
  expect(canMerge(cluster(ONE, {}), { clusterId: OTHER })).toBe(false);
});
