// Writes the small files in `dist/src` that only load or re-export others.

import { writeFileSync } from "node:fs";
import { posix } from "node:path";
import type { OutputChunk } from "rolldown";

const COMMAND = `#!/usr/bin/env node
import { createRequire } from "node:module";
await createRequire(import.meta.url)("./main.cjs").finished;
`;

/** Writes the ES module and the types of an entry point whose CommonJS file exports `names`. */
export function writeEntry(entry: string, names: readonly string[]): void {
  const code = `"./${posix.basename(entry)}.cjs"`;
  const types = `"${posix.relative(posix.dirname(`src/${entry}`), `types/${entry}.js`)}"`;
  // To an ES module, the default export of a CommonJS file is the object with all its exports.
  const withDefault = (all: string): string =>
    names.includes("default") ? `${all};\nexport default all.default;\n` : "";
  const named = names.filter((name) => name !== "default").join(", ");
  writeFileSync(
    `dist/src/${entry}.js`,
    `export { ${named} } from ${code};\n${withDefault(`import all from ${code}`)}`,
  );
  for (const end of ["d.ts", "d.cts"])
    writeFileSync(
      `dist/src/${entry}.${end}`,
      `export * from ${types};\n${withDefault(`import all = require(${types})`)}`,
    );
}

/**
 * Writes the command, and the program of the background process. That one loads every part that it may need
 * at once, because it may outlive the installation that started it. Node.js then finds a part in its cache,
 * without looking for the file.
 */
export function writeProgramLoaders(hostMain: string, chunks: ReadonlyMap<string, OutputChunk>): void {
  writeFileSync("dist/src/cli/main.js", COMMAND, { mode: 0o755 });
  const files = new Set([hostMain]);
  for (const file of files) {
    const { imports, dynamicImports } = chunks.get(file)!;
    for (const other of [...imports, ...dynamicImports]) if (chunks.has(other)) files.add(other);
  }
  const paths = [...[...files].slice(1).map((file) => `./${posix.basename(file)}`), `../${hostMain}`];
  writeFileSync("dist/src/parts/local-cache.cjs", paths.map((path) => `require("${path}");\n`).join(""));
}
