// @module-tag soak

import { test } from "vitest";
import { expectAtomicConditions, expectAtomicIncrements } from "../../support/atomic-updates.ts";

/** Each round makes 610 calls, so a test makes 15,250. */
const ROUNDS = 25;

test("no increment is lost, and no number told twice, while one client goes around a node", async () => {
  await expectAtomicIncrements(ROUNDS);
}, 600_000);

test("no set with a condition on the version undoes another, while one client goes around a node", async () => {
  await expectAtomicConditions(ROUNDS);
}, 600_000);
