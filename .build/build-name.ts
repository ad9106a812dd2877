// Names a build after its version and commit.

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

/** The name that nodes report: the version, with the commit if the sources are a Git clone. */
export function buildName(version: string): string {
  // Without this check, Git would report the commit of an enclosing repository.
  if (!existsSync(".git")) return version;
  try {
    const commit = execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8", stdio: "pipe" });
    return `${version}+${commit.trim()}`;
  } catch {
    return version;
  }
}
