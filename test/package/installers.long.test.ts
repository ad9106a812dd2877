// Installs the package with each package manager and runs the README's program. Also runs package linters. A
// test is skipped if its tool is not on the PATH.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, type TestContext, test, vi } from "vitest";
import { Application, firstExample } from "../support/application.ts";
import { ROOT } from "../support/ensure-built.ts";
import { hasProgram, run } from "../support/programs.ts";
import { pack } from "./pack.ts";

const PATIENCE = { timeout: 120_000 };
const GIT_FLAGS: Readonly<Record<string, string[]>> = { npm: ["--allow-git=root"], bun: ["--trust"] };
const PRINT_PORT = 'function () { console.log("port " + this.address().port); }';

const folder = mkdtempSync(join(tmpdir(), "ringhold-installers-"));
let tarball: string;

beforeAll(async () => {
  ({ tarball } = await pack(folder));
});
afterAll(() => rmSync(folder, { recursive: true }));

/** Installs the package in a new application, and runs the README's program there. */
async function installAndRun(context: TestContext, manager: string, source: string): Promise<void> {
  if (!(await hasProgram(manager, ["--version"]))) context.skip();
  const app = new Application(context);
  rmSync(join(app.folder, "node_modules"), { recursive: true });
  // pnpm and Bun run the build of a Git dependency only if the application allows it.
  const isGit = source.startsWith("git+");
  if (manager === "pnpm")
    app.write(
      "pnpm-workspace.yaml",
      `allowBuilds:\n  msgpackr-extract: false\n  "ringhold@${source}": ${isGit}\n`,
    );
  const flags = (isGit && GIT_FLAGS[manager]) || [];
  await promisify(execFile)(manager, ["add", "--prefer-offline", ...flags, source], { cwd: app.folder });
  // The program takes a free port, which the added callback prints.
  const program = firstExample().replace('"127.0.0.1")', `"127.0.0.1", ${PRINT_PORT})`);

  const runtime = manager === "bun" ? "bun" : process.execPath;
  const server = app.start([app.write("app.js", program)], { PORT: "0" }, runtime);

  await vi.waitFor(() => expect(server.output).toContain("runs the scheduled jobs"), PATIENCE);
  const url = () => `http://127.0.0.1:${/^port (\d+)$/m.exec(server.output)?.[1]}/`;
  const visit = async () => expect(await (await fetch(url())).text()).toMatch(/^\d+ visits/);
  await vi.waitFor(visit, PATIENCE);
}

test.for(["npm", "pnpm", "bun"])("%s installs the packed package", (manager, context) =>
  installAndRun(context, manager, tarball),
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
