// A test file's folder says how it runs. test/README.md describes the folders and the three tiers:
// - `npm test`: the projects named quick-*, with the small budget of test/support/budget.ts.
// - `npm run test:long`: quick-* and long-*, without the tests tagged `soak`.
// - `npm run test:soak`: everything.
// `npm run lint` runs the project `style`.

import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from "vitest/config";
import type { ProjectConfig } from "vitest/node";
import { bundlePlugin } from "./test/support/bundle-plugin.ts";
import { programTags } from "./test/support/missing-programs.ts";

interface Kind extends ProjectConfig {
  readonly plugin?: Plugin;
}

/** Loading the sources anew takes as long as a file's tests. Only files that replace modules need that. */
const unit: Kind = { isolate: false };
const fullSize: Kind = {
  plugin: bundlePlugin({ isScaledDown: false }),
  // A simulation allocates many short-lived objects: a larger young generation saves collections.
  execArgv: ["--max-semi-space-size=64"],
  // A timeout cannot interrupt a synchronous test. It could only fail a correct one on a busy machine.
  testTimeout: 0,
  hookTimeout: 0,
};
/** Most simulations run a scaled-down build, as test/sim/scaled/constants.ts explains. */
const scaledDown: Kind = { ...fullSize, plugin: bundlePlugin({ isScaledDown: true }) };
const system: Kind = {
  ...unit,
  globalSetup: ["./test/support/ensure-built.ts", "./test/support/missing-programs.ts"],
};
const parallel: Kind = { ...system, testTimeout: 600_000 };
/** On a slow machine, two clusters under load starve each other. */
const sequential: Kind = { ...parallel, maxWorkers: 1 };

const LONGEST = ["test/sim/scenarios/seeds.long.test.ts", "test/sim/races/matrix.long.test.ts"];
const FULL_SIZE = "test/sim/full-size/**/*.test.ts";
const BOTH_SIZES = "test/sim/both-sizes/*.test.ts";
const NOT_QUICK = ["**/*.{long,mocked}.test.ts", FULL_SIZE, BOTH_SIZES];

/** The projects of one group run side by side, and the groups in ascending order. */
const GROUPS: readonly Readonly<Record<string, Kind>>[] = [
  {
    style: { ...unit, include: ["test/style/*.test.ts"] },
    "quick-unit": { ...unit, include: ["test/unit/**/*.test.ts"], exclude: NOT_QUICK },
    "quick-mocked": { include: ["test/{unit,sim}/**/*.mocked.test.ts"] },
    "quick-sim": { ...scaledDown, include: ["test/sim/**/*.test.ts"], exclude: NOT_QUICK },
  },
  { "quick-system": { ...system, include: ["test/system/quick/*.test.ts"] } },
  { "long-unit": { ...unit, include: ["test/unit/**/*.long.test.ts"] } },
  {
    // Projects start in the order of their names. A long file that starts last would leave a core idle.
    "long-sim": { ...scaledDown, maxWorkers: 2, include: LONGEST },
    "long-sim-rest": {
      ...scaledDown,
      maxWorkers: 2,
      include: ["test/sim/**/*.long.test.ts", BOTH_SIZES],
      exclude: LONGEST,
    },
    "long-sim-full-size": { ...fullSize, maxWorkers: 2, include: [FULL_SIZE] },
    "soak-sim-full-size": { ...fullSize, maxWorkers: 2, include: [BOTH_SIZES] },
  },
  { "long-parallel": { ...parallel, include: ["test/system/parallel/**/*.test.ts"] } },
  {
    "long-sequential": { ...sequential, include: ["test/system/sequential/**/*.test.ts"] },
    "long-upgrade": { ...sequential, include: ["test/system/upgrade/*.test.ts"] },
  },
  { "long-availability": { ...sequential, include: ["test/system/availability/*.test.ts"] } },
];

function projectsOf(mode: string): TestProjectInlineConfiguration[] {
  const env = { TEST_BUDGET: mode === "quick" ? "small" : "full" };
  return GROUPS.flatMap((group, groupOrder) =>
    Object.entries(group).map(([name, { plugin, ...test }]) => ({
      extends: true as const,
      plugins: [plugin],
      test: { ...test, name, env, sequence: { groupOrder } },
    })),
  );
}

export default defineConfig(({ mode }) => ({
  test: {
    // One more than CI has cores, because many tests wait for sockets and timers.
    maxWorkers: 3,
    runner: "./test/support/runner.ts",
    setupFiles: [
      "./test/support/equal-bytes.ts",
      "./test/support/invariants.ts",
      "./test/support/patience.ts",
      "./test/support/seed.ts",
    ],
    // Against tests that hang. The longest takes half a minute, and three times that on a busy machine.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    // Counts what runs in the test's own process from the sources: not child processes, nor the simulator.
    coverage: { include: ["src/**/*.ts"], reporter: ["text-summary", "html"], reportOnFailure: true },
    tags: [
      { name: "soak", description: "Too long for every commit: CI runs one share of these." },
      {
        name: "linux",
        description: "Needs Linux: /proc, /dev/full, 127.0.0.2 or namespaces.",
        skip: process.platform !== "linux",
      },
      {
        name: "posix",
        description: "Needs Linux or macOS: signals, file modes or a POSIX shell.",
        skip: process.platform === "win32",
      },
      ...programTags,
    ],
    projects: projectsOf(mode),
  },
}));
