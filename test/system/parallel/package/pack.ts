// Packs the built package, as `npm publish` would.

import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../../../support/ensure-built.ts";

/** Writes the tarball to `folder`. Resolves to its path, and to the paths of the files in it. */
export async function pack(folder: string): Promise<{ tarball: string; paths: readonly string[] }> {
  // `prepare` would remove `dist` while other tests use it, and npm 10 runs it even with --ignore-scripts.
  // So pack a copy without that script.
  const copy = mkdtempSync(join(folder, "package-"));
  const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  delete manifest.scripts.prepare;
  writeFileSync(join(copy, "package.json"), JSON.stringify(manifest));
  const filter = (path: string) => !path.endsWith("node_modules");
  for (const path of manifest.files) cpSync(join(ROOT, path), join(copy, path), { recursive: true, filter });

  const args = ["pack", "--json", "--pack-destination", folder];
  const { stdout } = await promisify(execFile)("npm", args, { cwd: copy });
  rmSync(copy, { recursive: true });
  // Depending on its version, npm prints an array or an object by package name.
  const [{ filename, files }] = Object.values(JSON.parse(stdout)) as [
    { filename: string; files: readonly { path: string }[] },
  ];
  return { tarball: join(folder, filename), paths: files.map(({ path }) => path) };
}
