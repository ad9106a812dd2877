// Measures all tables of docs/performance.md and the README's summary, and writes them in place.
//
// Each table is written as soon as it is measured, and one that fails does not stop the others.
// `report/method.ts` describes the method. Run with `npm run bench -- report --help`.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join } from "node:path";
import {
  exitWithUsageError,
  flag,
  listOf,
  oneOf,
  POSITIVE,
  readFlags,
  toggle,
} from "../src/benchmarks/flags.ts";
import { requireRedis } from "../src/benchmarks/peers/find-redis-server.ts";
import { packageFolder, packageVersion } from "../src/local/package-folder.ts";
import { requireLibraries } from "./report/express/application.ts";
import { renderMarkdown, withBlock, withSummary } from "./report/markdown.ts";
import { FULL, TRIAL } from "./report/method.ts";
import type { Table } from "./report/table.ts";
import { measureInProcess, TABLE_NAMES, type TableName } from "./report/table-process.ts";

const FLAGS = {
  only: flag("the tables to measure", listOf(oneOf(TABLE_NAMES)), TABLE_NAMES.join()),
  share: flag("fraction of the production workloads' published rates, such as 0.5 (default: 1)", POSITIVE),
  dryRun: toggle("print the tables, and write nothing"),
  trial: toggle("a dry run of one short, light round, whose figures mean nothing"),
  write: toggle("write the pages even in a trial, to check their layout"),
};

const HELP_END = `
Needs Linux, an idle machine, Valkey 9.1 or later, and for express \`test/system/adapters/run.sh --install\`.
The pages name the commit of the last run, so use --only on the code of their other tables.
Exits with 1 if a table or a run could not be measured. Failed calls are results, and do not count.
A table with an impossible figure, such as more failures than calls, is neither printed nor written.`;

const PAGES = { tables: "docs/performance.md", summary: "README.md" } as const;

const flags = readFlags("npm run bench -- report", FLAGS, HELP_END);
const usual = flags.trial ? TRIAL : FULL;
const method = { ...usual, share: flags.share ?? usual.share };
const isDryRun = flags.dryRun || (flags.trial && !flags.write);
await run(checkSetup());

/** Returns the line that describes the setup, or exits if something is missing. */
function checkSetup(): string {
  try {
    if (flags.only.includes("express")) requireLibraries();
    return describeSetup();
  } catch (error) {
    return exitWithUsageError((error as Error).message);
  }
}

function describeSetup(): string {
  const { product, title } = requireRedis();
  if (product !== "Valkey")
    throw new Error(`The report compares with Valkey, found ${title}: set VALKEY_SERVER`);
  const machine = `${availableParallelism()} cores of ${cpus()[0]?.model.trim()}`;
  const date = new Date().toISOString().slice(0, 10);
  return `Ringhold ${packageVersion()} (${describeCommit()}), Node.js ${process.versions.node} and ${title} on ${machine}, ${date}.`;
}

/** Changes to the pages do not count, because an earlier run writes them. */
function describeCommit(): string {
  const git = (...args: string[]): string =>
    execFileSync("git", args, { cwd: packageFolder(), encoding: "utf8" }).trim();
  const changes = git("status", "--porcelain", "--", ...Object.values(PAGES).map((page) => `:!${page}`));
  return `commit ${git("rev-parse", "--short=8", "HEAD")}${changes === "" ? "" : " with uncommitted changes"}`;
}

async function run(setup: string): Promise<void> {
  console.log(setup);
  const failed = new Set<TableName>();
  for (const name of flags.only) {
    const startMs = performance.now();
    console.log(`\n== ${name}`);
    try {
      const { table, isComplete } = await measureInProcess(name, method);
      console.log(`\n${renderMarkdown(table)}\n`);
      for (const row of table.summary ?? []) console.log(row.join(" | "));
      if (!isComplete) failed.add(name);
      if (!isDryRun) write(name, table, setup);
    } catch (error) {
      console.error(error);
      failed.add(name);
    }
    console.log(`== ${name} took ${Math.round((performance.now() - startMs) / 1_000)} s`);
  }
  if (failed.size === 0) return;
  console.error(`Some tables are outdated or incomplete. Repeat them with --only ${[...failed].join()}`);
  process.exitCode = 1;
}

function write(name: TableName, table: Table, setup: string): void {
  const edit = (page: string, change: (text: string) => string): void => {
    const path = join(packageFolder(), page);
    writeFileSync(path, withBlock(change(readFileSync(path, "utf8")), { name: "setup", text: setup }));
  };
  const { summary } = table;
  edit(PAGES.tables, (page) => withBlock(page, { name, text: renderMarkdown(table) }));
  if (summary !== undefined) edit(PAGES.summary, (page) => withSummary(page, summary));
}
