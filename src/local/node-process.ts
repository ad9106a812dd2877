// The script and the environment with which a node is started as a child process.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { packageFolder } from "./package-folder.ts";
import { LocalClusterError } from "./state-directory.ts";

/** Returns the path of the built `ringhold` script. @throws {LocalClusterError} if it has not been built */
export function commandFile(): string {
  const file = join(packageFolder(), "dist", "src", "cli", "main.js");
  if (!existsSync(file)) throw new LocalClusterError(`${file} is missing: run \`npm run build\` first`);
  return file;
}

/**
 * Returns the environment for node processes. RINGHOLD_* variables other than the secret are removed, because
 * nodes get their options as flags. npm's lifecycle variables are removed too: a node that sees them stops
 * when npx exits.
 */
export function nodeEnvironment(): NodeJS.ProcessEnv {
  const isDropped = (name: string) => name.startsWith("RINGHOLD_") || name.startsWith("npm_lifecycle_");
  const kept = Object.entries(process.env).filter(([name]) => !isDropped(name) || name === "RINGHOLD_SECRET");
  return Object.fromEntries(kept);
}
