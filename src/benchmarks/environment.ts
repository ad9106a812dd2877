// Describes the machine and the code that a benchmark ran on.

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join } from "node:path";
import { packageFolder, packageVersion } from "../local/package-folder.ts";

/** Names the commit only if `folder` is a clone. An installed package lies in the user's own repository. */
export function describeEnvironment(folder = packageFolder()): string {
  const machine = [cpus()[0]?.model.trim(), `${availableParallelism()} cores`].filter(Boolean).join(", ");
  const commit = existsSync(join(folder, ".git")) ? commitOf(folder) : "";
  return `${machine}; Node ${process.version}; Ringhold ${packageVersion()}${commit && ` (commit ${commit})`}`;
}

function commitOf(cwd: string): string {
  try {
    return execFileSync("git", ["rev-parse", "--short", "HEAD"], {
      cwd,
      encoding: "utf8",
      stdio: "pipe",
    }).trim();
  } catch {
    return "";
  }
}
