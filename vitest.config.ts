// The test suite has three tiers, which test/README.md describes:
// - `npm test`: all files but *.long.test.ts.
// - `npm run test:long`: the projects named long-*, without the tests tagged `soak`. CI runs these too.
// - `npm run test:soak`: the projects named long-* and soak-*, with those tests.
// `npm run test:availability` uses the default timeout, so nothing may run beside it.

import { readdirSync, readFileSync } from "node:fs";
import { defineConfig } from "vitest/config";
import { bundlePlugin } from "./test/support/bundle-plugin.ts";
import { programTags } from "./test/support/missing-programs.ts";

const long = ["test/**/*.long.test.ts"];
const availability = [
  "test/integration/{availability,manual}.long.test.ts",
  "test/examples/resilience.long.test.ts",
];

// Whole clusters in one process, on virtual time. They run a scaled-down build, as
// test/sim/scaled/constants.ts explains. Those of the core run with the real constants as well, in the soak
// tier.
const clustersOfCores = ["test/core/{node-core,node/faulty-peer-quarantine}.test.ts"];
const simulated = ["test/sim/**/*.test.ts", ...clustersOfCores];
/** One seed of most scenarios takes over a minute. */
const longSimulated = ["test/sim/**/*.long.test.ts", "test/sim/scenarios.test.ts"];
/** A simulation allocates many short-lived objects: a larger young generation saves collections. */
const execArgv = ["--max-semi-space-size=64"];
/** A timeout cannot interrupt a synchronous test. It could only fail a correct one on a busy machine. */
const NO_TIMEOUT = 0;

// Tests of real processes share the machine with the processes they start: they run after all others.
const realProcesses = [
  "test/integration/**/*.test.ts",
  "test/package/*.test.ts",
  "test/cli/{commands,node,usage}.test.ts",
];
/** Builds the command that they start. */
const globalSetup = "./test/support/ensure-built.ts";

// Loading the sources anew takes as long as the tests of a file: they share what is loaded, but for files
// that replace modules.
const replacing = testFilesIn("test").filter((path) =>
  /\bvi\.(?:mock|resetModules)\(/.test(readFileSync(path, "utf8")),
);

/** Leaves out test/adapters, which has its own configuration and hundreds of installed packages. */
function testFilesIn(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return path === "test/adapters" ? [] : testFilesIn(path);
    return path.endsWith(".test.ts") ? [path] : [];
  });
}

export default defineConfig({
  test: {
    // One more than CI has cores, because many tests wait for sockets and timers.
    maxWorkers: 3,
    setupFiles: ["./test/support/patience.ts", "./test/support/seed.ts"],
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
      {
        extends: true,
        test: {
          name: "unit",
          include: ["test/**/*.test.ts"],
          exclude: ["test/adapters/**", ...long, ...realProcesses, ...simulated, ...replacing],
          isolate: false,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: "unit-alone",
          include: replacing,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        plugins: [bundlePlugin({ isScaledDown: true })],
        test: {
          name: "simulated",
          include: simulated,
          exclude: longSimulated,
          execArgv,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: "processes",
          globalSetup: [globalSetup, "./test/support/missing-programs.ts"],
          include: realProcesses,
          exclude: long,
          sequence: { groupOrder: 1 },
        },
      },
      {
        extends: true,
        plugins: [bundlePlugin({ isScaledDown: true })],
        test: {
          name: "long-simulated",
          include: longSimulated,
          execArgv,
          testTimeout: NO_TIMEOUT,
          maxWorkers: 2,
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        plugins: [bundlePlugin({ isScaledDown: false })],
        test: {
          name: "long-core",
          include: ["test/core/**/*.long.test.ts"],
          execArgv,
          testTimeout: NO_TIMEOUT,
          maxWorkers: 2,
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        plugins: [bundlePlugin({ isScaledDown: false })],
        test: {
          name: "soak-core",
          include: clustersOfCores,
          execArgv,
          testTimeout: NO_TIMEOUT,
          maxWorkers: 2,
          sequence: { groupOrder: 2 },
        },
      },
      {
        // Each loads a whole cluster: one file at a time.
        extends: true,
        test: {
          name: "long-processes",
          globalSetup,
          include: long,
          exclude: ["test/adapters/**", "test/{core,sim,upgrade}/**", ...availability],
          testTimeout: 600_000,
          maxWorkers: 1,
          sequence: { groupOrder: 3 },
        },
      },
      {
        extends: true,
        test: {
          name: "long-upgrade",
          globalSetup,
          include: ["test/upgrade/*.long.test.ts"],
          testTimeout: 600_000,
          maxWorkers: 1,
          sequence: { groupOrder: 3 },
        },
      },
      {
        extends: true,
        test: {
          name: "long-availability",
          globalSetup,
          include: availability,
          maxWorkers: 1,
          sequence: { groupOrder: 4 },
        },
      },
    ],
  },
});
