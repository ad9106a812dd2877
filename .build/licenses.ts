// Writes `dist/LICENSES`: the licences of the packages that the builds contain.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Writes the licences of the packages to which the files belong. @throws when a package has none */
export function writeLicenses(paths: readonly string[]): void {
  const folders = new Map<string, string>();
  for (const path of paths) {
    const [folder, name] = /^.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path.replaceAll("\\", "/")) ?? [];
    if (folder !== undefined) folders.set(name!, folder);
  }
  const texts = [...folders].map(([name, folder]) => `${name}\n\n${licenseIn(folder)}\n`).sort();
  const line = `\n${"-".repeat(80)}\n\n`;
  writeFileSync("dist/LICENSES", `The builds in dist contain these packages.\n\n${texts.join(line)}`);
}

function licenseIn(folder: string): string {
  const file = readdirSync(folder).find((name) => /^licen[cs]e/i.test(name));
  if (file === undefined) throw new Error(`${folder} has no licence to go along`);
  return readFileSync(join(folder, file), "utf8").trim();
}
