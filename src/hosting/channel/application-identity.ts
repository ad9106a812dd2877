// Application identity: decides which processes of a machine share a local cache.

import { existsSync } from "node:fs";
import { dirname, join, sep } from "node:path";
import { canonicalPath, folderOf } from "./canonical-path.ts";
import { environmentOf, type ProcessFacts } from "./environments.ts";
import { packageNameOf } from "./package-name.ts";

/**
 * Returns the same text in all processes of one application: the cluster name if there is one, or else the
 * application's folder. Tests count as another application.
 */
export function applicationOf(facts: ProcessFacts, cluster: string | undefined): string {
  const name = cluster ?? applicationFolders(facts).join(" in ");
  return environmentOf(facts) === undefined ? `${name} (test)` : name;
}

/** The name of the application's package, which is the same in each of its checkouts and releases. */
export function packageOf(facts: ProcessFacts): string {
  return packageNameOf(applicationFolders(facts)[0]);
}

/**
 * The nearest folder with a package.json above the entry script, or else the script's own folder. A program
 * in node_modules, such as `next`, belongs to the package of the working directory if there is one.
 */
function applicationFolders(facts: ProcessFacts): [home: string, working?: string] {
  const script = folderOf(facts.argv[1]);
  // Under PM2 the script is a wrapper, and `pm_exec_path` names the application's real entry script.
  const isWrapper = script !== undefined && packageNameOf(script) === "pm2";
  const entry = (isWrapper ? folderOf(facts.env.pm_exec_path) : script) ?? canonicalPath(facts.cwd());
  const isInstalled = entry.split(sep).includes("node_modules");
  if (!isInstalled) return [packageAbove(entry) ?? entry];
  const working = canonicalPath(facts.cwd());
  const home = packageAbove(working);
  return home === undefined ? [packageAbove(entry) ?? entry, working] : [home];
}

function packageAbove(start: string): string | undefined {
  for (let folder = start; ; folder = dirname(folder)) {
    if (existsSync(join(folder, "package.json"))) return folder;
    if (folder === dirname(folder)) return undefined;
  }
}
