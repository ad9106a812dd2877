// Builds each released package from its commit, with its own lockfile and compiler. That happens once per
// clone. Compatibility tests can then use the real old code instead of an imitation of it.

import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../../support/ensure-built.ts";

/** The commits of the releases. */
export const RELEASES = {
  "0.1.0": "fe370cd431327cd1d10f43bd38278c949e2bc90e",
  "0.2.0": "6151ef8f8122a77858f0afb1f5494e5086615856",
  "0.3.0": "72e0b97ed5bbd41eeb8448830f395dc936fa942a",
  "0.4.0": "42ecb47f72f179b29ce37be188ff9ae041717713",
  "0.5.0": "8f03f2b2ba8f5cbfb1e21db9f277d93fe6dda8d0",
  "0.6.0": "dd6f1e411f10fd74073ab95c2fb7af7da81f1833",
  "0.7.0": "7cc8f319ed59147e7ec1f92ad44ab1432e00bb67",
  "0.8.0": "57ea5df6ce3cca4d3782964183d1f9504bd3ae76",
  "0.9.0": "b4c7d314a8e4e8bf835d27d6226b95f91e957a5a",
} as const;

export type Release = keyof typeof RELEASES;

/** The release that most users will upgrade from. */
export const LATEST = Object.keys(RELEASES).at(-1) as Release;

const run = promisify(execFile);

/**
 * Returns the folder of a released package, and builds it on first use.
 *
 * @throws {Error} when this clone does not have the commit, or it cannot be built
 */
export async function releasedPackage(release: Release): Promise<string> {
  const commit = RELEASES[release];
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
    // The tests need no type declarations. Since 0.2.0 the build can leave them out.
    await run("npm", ["run", "build", "--", release === "0.1.0" ? "--noCheck" : "--scripts"], {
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
