// What does a cluster of hundreds of nodes cost, and how fast do membership changes spread?
//
//   rest   CPU time and packets of one idle node, whose peers are lightweight fakes
//   news   in the simulator: how soon all nodes learn of a join, leave or crash, and any false alarms
//
// Baseline: five nodes. Goals at 300 nodes: an idle node needs under 5 % of a core and 500 packets a second,
// every change reaches all nodes within 3 s, and no live node is declared dead.
//
// Run with `npm run bench -- scale --help`.

import { execFileSync } from "node:child_process";
import { parseArgs } from "node:util";
import { parsePositiveInteger } from "../../src/benchmarks/arguments.ts";
import { measureRest } from "./scale/rest.ts";

const HELP = `npm run bench -- scale [options]

  --members A,B     sizes of the cluster (default 5,20,50,100,300)
  --print A,B       only these tables: rest, news
  --seconds S       for which each node at rest is watched, after twice as long (default 8)
  --seeds N         seeds of the simulator at each size (default 1)
  --news N          joins, leaves and deaths in each of them (default 10)
`;

const { values } = parseArgs({
  options: {
    members: { type: "string", default: "5,20,50,100,300" },
    print: { type: "string", default: "rest,news" },
    seconds: { type: "string", default: "8" },
    seeds: { type: "string", default: "1" },
    news: { type: "string", default: "10" },
    help: { type: "boolean", default: false },
  },
});

async function printRest(sizes: readonly number[], seconds: number): Promise<void> {
  console.log("a node at rest   % of a core   packets a second   MiB");
  for (const members of sizes) {
    const times = { settleMs: 2_000 * seconds, measureMs: 1_000 * seconds };
    const { cpuPercent, packets, residentMib } = await measureRest(members, times);
    const columns = [
      `${members} members`.padEnd(14),
      cpuPercent.toFixed(1).padStart(14),
      (packets?.toFixed(0) ?? "unknown").padStart(19),
      residentMib.toFixed(0).padStart(6),
    ];
    console.log(columns.join(""));
  }
}

function printNews(): void {
  const { members, seeds, news } = values;
  const args = ["run", "--silent", "sim", "--", "--nodes", members, "--seeds", seeds, "--news", news];
  execFileSync("npm", args, { stdio: "inherit" });
}

if (values.help) {
  console.log(HELP);
} else {
  const sizes = values.members.split(",").map((size) => parsePositiveInteger("members", size));
  const tables = values.print.split(",");
  if (tables.includes("rest")) await printRest(sizes, parsePositiveInteger("seconds", values.seconds));
  if (tables.includes("news")) printNews();
}
