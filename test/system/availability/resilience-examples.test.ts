// Runs the example of docs/testing.md with the packed package, in each test runner. The application has the
// default timeout, so this file belongs to `npm run test:availability`.
//
// @module-tag soak

import { exec } from "node:child_process";
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { readPage } from "../../support/pages.ts";
import { Examples } from "../parallel/package/install.ts";

const examples = new Examples();
let folder: string;

beforeAll(async () => {
  folder = await examples.install("resilience", {
    alsoInstalls: { "express-session": "^1.19.0", "@opentelemetry/api": "^1.3.0", ioredis: "^6.0.0" },
  });
}, 600_000);
afterAll(() => examples.remove());

/** Rejects if the runner fails, or does not end by itself. */
async function run(command: string, variables = {}): Promise<string> {
  const env = { PATH: process.env.PATH, NO_COLOR: "1", ...variables };
  const { stdout, stderr } = await promisify(exec)(command, { cwd: folder, env, timeout: 120_000 }).catch(
    (error) => {
      throw new Error(`${error.message}${error.stdout}`);
    },
  );
  return stdout + stderr;
}

test("docs/testing.md shows cluster-setup.mjs as it is", () => {
  expect(readPage("docs/testing.md").text).toContain(readFileSync(join(folder, "cluster-setup.mjs"), "utf8"));
});

test.each(["test", "test:jest", "test:vitest"])(
  "npm run %s passes, and writes nothing into the project",
  async (script) => {
    const before = readdirSync(folder);

    expect(await run(`npm run ${script}`)).toMatch(/pass 1\b|Tests:? +1 passed/);

    expect(readdirSync(folder)).toEqual(before);
  },
);

test.each([
  ["jest", '{ globalSetup: "./cluster-setup.mjs" }'],
  ["vitest", '{ test: { globalSetup: "./cluster-setup.mjs" } }'],
])("%s gives the cluster of a global set-up to two test files, and ends", async (runner, config) => {
  expect(readPage("docs/testing.md").text).toContain(config);
  writeFileSync(join(folder, "global.config.mjs"), `export default ${config};`);
  for (const name of ["shared-1.test.js", "shared-2.test.js"])
    copyFileSync(new URL("shared-cluster.runner.cjs", import.meta.url), join(folder, name));

  const output = await run(`npm run test:${runner} -- shared- --config global.config.mjs --maxWorkers 2`);

  expect(output).toMatch(/Tests:? +2 passed/);
  expect(output).not.toMatch(/did not exit|prevents .* from exiting/);
});

test("Jest passes and ends with every entry point, under fake timers", async () => {
  copyFileSync(new URL("entry-points.jest.cjs", import.meta.url), join(folder, "entry-points.test.js"));
  const [port] = await findFreePorts(1);

  const output = await run("npm run test:jest -- entry-points", { FREE_ADDRESS: `127.0.0.1:${port}` });

  expect(output).toMatch(/Tests: +7 passed/);
  expect(output).not.toContain("did not exit");
});
