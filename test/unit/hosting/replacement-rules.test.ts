// Tests which configuration a host's node should have.

import { expect, test } from "vitest";
import { configurationOf } from "../../../src/hosting/channel/configuration.ts";
import { chooseTarget } from "../../../src/hosting/machine/replacement-rules.ts";

const running = configurationOf({ memory: "1gb" });
const CONFIGURATIONS = {
  same: configurationOf({ memory: "1gb", data: undefined, readyTimeout: 5 }),
  changed: configurationOf({ memory: "2gb" }),
  newer: { ...running, version: "next" },
  script: configurationOf({}),
  data: configurationOf({ memory: "1gb", data: "a" }),
  otherData: configurationOf({ memory: "1gb", data: "b", read: "quorum" }),
  redis: configurationOf({ memory: "1gb", redis: "6379" }),
  both: configurationOf({ memory: "1gb", data: "a", redis: "6379" }),
};

test.each([
  [["changed", "newer", "same"], "same"],
  [["changed"], "changed"],
  [["script", "newer", "changed"], "newer"],
  [["script"], "script"],
  [["same", "data"], "data"],
  [["same", "otherData"], "otherData"],
  [["redis", "same", "data"], "both"],
] as const)("chooseTarget among %j chooses %s", (names, chosen) => {
  const users = names.map((name, id) => ({ id, configuration: CONFIGURATIONS[name] }));

  expect(chooseTarget(running, users).configuration).toEqual(CONFIGURATIONS[chosen]);
});

test("chooseTarget comes to rest for any set of users, in whichever order they attach again", () => {
  const all = Object.values(CONFIGURATIONS).map((configuration, id) => ({ id, configuration }));
  for (let set = 1; set < 2 ** all.length; set++) {
    const users = all.filter(({ id }) => set & (1 << id));
    const history = [running];

    for (let count = 0; count < 4; count++)
      history.push(chooseTarget(history[count]!, users.reverse()).configuration);

    expect(history[4]).toEqual(history[3]);
  }
});
