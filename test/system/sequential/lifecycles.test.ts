// Deploys, scaling and crashes of an application with embedded nodes. These tests assert only what holds at
// any speed. `npm run chaos -- --only lifecycles` also checks times and failed calls, with default timeouts.
// @module-tag soak

import { describe, expect, test } from "vitest";
import { LIFECYCLES } from "../../../cluster/lifecycles/lifecycles.ts";
import { safetyViolations } from "../../../cluster/scenarios.ts";

type Name = keyof typeof LIFECYCLES;

const overrides = { stopTimeout: "100s", readyTimeout: "100s" };

// Only Linux has the addresses 127.0.0.x without configuration.
describe.skipIf(process.platform !== "linux")("An application with embedded nodes", () => {
  test.for(Object.keys(LIFECYCLES) as Name[])("keeps the safety goals of %s", async (name) => {
    expect(safetyViolations(await LIFECYCLES[name]({ overrides }))).toEqual([]);
  });
});
