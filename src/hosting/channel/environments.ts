// A process's environment: a test run, or else its NODE_ENV. Each has its own local cache.
//
// An application has a few numbered topics. A process uses the first host among them that accepts its
// environment, or else starts one under the first free topic. With a topic named after the environment, a
// process without NODE_ENV could not find the caches that run.

import { sep } from "node:path";
import { folderOf } from "./canonical-path.ts";
import { packageNameOf } from "./package-name.ts";

/** With more environments at once, `createCache` fails. */
export const ENVIRONMENTS_MAX = 4;

/** Variables that test runners pass to their workers, and so to the programs that a test starts. */
const TEST_VARIABLES = [
  ...["NODE_TEST_CONTEXT", "VITEST", "MOCHA_WORKER_ID", "CUCUMBER_WORKER_ID"],
  ...["PLAYWRIGHT_TEST", "TEST_WORKER_INDEX", "TAP_CHILD_ID"],
];
/** The packages of test runners that may set no variable, and then mark no program that a test starts. */
const TEST_PACKAGES = [
  ...["mocha", "jasmine", "jest", "jest-cli", "ava", "tape", "uvu", "qunit"],
  ...["@cucumber/cucumber", "@hapi/lab", "@wdio/cli", "@wdio/local-runner"],
];
/** Jest defines this in the global object of each test file. */
const JEST_GLOBAL = Symbol.for("jest-native-promise");

/** What is read of `process`. It is an argument, because bundlers replace NODE_ENV on the global one. */
export type ProcessFacts = Pick<NodeJS.Process, "argv" | "env" | "cwd"> & {
  readonly execArgv?: readonly string[];
};

/** Returns NODE_ENV, or "" if it is not set; `undefined` in a test run. */
export function environmentOf(facts: ProcessFacts): string | undefined {
  const { NODE_ENV = "" } = facts.env;
  return NODE_ENV === "test" || hasTestRunner(facts) ? undefined : NODE_ENV;
}

/** Whether this process is a test runner, or one has marked it. */
export function hasTestRunner({ argv: [, script], env, execArgv = [] }: ProcessFacts): boolean {
  const folder = folderOf(script);
  // An application's own package may have any name.
  const program = folder?.split(sep).includes("node_modules") ? packageNameOf(folder) : "";
  if (TEST_PACKAGES.includes(program)) return true;
  // Next.js and webpack use Jest's pool of workers too, which sets Jest's variable. So it counts only in a
  // program that a worker has started, and not in production.
  if (env.JEST_WORKER_ID && env.NODE_ENV !== "production" && program !== "jest-worker") return true;
  return execArgv.includes("--test") || JEST_GLOBAL in globalThis || TEST_VARIABLES.some((name) => env[name]);
}

/** Whether a package may have only one cache in this environment, and not one for each checkout. */
export function isDeployed(environment: string): boolean {
  return environment !== "" && environment !== "development";
}

/** The topics of an application's local caches. */
export function topicsOf(application: string): string[] {
  return Array.from({ length: ENVIRONMENTS_MAX }, (_, index) =>
    index === 0 ? application : `${application}\n${index}`,
  );
}
