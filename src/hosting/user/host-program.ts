// The source text of the background process. The build replaces this file with one that loads or contains the
// bundled `host-main.ts` (`.build/replacements.ts`).

import { createRequire } from "node:module";

/** Returns the CommonJS source that the background process reads from its standard input. */
export function hostProgram(): string | Buffer {
  const main = JSON.stringify(import.meta.url.replace("user/host-program", "host-main"));
  const loader = JSON.stringify(createRequire(import.meta.url).resolve("tsx/esm/api"));
  return `require(${loader}).register(); import(${main});`;
}
