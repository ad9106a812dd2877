import { beforeAll, expect, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { runCrowd } from "./crowd.ts";
import { Explorer } from "./explorer.ts";
import { type CallClass, classesOf, drawMatrix, drawTriples, MODES } from "./matrix.ts";
import type { Race } from "./race.ts";

const hashes = await loadHashes();
const explorer = new Explorer({ hashes, codecEvery: 64 });
let classes: readonly CallClass[];

beforeAll(async () => {
  classes = await classesOf(explorer);
});

async function faultsOf(races: readonly Race[], runsMax: number): Promise<string> {
  const faults: string[] = [];
  for (const race of races) {
    const fault = await explorer.explore(race, runsMax);
    if (fault !== undefined && faults.push(await explorer.describe(fault)) === 3) break;
  }
  expect(races.length).toBeGreaterThan(10);
  return faults.join("\n\n");
}

// Each pair races in the default mode, and in one of the others.
test.each(MODES)("Two calls fit a serial order with write $write and $replicas replicas", async (mode) => {
  const others = MODES.filter(({ write, replicas }) => write !== "quorum" || replicas !== 3);
  const isDue = (_: Race, index: number) => !others.includes(mode) || others[index % others.length] === mode;

  expect(await faultsOf(drawMatrix(classes, { seed: 1, modes: [mode] }).filter(isDue), 12)).toBe("");
});

test("Two calls fit a serial order in every mode", { tags: "soak" }, async () => {
  expect(await faultsOf(drawMatrix(classes, { seed: 2 }), 40)).toBe("");
});

test("Two calls fit a serial order or a listed exception in a crash or ring change", {
  tags: "soak",
}, async () => {
  expect(await faultsOf(drawMatrix(classes, { seed: 3, hasEvents: true }), 1)).toBe("");
});

const triplesOf = (seeds: number, from: number, options: { count: number; hasEvents?: boolean }) =>
  Array.from({ length: seeds }, (_, index) =>
    drawTriples(classes, { ...options, seed: from + index }),
  ).flat();

test("Three calls fit a serial order with equal, skewed and wrong clocks", async () => {
  expect(await faultsOf(triplesOf(30, 1, { count: 12 }), 20)).toBe("");
});

test("Three calls fit a serial order or a listed exception in a crash or ring change", {
  tags: "soak",
}, async () => {
  expect(await faultsOf(triplesOf(100, 100, { count: 8, hasEvents: true }), 2)).toBe("");
});

test.each([1, 2, 3, 6])(
  "Counters and transfers at the Redis port stay exact through ring changes, seed %i",
  (seed) => expect(runCrowd(seed, { hashes, codecEvery: 64 })).resolves.toBeUndefined(),
);
