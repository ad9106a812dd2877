// Vitest's global setup (vitest.config.ts). Tests of real processes run the compiled `ringhold` command. The
// setup compiles it first if it is missing or older than the sources.

import { exec } from "node:child_process";
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

/** The project's folder. */
export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** The compiled `ringhold` command. */
export const COMMAND = join(ROOT, "dist", "src", "cli", "main.js");

/** Builds the project if needed. Called by Vitest. @throws when the sources do not compile */
export async function setup(): Promise<void> {
  if (isUpToDate()) return;
  const build = promisify(exec)("npm run build", { cwd: ROOT });
  await build.catch((error: { stdout: string; stderr: string }) => {
    throw new Error(`The sources do not compile:\n${error.stdout}${error.stderr}`);
  });
}

function isUpToDate(): boolean {
  if (!existsSync(COMMAND)) return false;
  const builtMs = statSync(COMMAND).mtimeMs;
  return ["src", "bench"].every((folder) => newestMs(join(ROOT, folder)) <= builtMs);
}

function newestMs(folder: string): number {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((file) => file.isFile());
  return Math.max(0, ...files.map((file) => statSync(join(file.parentPath, file.name)).mtimeMs));
}
