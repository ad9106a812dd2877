// Compiles the programs in `types/` against the built declarations, with TypeScript 5 and 7.
// @module-tag posix

import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../../support/ensure-built.ts";

const run = promisify(execFile);
const PROGRAMS = join(import.meta.dirname, "types");
/**
 * The first release with `await using`, and the last of version 5. They are no dependencies of the project,
 * because their `tsc` would compete with that of version 7.
 */
const OLDER = ["5.2.2", "5.9.3"];

const folder = mkdtempSync(join(tmpdir(), "ringhold-types-"));

beforeAll(async () => {
  writeFileSync(join(folder, "package.json"), "{}");
  const packages = OLDER.map((version) => `typescript-${version}@npm:typescript@${version}`);
  await run("npm", ["install", "--prefer-offline", "--no-audit", "--no-fund", ...packages], { cwd: folder });
  symlinkSync(ROOT, join(folder, "node_modules", "ringhold"));
  cpSync(PROGRAMS, folder, { recursive: true });
});
afterAll(() => rmSync(folder, { recursive: true }));

test.each([
  ...OLDER.map((version) => [version, join(folder, "node_modules", `typescript-${version}`)]),
  ["7", join(ROOT, "node_modules", "typescript")],
])(
  "TypeScript %s compiles released programs, typed views and a service without casts",
  async (_, installed) => {
    const flags = [
      ...["--noEmit", "--strict", "--exactOptionalPropertyTypes", "--noUncheckedIndexedAccess"],
      ...["--target", "es2022", "--module", "nodenext", "--lib", "es2023,esnext.disposable"],
      ...["--types", "node", "--typeRoots", join(ROOT, "node_modules", "@types"), "--skipLibCheck"],
    ];
    const compiler = join(installed, "bin", "tsc");

    const errors = await run(process.execPath, [compiler, ...flags, ...readdirSync(PROGRAMS)], {
      cwd: folder,
    }).then(
      () => "",
      ({ stdout, message }) => stdout || message,
    );

    expect(errors).toBe("");
  },
);
