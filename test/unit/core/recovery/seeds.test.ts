import { expect, test } from "vitest";
import { hasSeedMajority } from "../../../../src/core/lifecycle/founding-rules.ts";
import { SeedAnswers } from "../../../../src/core/recovery/seed-answers.ts";
import { SeedListing } from "../../../../src/core/recovery/seed-listing.ts";
import type { DiscoveryResult, ListedAddress } from "../../../../src/core/state-machine.ts";

type Answers = Record<string, ListedAddress["answer"]>;

function seed(at: string, answers: Answers | undefined): DiscoveryResult {
  const listed = answers && Object.entries(answers).map(([address, answer]) => ({ address, answer }));
  return { at, met: [], isWhole: false, listed };
}

test.each<[boolean, string, Answers]>([
  [true, "two of three machines answer", { "a:1": "node", "b:1": "node", "c:1": "silent" }],
  [false, "one of two machines answers", { "a:1": "node", "b:1": "silent" }],
  [false, "a firewall may be refusing", { "a:1": "node", "b:1": "refused", "c:1": "refused" }],
  [false, "one machine has most nodes", { "a:1": "node", "a:2": "node", "b:1": "silent" }],
  [true, "most ports of the only machine answer", { "a:1": "node", "a:2": "node", "a:3": "refused" }],
])("hasSeedMajority is %s for a fixed list when %s", (expected, _, answers) => {
  expect(hasSeedMajority(Object.entries(answers).map(([at, answer]) => seed(at, { [at]: answer })))).toBe(
    expected,
  );
});

test("hasSeedMajority is true when a name lists one node and a pod without one", () => {
  expect(hasSeedMajority([seed("cache:1", { "a:1": "node", "b:1": "refused" })])).toBe(true);
});

test.each<[boolean, string, string, Answers | undefined]>([
  [true, "was removed from the name", "b:1", { "a:1": "node", "c:1": "refused" }],
  [true, "ran on another port of a removed machine", "b:2", { "a:1": "node" }],
  [false, "was never listed", "z:1", { "a:1": "node" }],
  [false, "is still listed", "b:1", { "a:1": "node", "b:1": "refused" }],
  [false, "may have handed over to a silent address", "b:1", { "a:1": "node", "c:1": "silent" }],
  [false, "is absent together with the survivor", "b:1", { "c:1": "node" }],
  [false, "cannot be looked up", "b:1", undefined],
])("it is %s that SeedListing.unlisted names a member that %s", (expected, _, address, answers) => {
  const listing = new SeedListing();
  listing.looked([seed("cache:1", { "a:1": "node", "b:1": "node" })]);

  const rounds = [1, 2, 3].map(() => {
    listing.looked([seed("cache:1", answers)]);
    return listing.unlisted({ survivors: ["a:1"], missing: [address] }).includes(address);
  });

  expect(rounds).toEqual([false, false, expected]);
});

test.each([
  ["bcd", "a deploy replaces an address", "abc abcd bcd"],
  ["ab", "an instance restarts again and again", "abc ab abc ab abc ab"],
  ["abc", "an address is reused", "abc abd abc"],
  ["abc", "the answers are samples", "a b c a b"],
  ["ab", "the answers are samples of one of two", "a b a b"],
  ["abcde", "the answers are samples of three", "abc ade bcd abc"],
  ["ade", "one of two DNS caches is outdated", "abc a abc ad abc ade cba eda abc ade"],
  ["ab", "samples have long lacked an address", `c${" a b".repeat(16)}`],
])("SeedAnswers.add returns %s when %s", (expected, _, history) => {
  const answers = new SeedAnswers();

  const results = history.split(" ").map((answer) => answers.add([...answer]));

  expect([...results.at(-1)!.addresses].sort().join("")).toBe(expected);
});
