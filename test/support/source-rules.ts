// Reads the project's source files, and applies rules to their text.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./ensure-built.ts";
import { lineOf, type SourceText, scanSource } from "./source-text.ts";

/** Source files by path from the project's root, with forward slashes. */
export type Sources = ReadonlyMap<string, string>;

export interface File extends SourceText {
  readonly path: string;
}

export type Rule = (file: File, files: readonly File[]) => readonly string[];

/** All violations in the given files, one line each: `path:line: what`. */
export function applyRules(rules: readonly Rule[], sources: Sources): string[] {
  const files = [...sources].map(([path, text]) => ({ path, ...scanSource(text) }));
  return files.flatMap((file) => rules.flatMap((rule) => rule(file, files)));
}

export function readSources(...folders: readonly string[]): Sources {
  return new Map(folders.flatMap(sourcesIn).map((path) => [path, readFileSync(join(ROOT, path), "utf8")]));
}

/** Does not enter installed and generated folders, which are large and may be changing. */
function sourcesIn(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name === "node_modules" || entry.name.startsWith(".")) return [];
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return sourcesIn(path);
    return path.endsWith(".ts") ? [path] : [];
  });
}

export const isAdapter = ({ path }: File): boolean => path.startsWith("src/adapters/");

export function findAll(file: File, text: string, pattern: RegExp, what: string): string[] {
  return [...text.matchAll(pattern)].map((match) => at(file, match.index, `${what}: ${match[0].trim()}`));
}

export function at(file: File, offset: number, what: string): string {
  return `${file.path}:${lineOf(file.text, offset)}: ${what}`;
}
