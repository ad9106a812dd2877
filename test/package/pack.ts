// Packs the built package, as `npm publish` would.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../support/ensure-built.ts";

/** Writes the tarball to `folder`. Resolves to its path, and to the paths of the files in it. */
export async function pack(folder: string): Promise<{ tarball: string; paths: readonly string[] }> {
  // The package is already built, and `prepare` would remove `dist` while other tests use it.
  const args = ["pack", "--ignore-scripts", "--json", "--pack-destination", folder];
  const { stdout } = await promisify(execFile)("npm", args, { cwd: ROOT });
  const [{ filename, files }] = JSON.parse(stdout.slice(stdout.indexOf("[\n"))) as [
    { filename: string; files: readonly { path: string }[] },
  ];
  return { tarball: join(folder, filename), paths: files.map(({ path }) => path) };
}
