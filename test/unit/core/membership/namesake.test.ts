import { expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { showsEnd } from "../../../../src/core/membership/namesake.ts";
import type { DiscoveryResult } from "../../../../src/core/state-machine.ts";

const NAMESAKE = { id: "n1" as MemberId, address: "twin:7400", generation: 2 };

function namesakeIs(answer: "refused" | "silent"): DiscoveryResult {
  return { at: NAMESAKE.address, met: [], isWhole: false, listed: [{ address: NAMESAKE.address, answer }] };
}

function node(id: string, clusterId = ""): DiscoveryResult {
  const address = `${id}:7400`;
  return {
    at: address,
    met: [{ id: id as MemberId, address, generation: 3, clusterId }],
    isWhole: true,
  };
}

test.each([
  [true, "the namesake's port refuses connections", 3, [namesakeIs("refused")]],
  [false, "all are silent", 3, [namesakeIs("silent")]],
  [false, "all are silent, and the ring is unknown", 0, [namesakeIs("silent")]],
  [true, "two of three have no cluster", 3, [namesakeIs("silent"), node("n2"), node("n3")]],
  [true, "one of two has no cluster", 2, [namesakeIs("silent"), node("n2")]],
  [false, "one of three has no cluster", 3, [node("n2"), node("n3", "cluster")]],
  [false, "one of three answers at two addresses", 3, [node("n2"), node("n2")]],
])("showsEnd returns %s if %s", (expected, _, ringSize, sights) => {
  expect(showsEnd(sights, NAMESAKE, ringSize)).toBe(expected);
});
