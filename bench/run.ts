// `npm run bench -- NAME [ARGUMENTS]` builds the project and runs one benchmark. Without a name, it runs
// ring, store and codec. `list` prints each name with the first sentence of the benchmark's file.

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { packageFolder } from "../src/local/package-folder.ts";

/** Subcommands of `ringhold bench`, with what they measure. `placement` runs its `ring`. */
const SHIPPED: Readonly<Record<string, string>> = {
  load: "One type of call or a mix on one cluster, in a closed or open loop",
  failover: "The effect on calls when a node is killed",
  rebalance: "The effect on calls when nodes are added and removed",
  placement: "The balance of copies, and how many a join or a removal moves",
};
const DEFAULTS = ["ring", "store", "codec"] as const;

interface Benchmark {
  readonly name: string;
  readonly about: string;
  /** The arguments to pass to the `node` executable. */
  readonly command: readonly string[];
}

const root = packageFolder();

function listBenchmarks(): Benchmark[] {
  const own = readdirSync(join(root, "bench"))
    .filter((file) => file.endsWith(".ts") && file !== "run.ts")
    .map((file) => {
      const name = file.slice(0, -".ts".length);
      const about = firstSentence(readFileSync(join(root, "bench", file), "utf8"));
      return { name, about, command: [join(".tools", "bench", `${name}.js`)] };
    });
  const shipped = Object.entries(SHIPPED).map(([name, about]) => ({
    name,
    about,
    command: [join("dist", "src", "cli", "main.js"), "bench", name === "placement" ? "ring" : name],
  }));
  return [...own, ...shipped];
}

function firstSentence(source: string): string {
  const header = source.replaceAll(/\n?^\/\/ ?/gm, " ");
  return /^.*?(?:[.?](?= )|$)/m.exec(header)?.[0].trim() ?? "";
}

/** Runs a command, and exits this process if the command fails. */
function run(program: string, args: readonly string[]): void {
  const { status } = spawnSync(program, args, { cwd: root, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}

const [name, ...args] = process.argv.slice(2);
const benchmarks = listBenchmarks();
const names: readonly string[] = name === undefined ? DEFAULTS : [name];
const chosen = benchmarks.filter((benchmark) => names.includes(benchmark.name));
if (chosen.length === 0) {
  if (name !== "list") process.stderr.write(`There is no benchmark ${name}. These exist:\n`);
  for (const each of benchmarks) process.stdout.write(`${each.name.padEnd(16)}${each.about}\n`);
  process.exitCode = name === "list" ? 0 : 2;
} else {
  run("npm", ["run", "--silent", "tools"]);
  for (const { command } of chosen) run(process.execPath, [...command, ...args]);
}
