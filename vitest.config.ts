import { readdirSync, readFileSync } from "node:fs";
import { defineConfig } from "vitest/config";
import { isScaled, scaleSource } from "./test/sim/scaled/constants.ts";

// `npm test` takes minutes. What repeats a seed, a scenario or a real cluster for longer is named
// *.long.test.ts, and `npm run test:long` runs it.
const long = ["test/**/*.long.test.ts"];

// Whole clusters in one process, on virtual time. They run a scaled-down build, as test/sim/scaled/constants.ts
// explains; those of the core run with the real constants as well, among the long ones.
const clustersOfCores = ["test/core/{node-core,node/quarantine}.test.ts"];
const simulated = ["test/sim/**/*.test.ts", ...clustersOfCores];
const scaledDown = {
  name: "scaled-down",
  transform: (code: string, url: string) => (isScaled(url) ? scaleSource(url, code) : undefined),
};

// Tests of real processes share the machine with the processes they start: they run after all others.
const realProcesses = [
  "test/integration/**/*.test.ts",
  "test/package/*.test.ts",
  "test/cli/{commands,node,usage}.test.ts",
];
/** Builds the command that they start. */
const globalSetup = "./test/support/ensure-built.ts";

// Loading the sources anew takes as long as the tests of a file: they share what is loaded, but for files that
// replace modules.
const replacing = readdirSync("test", { recursive: true, encoding: "utf8" })
  .map((path) => `test/${path}`)
  .filter(
    (path) => path.endsWith(".test.ts") && /\bvi\.(?:mock|resetModules)\(/.test(readFileSync(path, "utf8")),
  );

export default defineConfig({
  test: {
    maxWorkers: 2,
    setupFiles: ["./test/support/patience.ts", "./test/support/seed.ts"],
    // Against tests that hang. The longest takes half a minute, and three times that on a busy machine.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    projects: [
      {
        extends: true,
        test: {
          name: "unit",
          include: ["test/**/*.test.ts"],
          exclude: [...long, ...realProcesses, ...simulated, ...replacing],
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
        plugins: [scaledDown],
        test: {
          name: "simulated",
          include: simulated,
          exclude: long,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: "processes",
          globalSetup,
          include: realProcesses,
          exclude: long,
          sequence: { groupOrder: 1 },
        },
      },
      {
        extends: true,
        plugins: [scaledDown],
        test: {
          name: "long-simulated",
          include: ["test/sim/**/*.long.test.ts"],
          testTimeout: 600_000,
          sequence: { groupOrder: 2 },
        },
      },
      {
        // They load a whole cluster and hold it to times: one file at a time.
        extends: true,
        test: {
          name: "long-processes",
          globalSetup,
          include: [...long, ...clustersOfCores],
          exclude: ["test/sim/**"],
          testTimeout: 600_000,
          maxWorkers: 1,
          sequence: { groupOrder: 3 },
        },
      },
    ],
  },
});
