// Builds each released package from its commit, with its own lockfile and compiler. That happens once per
// clone. Compatibility tests can then use the real old code instead of an imitation of it.

import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { build } from "esbuild";
import { ROOT } from "../../support/ensure-built.ts";

/** The release that this build runs beside, and the one before it, which it refuses. */
export const PREVIOUS: Release = { version: "0.11.0", commit: "89d6914e15f7a107912f0325b1c2ad2af98d0e04" };
export const REFUSED: Release = { version: "0.10.0", commit: "382292f4caab14dbed27f63a5cc83dcb833ba429" };

interface Release {
  readonly version: string;
  readonly commit: string;
}

const run = promisify(execFile);

/**
 * Returns the folder of a released package, and builds it on first use.
 *
 * @throws {Error} when this clone does not have the commit, or it cannot be built
 */
export async function releasedPackage({ commit }: Release): Promise<string> {
  // Git and the source checks ignore the .tools folder.
  const folder = join(ROOT, ".tools", `released-${commit.slice(0, 7)}`);
  if (existsSync(folder)) return folder;
  const git = (...words: string[]) => run("git", words, { cwd: ROOT });
  await git("cat-file", "-e", `${commit}^{commit}`).catch((cause: unknown) => {
    const message = `This clone has no commit ${commit}, from which the released package is built: run \`git fetch --unshallow\` first`;
    throw new Error(message, { cause });
  });
  // Build in a temporary folder, which is renamed once the build is complete.
  const unfinished = `${folder}.${process.pid}`;
  const archive = `${unfinished}.tar`;
  try {
    mkdirSync(unfinished, { recursive: true });
    await git("archive", "--output", archive, commit);
    await run("tar", ["-xf", archive, "-C", unfinished]);
    await installDependencies(unfinished);
    // The tests need no type declarations.
    await run("npm", ["run", "build", "--", "--scripts"], {
      cwd: unfinished,
    });
    // Another test file may have built it meanwhile.
    if (!existsSync(folder)) renameSync(unfinished, folder);
  } finally {
    rmSync(archive, { force: true });
    rmSync(unfinished, { recursive: true, force: true });
  }
  return folder;
}

/** Imports a file of the previous release's `src`. It is bundled, so that it has its own dependencies. */
export async function previousModule<Module>(file: string): Promise<Module> {
  const folder = await releasedPackage(PREVIOUS);
  const outfile = join(folder, "bundled", `${file}.cjs`);
  await build({ entryPoints: [join(folder, "src", file)], outfile, bundle: true, platform: "node" });
  return import(pathToFileURL(outfile).href);
}

/** Shares this clone's packages if they have the versions that the release has locked. */
async function installDependencies(folder: string): Promise<void> {
  const installed = new Set(lockedPackagesOf(ROOT));
  if (lockedPackagesOf(folder).every((each) => installed.has(each)))
    symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  else await run("npm", ["ci", "--ignore-scripts"], { cwd: folder });
}

function lockedPackagesOf(folder: string): string[] {
  const { packages } = JSON.parse(readFileSync(join(folder, "package-lock.json"), "utf8"));
  return Object.keys(packages).flatMap((path) => (path === "" ? [] : `${path}@${packages[path].version}`));
}

/** The command that runs a node of a package. */
export function commandOf(folder: string): string {
  return join(folder, "dist", "src", "cli", "main.js");
}
