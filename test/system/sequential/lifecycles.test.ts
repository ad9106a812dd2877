// Deploys, scaling and crashes of an application with embedded nodes. These tests assert only what holds at
// any speed. `npm run chaos -- --only lifecycles` also checks times and failed calls, with default timeouts.

import { describe, expect, test } from "vitest";
import { LIFECYCLES } from "../../../cluster/lifecycles/lifecycles.ts";
import { safetyViolations } from "../../../cluster/scenarios.ts";

type Name = keyof typeof LIFECYCLES;

const SHORT: readonly Name[] = ["scale-down", "2-of-3"];
const overrides = { stopTimeout: "100s", readyTimeout: "100s" };

// Only Linux has the addresses 127.0.0.x without configuration.
describe.skipIf(process.platform !== "linux")("An application with embedded nodes", () => {
  const names = Object.keys(LIFECYCLES) as Name[];
  const keepsSafetyGoals = async (name: Name): Promise<void> => {
    expect(safetyViolations(await LIFECYCLES[name]({ overrides }))).toEqual([]);
  };

  // These tests run concurrently, because they mostly wait for timers.
  test.concurrent.for(SHORT)("keeps the safety goals of %s", keepsSafetyGoals);

  test.for(names.filter((name) => !SHORT.includes(name)))(
    "keeps the safety goals of %s",
    { tags: ["soak"] },
    keepsSafetyGoals,
  );
});
