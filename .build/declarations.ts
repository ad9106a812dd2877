// Writes the package's types. Like the code, they exist once, as CommonJS in `dist/types`, and the entry
// points re-export them. Rolldown's own plugin for declarations needs a newer Node.js than the package does.

import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, isAbsolute, join, relative } from "node:path";
import { promisify } from "node:util";

/** Has the declarations of all sources during the build. */
const ALL = "dist/all-types";

/** Writes the declarations that a program can reach from the entry points. */
export async function writeDeclarations(entries: readonly string[]): Promise<void> {
  await tsc("-p", "src", "--outDir", ALL);
  const roots = entries.map((entry) => `${ALL}/${entry}.d.ts`);
  const listed = await tsc("--ignoreConfig", "--listFilesOnly", "--noLib", "--module", "preserve", ...roots);
  for (const path of listed.trim().split(/\r?\n/)) {
    const file = relative(ALL, path);
    if (file.startsWith("..") || isAbsolute(file)) continue;
    mkdirSync(dirname(join("dist/types", file)), { recursive: true });
    // A class with private members would be incompatible with itself in another copy of the package.
    writeFileSync(join("dist/types", file), readFileSync(path, "utf8").replaceAll(/^ *#private;\r?\n/gm, ""));
  }
  writeFileSync("dist/types/package.json", '{ "type": "commonjs" }\n');
  rmSync(ALL, { recursive: true });
}

async function tsc(...args: string[]): Promise<string> {
  // Not `.bin/tsc`: on Windows that is a script that only a shell can start.
  const run = promisify(execFile)(process.execPath, ["node_modules/typescript/bin/tsc", ...args]);
  const { stdout } = await run.catch((error: Error & { stdout: string }) => {
    throw new Error(error.stdout || error.message);
  });
  return stdout;
}
