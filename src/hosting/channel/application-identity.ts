// Application identity: decides which processes of a machine share a local cache.

import { existsSync, statSync } from "node:fs";
import { basename, dirname, join, sep } from "node:path";
import { canonicalPath } from "./canonical-path.ts";
import { isTestRun, type ProcessFacts } from "./run-kind.ts";

/**
 * Returns the same text in all processes of one application: the cluster name if there is one, or else the
 * application's folder. Tests count as another application.
 */
export function applicationOf(facts: ProcessFacts, cluster: string | undefined): string {
  const name = cluster ?? applicationFolder(facts);
  return isTestRun(facts) ? `${name} (test)` : name;
}

/**
 * The nearest folder with a package.json above the entry script, or else the script's own folder. A program
 * in node_modules, such as `next`, belongs to the package of the working directory if there is one.
 */
function applicationFolder(facts: ProcessFacts): string {
  const entry = entryFolder(facts) ?? canonicalPath(facts.cwd());
  const isInstalled = entry.split(sep).includes("node_modules");
  if (!isInstalled) return packageAbove(entry) ?? entry;
  const working = canonicalPath(facts.cwd());
  return packageAbove(working) ?? `${packageAbove(entry) ?? entry} in ${working}`;
}

function packageAbove(start: string): string | undefined {
  for (let folder = start; ; folder = dirname(folder)) {
    if (existsSync(join(folder, "package.json"))) return folder;
    if (folder === dirname(folder)) return undefined;
  }
}

/** The folder of the entry script; `undefined` if there is no script. */
function entryFolder({ argv: [, script], env }: ProcessFacts): string | undefined {
  // Under PM2 the script is a wrapper, and `pm_exec_path` names the application's real entry script.
  const entry = basename(script ?? "").startsWith("ProcessContainer") ? env.pm_exec_path : script;
  if (entry === undefined) return undefined;
  // The path may not exist: `node app` runs app.js. It may also be a folder, as with `node .`.
  const existing = [entry, dirname(entry)].find((path) => existsSync(path));
  if (existing === undefined) return undefined;
  const real = canonicalPath(existing);
  return statSync(real).isDirectory() ? real : dirname(real);
}
