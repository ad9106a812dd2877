// Describes the machine and the code that a benchmark ran on.

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join } from "node:path";
import { unlessMissing } from "../io/os/system-files.ts";
import { packageFolder, packageVersion } from "../local/package-folder.ts";

/** Names the commit only if `folder` is a clone. An installed package lies in the user's own repository. */
export function describeEnvironment(folder = packageFolder()): string {
  const machine = [cpus()[0]?.model.trim(), `${availableParallelism()} cores`].filter(Boolean).join(", ");
  const commit = existsSync(join(folder, ".git")) ? commitOf(folder) : "";
  return `${machine}; Node ${process.version}; Ringhold ${packageVersion()}${commit && ` (commit ${commit})`}`;
}

function commitOf(cwd: string): string {
  const options = { cwd, encoding: "utf8", stdio: "pipe" } as const;
  return unlessMissing(() => execFileSync("git", ["rev-parse", "--short", "HEAD"], options).trim()) ?? "";
}
