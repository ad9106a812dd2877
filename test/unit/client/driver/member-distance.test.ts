import { expect, test } from "vitest";
import { distancesFrom } from "../../../../src/client/driver/member-distance.ts";

test("a node in this process is nearest, then those on this machine, then those in this zone", () => {
  const distanceOf = distancesFrom({ zone: "a", nodeAddress: "10.0.0.1:7400" }, () => ["web-1", "10.0.0.1"]);
  const members = [
    ["10.0.0.1:7400", "a"],
    ["10.0.0.1:7401", "a"],
    ["web-1:7402", ""],
    ["[::1]:7403", "b"],
    ["10.0.0.2:7400", "a"],
    ["10.0.0.3:7400", "b"],
  ];

  expect(members.map(([address, zone]) => distanceOf({ address, zone } as never))).toEqual([
    0, 1, 1, 1, 2, 3,
  ]);
});

test("nodes without a zone are not near a client without one", () => {
  const distanceOf = distancesFrom({ zone: "", nodeAddress: "" }, () => []);

  expect(distanceOf({ address: "10.0.0.2:7400", zone: "" } as never)).toBe(3);
});
