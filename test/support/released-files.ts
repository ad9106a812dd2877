// Gives a test its own copy of the files that a release wrote (`fixtures/write-release.mjs`).

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { brotliDecompressSync } from "node:zlib";

/** Copies a folder of `fixtures`, such as `0.11.0/crashed`, and decompresses its files. Returns `target`. */
export function copyReleased(part: string, target: string): string {
  const source = join(import.meta.dirname, "fixtures", part);
  for (const each of readdirSync(source, { recursive: true, withFileTypes: true })) {
    if (!each.isFile()) continue;
    const file = join(each.parentPath, each.name);
    const copy = join(target, relative(source, file).replace(/\.br$/, ""));
    mkdirSync(dirname(copy), { recursive: true });
    writeFileSync(copy, file.endsWith(".br") ? brotliDecompressSync(readFileSync(file)) : readFileSync(file));
  }
  return target;
}
