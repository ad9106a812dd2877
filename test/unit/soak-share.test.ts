import { expect, type RunnerTestSuite, test } from "vitest";
import { skipOtherShares } from "../support/soak-share.ts";

const NAMES = Array.from({ length: 60 }, (_, index) => `test ${index}`);
const SHARES = ["1/3", "2/3", "3/3"];

function namesRunIn(share: string, tags: { file?: string[]; tests?: string[] }): string[] {
  const task = { mode: "run", file: {} };
  const tasks = NAMES.map((fullName) => ({ ...task, type: "test", fullName, tags: tags.tests }));
  const file = { ...task, type: "suite", fullName: "a.test.ts", tags: tags.file, tasks };
  skipOtherShares(file as unknown as RunnerTestSuite, share);
  return tasks.filter(({ mode }) => mode === "run" && file.mode === "run").map(({ fullName }) => fullName);
}

test("skipOtherShares leaves each soak test to exactly one share", () => {
  const shares = SHARES.map((share) => namesRunIn(share, { tests: ["soak"] }));

  expect(shares.flat().sort()).toEqual([...NAMES].sort());
  for (const names of shares) expect(names.length).toBeGreaterThan(10);
});

test("skipOtherShares keeps a file together that is tagged as a whole", () => {
  const counts = SHARES.map((share) => namesRunIn(share, { file: ["soak"], tests: ["soak"] }).length);

  expect(counts.sort()).toEqual([0, 0, NAMES.length]);
});

test("skipOtherShares skips no test without the tag", () => {
  for (const share of SHARES) expect(namesRunIn(share, {})).toEqual(NAMES);
});

test.each(["0/3", "4/3", "3", "a/b"])("skipOtherShares refuses the share %s", (share) => {
  expect(() => namesRunIn(share, { tests: ["soak"] })).toThrow("SOAK_SHARE must be like 3/16");
});
