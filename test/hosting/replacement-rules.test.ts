// Tests when a host gives way to one with another configuration.

import { expect, test } from "vitest";
import { chooseReplacement, configurationOf } from "../../src/hosting/host/replacement-rules.ts";

const running = configurationOf({ memory: "1gb" });
const CONFIGURATIONS = {
  same: configurationOf({ memory: "1gb", data: undefined, readyTimeout: 5 }),
  changed: configurationOf({ memory: "2gb" }),
  newer: { ...running, version: "next" },
  script: configurationOf({}),
};

test.each([
  [[], undefined, undefined],
  [["changed", "newer", "same"], undefined, undefined],
  [["changed"], "changed", 2_000],
  [["script", "newer", "changed"], "newer", 2_000],
  [["script"], "script", 10_000],
] as const)("chooseReplacement among %j chooses %s after %s ms", (names, chosen, afterMs) => {
  const users = names.map((name) => ({ name, configuration: CONFIGURATIONS[name], isGreeted: true }));

  const choice = chooseReplacement(running, users);

  expect([choice?.user.name, choice?.afterMs]).toEqual([chosen, afterMs]);
});

test("chooseReplacement does not wait when no process uses the node yet", () => {
  expect(
    chooseReplacement(running, [{ configuration: CONFIGURATIONS.newer, isGreeted: false }])?.afterMs,
  ).toBe(0);
});
