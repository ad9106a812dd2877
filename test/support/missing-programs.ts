// The programs that tests need beside Node.js. As a global setup of Vitest, it says why tests are skipped.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Programs that most systems have. A test that needs one has its name as a tag. */
const COMMON = ["openssl", "ps", "script"];
/** Programs whose tests look for them themselves. `.ci/run` installs them. */
const OPTIONAL = ["redis-server", "redis-cli", "promtool", "helm"];

/** The tags for vitest.config.ts. In CI, a missing program fails its tests instead of skipping them. */
export const programTags = COMMON.map((name) => ({
  name,
  description: `Needs the program ${name}.`,

  ...(isSkipped(name) && { skip: true }),
}));

export function setup(): void {
  for (const name of [...COMMON.filter(isSkipped), ...OPTIONAL.filter(isMissing)])
    console.warn(`Skipping the tests that need ${name}: it is not on the PATH`);
}

function isSkipped(name: string): boolean {
  return !process.env.CI && isMissing(name);
}

function isMissing(name: string): boolean {
  const folders = (process.env.PATH ?? "").split(delimiter);
  return !folders.some((folder) => ["", ".exe"].some((ending) => existsSync(join(folder, name + ending))));
}
