// The test suite has three tiers, which test/README.md describes:
// - `npm test`: the projects without a prefix.
// - `npm run test:long`: the projects named long-*, without the tests tagged `soak`.
// - `npm run test:soak`: the projects named long-* and soak-*, with those tests.
// test/support/tiers.ts says which files belong to a project, and this file says how they run.

import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from "vitest/config";
import type { ProjectConfig } from "vitest/node";
import { bundlePlugin } from "./test/support/bundle-plugin.ts";
import { programTags } from "./test/support/missing-programs.ts";
import { filesByProject } from "./test/support/tiers.ts";

const files = filesByProject();

/** Simulations run a scaled-down build, as test/sim/scaled/constants.ts explains. */
const scaledDown = bundlePlugin({ isScaledDown: true });
const fullSize = bundlePlugin({ isScaledDown: false });

/** For test/support/budget.ts. */
const smallBudget: ProjectConfig = { env: { TEST_BUDGET: "small" } };
/** Loading the sources anew takes as long as a file's tests. Only files that replace modules need that. */
const sharedModules: ProjectConfig = { isolate: false };
const simulation: ProjectConfig = {
  // A simulation allocates many short-lived objects: a larger young generation saves collections.
  execArgv: ["--max-semi-space-size=64"],
  // A timeout cannot interrupt a synchronous test. It could only fail a correct one on a busy machine.
  testTimeout: 0,
};
const longSimulation: ProjectConfig = { ...simulation, maxWorkers: 2 };
const processes: ProjectConfig = {
  globalSetup: ["./test/support/ensure-built.ts", "./test/support/missing-programs.ts"],
};
const longProcesses: ProjectConfig = { ...processes, testTimeout: 600_000 };
/** On a slow machine, two clusters under load starve each other. */
const oneAtATime: ProjectConfig = { ...longProcesses, maxWorkers: 1 };

/** The projects of one group run side by side, and the groups in ascending order. */
function project(
  groupOrder: number,
  name: string,
  test: ProjectConfig,
  plugin?: Plugin,
): TestProjectInlineConfiguration {
  const include = files.get(name) ?? [];
  return { extends: true, plugins: [plugin], test: { ...test, name, include, sequence: { groupOrder } } };
}

export default defineConfig({
  test: {
    // One more than CI has cores, because many tests wait for sockets and timers.
    maxWorkers: 3,
    setupFiles: ["./test/support/equal-bytes.ts", "./test/support/patience.ts", "./test/support/seed.ts"],
    // Against tests that hang. The longest takes half a minute, and three times that on a busy machine.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    // Counts what runs in the test's own process from the sources: not child processes, nor the simulator.
    coverage: { include: ["src/**/*.ts"], reporter: ["text-summary", "html"], reportOnFailure: true },
    tags: [
      { name: "soak", description: "Too long for CI: only `npm run test:soak` runs it." },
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
    projects: [
      project(0, "unit", { ...sharedModules, ...smallBudget }),
      project(0, "unit-alone", {}),
      project(0, "simulated", { ...simulation, ...smallBudget }, scaledDown),
      project(1, "processes", processes),
      project(2, "long-unit", sharedModules),
      project(3, "long-simulated", longSimulation, scaledDown),
      project(3, "long-core", longSimulation, fullSize),
      project(3, "soak-core", longSimulation, fullSize),
      project(4, "long-integration", longProcesses),
      project(5, "long-processes", oneAtATime),
      project(5, "long-upgrade", oneAtATime),
      project(6, "long-availability", oneAtATime),
    ],
  },
});
