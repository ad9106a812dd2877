// Tells test runs and builds from an application that serves, by what their tools leave in a process.

/** The facts about a process that identify its application. */
export type ProcessFacts = Pick<NodeJS.Process, "argv" | "env" | "cwd"> & {
  readonly execArgv?: readonly string[];
};

/** Variables that test runners pass to their workers, and so to the programs that a test starts. */
const TEST_VARIABLES = [
  ...["NODE_TEST_CONTEXT", "VITEST", "MOCHA_WORKER_ID", "CUCUMBER_WORKER_ID"],
  ...["PLAYWRIGHT_TEST", "TEST_WORKER_INDEX", "TAP_CHILD_ID"],
];
/** The packages and commands of test runners. */
const TEST_RUNNERS = [
  ...["mocha", "_mocha", "ts-mocha", "jest", "jest-cli", "vitest", "ava", "jasmine", "qunit", "uvu"],
  ...["tap", "tape", "playwright", "@playwright", "cucumber-js", "@cucumber", "lab", "@hapi/lab", "@wdio"],
];
/** Jest defines this in the global object of each test file. */
const JEST_GLOBAL = Symbol.for("jest-native-promise");
/** Package scripts, such as `test` and `test:unit`, but not `testnet`. */
const TEST_SCRIPT = /^(pre|post)?tests?($|[^a-z])|:tests?$/;
const BUILD_SCRIPT = /(^|[:-])(pre|post)?build($|[^a-z])|^((pre|post)?install|prepare)$/;
/** A script with such a word serves, whatever its other words are, as in `start:build`. */
const SERVING_SCRIPT = /(^|[^a-z])(start|serve|preview)($|[^a-z])/;
/** The subcommands with which frameworks build, as in `next build`. */
const BUILD_COMMANDS = ["build", "generate", "export"];
const CI_VARIABLES = ["CI", "JENKINS_URL", "TF_BUILD", "TEAMCITY_VERSION", "CODEBUILD_BUILD_ID"];

/** Whether the process is a test runner, or was started by one or by a package's test script. */
export function isTestRun(facts: ProcessFacts): boolean {
  return isTestProcess(facts) || TEST_SCRIPT.test(facts.env.npm_lifecycle_event ?? "");
}

/** Whether the process belongs to a test or a build, and so serves no users. */
export function isTestOrBuild(facts: ProcessFacts): boolean {
  const script = facts.env.npm_lifecycle_event ?? "";
  const isNamedSo = !SERVING_SCRIPT.test(script) && (TEST_SCRIPT.test(script) || BUILD_SCRIPT.test(script));
  return isNamedSo || isTestProcess(facts) || isBuildProcess(facts);
}

function isTestProcess({ argv, env, execArgv = [] }: ProcessFacts): boolean {
  if (env.NODE_ENV === "test" || execArgv.includes("--test") || JEST_GLOBAL in globalThis) return true;
  if (TEST_VARIABLES.some((name) => env[name])) return true;
  const program = installedProgram(argv) ?? "";
  // Next.js and webpack use Jest's pool of workers too. So its variable counts only in a program that a
  // worker has started, and not in production.
  const isPoolWorker = /(^|\/)jest-worker\//.test(program);
  if (env.JEST_WORKER_ID && !isPoolWorker && env.NODE_ENV !== "production") return true;
  return TEST_RUNNERS.some((name) => program.startsWith(`${name}/`));
}

/** Whether the process is part of a build or of a continuous integration job. */
function isBuildProcess({ argv, env }: ProcessFacts): boolean {
  if (env.NEXT_PHASE === "phase-production-build") return true;
  if (installedProgram(argv) !== undefined && BUILD_COMMANDS.includes(argv[2] ?? "")) return true;
  // Images often keep the CI=true of their build.
  const isServing = env.NODE_ENV === "production" || SERVING_SCRIPT.test(env.npm_lifecycle_event ?? "");
  return !isServing && CI_VARIABLES.some((name) => !/^(0|false|)$/i.test(env[name] ?? ""));
}

/** The entry script's path within node_modules or a folder of commands, followed by a slash. */
function installedProgram([, script = ""]: readonly string[]): string | undefined {
  const path = `${script.replaceAll("\\", "/")}/`;
  return (/.*\/node_modules\/(?:\.bin\/)?(.*)/.exec(path) ?? /\/bin\/([^/.]+\/)$/.exec(path))?.[1];
}
