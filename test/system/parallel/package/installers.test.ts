// Installs the package with each package manager and runs a web server. Also runs package linters. A
// test is skipped if its tool is not on the PATH.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, type TestContext, test, vi } from "vitest";
import { Application } from "../../../support/application.ts";
import { ROOT } from "../../../support/ensure-built.ts";
import { readPage } from "../../../support/pages.ts";
import { hasProgram, run } from "../../../support/programs.ts";
import { WEB_APPLICATION } from "../../../support/web-application.ts";
import { pack } from "./pack.ts";

const PATIENCE = { timeout: 120_000 };
const PRINT_PORT = 'function () { console.log("port " + this.address().port); }';

const folder = mkdtempSync(join(tmpdir(), "ringhold-installers-"));
let tarball: string;
/** Yarn does not read the configuration of npm. */
let registry: string;

beforeAll(async () => {
  ({ tarball } = await pack(folder));
  registry = (await run("npm", ["config", "get", "registry"])).trim();
});
afterAll(() => rmSync(folder, { recursive: true }));

/** Installs the package in a new application, and runs a web server there. */
async function installAndRun(context: TestContext, manager: string, source: string): Promise<void> {
  if (!(await hasProgram(manager, ["--version"]))) context.skip();
  // The manual is about Yarn 2 and later.
  if (manager === "yarn" && (await run(manager, ["--version"])).startsWith("1.")) context.skip();
  const app = new Application(context);
  rmSync(join(app.folder, "node_modules"), { recursive: true });
  // pnpm and Bun run the build of a Git dependency only if the application allows it.
  const isGit = source.startsWith("git+");
  if (manager === "pnpm" && isGit)
    app.write(
      "pnpm-workspace.yaml",
      `allowBuilds:\n  msgpackr-extract: false\n  "ringhold@${source}": true\n`,
    );
  const yarn = {
    YARN_ENABLE_TELEMETRY: "0",
    YARN_GLOBAL_FOLDER: join(folder, "yarn"),
    YARN_NPM_REGISTRY_SERVER: registry,
  };
  const env = { ...process.env, ...yarn, npm_config_prefer_offline: "true" };
  await promisify(execFile)(manager, manualArguments(manager, source), { cwd: app.folder, env });
  // The program takes a free port, which the added callback prints.
  const program = WEB_APPLICATION.replace('"127.0.0.1")', `"127.0.0.1", ${PRINT_PORT})`);

  const runtime = ["bun", "yarn"].includes(manager) ? manager : process.execPath;
  const args = [...(manager === "yarn" ? ["node"] : []), app.write("app.js", program)];
  const server = app.start(args, { ...yarn, PORT: "0" }, runtime);

  await vi.waitFor(() => expect(server.output).toContain("runs the scheduled jobs"), PATIENCE);
  const url = () => `http://127.0.0.1:${/^port (\d+)$/m.exec(server.output)?.[1]}/`;
  const visit = async () => expect(await (await fetch(url())).text()).toMatch(/^\d+ visits/);
  await vi.waitFor(visit, PATIENCE);
  expect(app.hosts()).toHaveLength(manager === "bun" ? 0 : 1);
}

/** The arguments of the manual's command that installs `source`. */
function manualArguments(manager: string, source: string): readonly string[] {
  const placeholder = source.startsWith("git+") ? "git+URL" : "FILE";
  const command = readPage("docs/getting-started.md")
    .text.split("`")
    .find((code) => code.startsWith(`${manager} `) && code.endsWith(placeholder))!;
  return command
    .split(" ")
    .slice(1)
    .map((word) => word.replace(placeholder, source));
}

test.for(["npm", "pnpm", "yarn", "bun"])(
  "%s installs the packed package as the manual says",
  (manager, context) => installAndRun(context, manager, tarball),
);

test.for(["npm", "pnpm", "bun"])("%s installs from a Git URL", { tags: "soak" }, async (manager, context) => {
  const commit = (await run("git", ["-C", ROOT, "rev-parse", "HEAD"])).trim();
  await installAndRun(
    context,
    manager,
    `git+${pathToFileURL(join(ROOT, ".")).href.replace(/\/$/, "")}#${commit}`,
  );
});

test.for([
  ["publint", ["run", "--strict"], "All good"],
  ["attw", ["--no-definitely-typed"], "No problems found"],
] as const)("%s finds nothing in the packed package", async ([program, flags, verdict], context) => {
  if (!(await hasProgram(program, ["--version"]))) context.skip();

  const { stdout } = await promisify(execFile)(program, [...flags, tarball]);

  expect(stdout).toContain(verdict);
});
