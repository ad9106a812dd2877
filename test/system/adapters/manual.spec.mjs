// Compiles the examples of docs/adapters.md against the libraries' types, and runs them against the test
// cluster. The page's first example is prepended to each of the others.
// @module-tag soak

import { execFile } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { libraries, manual } from "./support.mjs";

const run = promisify(execFile);
const root = join(import.meta.dirname, "../../..");
const folder = join(libraries, ".manual");

const [setup, ...examples] = [...manual.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, text]) => text);
const programs = examples.map((text, index) => {
  const line = manual.slice(0, manual.indexOf(text)).split("\n").length;
  const program = `${setup}${text}\nsetImmediate(() => process.exit(0));\n`;
  return {
    name: `${index + 1}.ts`,
    line,
    text: program.replace(/ringhold:\/\/[\w.:]+/g, process.env.RINGHOLD_URL),
  };
});

beforeAll(() => {
  mkdirSync(folder, { recursive: true });
  for (const { name, text } of programs) writeFileSync(join(folder, name), text);
  const compilerOptions = { rootDir: "/", noUnusedLocals: false, exactOptionalPropertyTypes: false };
  const config = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["*.ts"] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
});
afterAll(() => rmSync(folder, { recursive: true }));

/** Runs a program and returns its error output if it fails. */
async function failureOf(program, ...args) {
  const command = join(root, "node_modules/.bin", program);
  return run(command, args, { cwd: folder }).then(
    () => "",
    ({ stdout, stderr }) => `${stdout}${stderr}`,
  );
}

test("The examples of the manual compile", async () => {
  expect(programs.length).toBeGreaterThan(0);
  expect(await failureOf("tsc", "-p", ".", "--noEmit")).toBe("");
});

test.each(programs.map(({ line, name }) => [line, name]))(
  "The example at line %i runs",
  async (_line, name) => {
    expect(await failureOf("tsx", name)).toBe("");
  },
);
