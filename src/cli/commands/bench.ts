// `ringhold bench ...`: benchmarks that need no running cluster. Each parses its own options; this file only
// dispatches to them and shows their usage as help.

import { Command } from "commander";
import { FAILOVER_USAGE, LOAD_USAGE, REBALANCE_USAGE, RING_USAGE } from "../../benchmarks/usage.ts";
import { QuietExit } from "../errors.ts";

/** The subcommands of `ringhold bench`. Each `load` lazily imports the function that runs the benchmark. */
const BENCHMARKS = [
  {
    name: "load",
    description: "measure throughput and latency on a fresh cluster, or on a running one (--server)",
    usage: LOAD_USAGE,
    load: async () => (await import("../../benchmarks/load.ts")).runLoad,
  },
  {
    name: "rebalance",
    description: "add and remove nodes under load, and compare with Redis Cluster if it is installed",
    usage: REBALANCE_USAGE,
    load: async () => (await import("../../benchmarks/rebalance/run.ts")).runRebalance,
  },
  {
    name: "failover",
    description: "kill a node under load, and compare with Redis Cluster if it and ioredis are installed",
    usage: FAILOVER_USAGE,
    load: async () => (await import("../../benchmarks/failover.ts")).runFailover,
  },
  {
    name: "ring",
    description:
      "compute how even the ring is, and how many copies a join or removal moves; needs no cluster",
    usage: RING_USAGE,
    load: async () => (await import("../../benchmarks/ring/run.ts")).runRing,
  },
];

export function benchCommand(): Command {
  const command = new Command("bench").description("run benchmarks, most of them on a fresh local cluster");
  // Hidden subcommand: the client process that a benchmark forks.
  command.addCommand(
    new Command("client").argument("<task>").action(async (task: string) => {
      const { runClient } = await import("../../benchmarks/load/client-process.ts");
      await runClient(task);
    }),
    { hidden: true },
  );
  for (const { name, description, usage, load } of BENCHMARKS) {
    command.addCommand(
      new Command(name)
        .description(description)
        .argument("[options...]", "options of the benchmark")
        .allowUnknownOption()
        .configureHelp({ formatHelp: () => usage })
        .action(async (options: readonly string[]) => {
          // The fresh nodes would inherit the secret, and refuse the benchmark's clients.
          delete process.env.RINGHOLD_SECRET;
          const run = await load();
          const exitCode = await run(options);
          if (exitCode !== 0) throw new QuietExit(exitCode);
        }),
    );
  }
  return command;
}
