// How the faults of a test cluster combine, and which arguments they take.

import { expect, test } from "vitest";
import { checkedGroups, checkedIsolation } from "../../../src/testing/arguments.ts";
import { CLIENT, NetworkFaults } from "../../../src/testing/network-faults.ts";

const NAMES = ["a", "b", "c"];

/** Lists the pairs of nodes that are cut. A single letter is a node that clients cannot reach. */
function cuts(faults: NetworkFaults, names = NAMES): string[] {
  return [CLIENT, ...names].flatMap((first) =>
    names.filter((second) => first < second && faults.isCut([first, second])).map((second) => first + second),
  );
}

test.each([
  [["clients"], ["a"]],
  [["nodes"], ["ab", "ac"]],
  [
    ["nodes", "clients"],
    ["a", "ab", "ac"],
  ],
  [[undefined], ["a", "ab", "ac"]],
] as const)("isolate from %j cuts %j", (sides, expected) => {
  const faults = new NetworkFaults();

  for (const from of sides) faults.isolate("a", from);

  expect(cuts(faults)).toEqual(expected);
});

test("partition replaces the earlier one, keeps isolations, and leaves a node in no group connected", () => {
  const faults = new NetworkFaults();
  faults.isolate("c", "clients");
  faults.partition([["a"], ["b"], ["c"]], NAMES);
  expect(cuts(faults)).toEqual(["c", "ab", "ac", "bc"]);

  faults.partition([["a"], ["b"]], NAMES);

  expect(cuts(faults)).toEqual(["c", "ab"]);
});

test("partition puts a later node into the largest group, even under a removed node's name", () => {
  const faults = new NetworkFaults();

  faults.partition([["a"], ["b", "c"]], NAMES);

  expect(cuts(faults, [...NAMES, "d"])).toEqual(["ab", "ac", "ad"]);
  expect(NAMES.filter((name) => faults.isCutOff(name))).toEqual(["a"]);
  faults.forget("a");
  expect(cuts(faults)).toEqual([]);
});

test.each(["[]", '[["a"]]', '["a", "b"]', '[["a"], []]', '[[["a"], ["b"]]]', '[["a"], [2]]'])(
  "partition rejects the arguments %s with an example",
  (text) => expect(() => checkedGroups(JSON.parse(text))).toThrow('as in partition(["node-1"], '),
);

test("partition rejects a node in two groups by its name", () => {
  expect(() => checkedGroups([["a", "b"], ["b"]])).toThrow("must name b only once");
});

test.each(["clients", null, { from: "client" }, { form: "nodes" }])(
  "isolate rejects the options %j",
  (options) => {
    expect(() => checkedIsolation(options)).toThrow('must be { from: "clients" } or { from: "nodes" }');
  },
);

test("hold cuts all of a node's connections until release, whatever heal and isolate do", () => {
  const faults = new NetworkFaults();

  faults.hold("a");
  faults.heal();
  expect(cuts(faults)).toEqual(["a", "ab", "ac"]);

  faults.isolate("a", "clients");
  faults.release("a");
  expect(cuts(faults)).toEqual(["a"]);
});
