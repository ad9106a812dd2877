// `ringhold bench ...`: the flags of the benchmarks in `src/benchmarks`, which need no running cluster.

import { Command } from "commander";
import {
  commandWith,
  count,
  type Flags,
  flag,
  listOf,
  NON_NEGATIVE,
  oneOf,
  POSITIVE,
  SIZE,
  seconds,
  text,
  toggle,
  type Values,
} from "../../benchmarks/flags.ts";
import { CLIENT_NAMES, OPERATIONS, SUBJECT_NAMES } from "../../benchmarks/load/client-interface.ts";
import { operationsOf, parseMix } from "../../benchmarks/load/mix.ts";
import { WRITE_MODES } from "../../core/messages/values.ts";
import { EXIT, QuietExit, UsageError } from "../errors.ts";
import { addressList } from "../options.ts";

/** Each node or client process takes memory, and all run on this machine. */
const PROCESSES_MAX = 64;
const NODES = flag(
  "nodes of the fresh cluster; `ringhold bench ring` compares several sizes",
  count(PROCESSES_MAX),
  "3",
);
const REPLICAS = flag("copies of each key", count(7), "3");
const JSON_FLAG = toggle("print the results as JSON");
const TIMEOUT = "a call that takes longer counts as failed";
const UNITS = "\nCounts, sizes and times take units: 3k, 1kb, 500ms.";

const LOAD = {
  operation: flag(`${OPERATIONS.join(", ")} (default: get)`, oneOf(OPERATIONS)),
  mix: flag(
    "several operations by weight instead, such as get:65,delete:22,set:13. add sets a key only if it is absent; increment has keys of its own",
    { name: "name:weight,...", parse: parseMix },
  ),
  zipf: flag("skew of the keys' popularity, such as 1.2; 0 is uniform", NON_NEGATIVE, "0"),
  outstanding: flag("concurrent calls", count(), "64"),
  rate: flag("make this many calls a second instead (open loop)", POSITIVE),
  processes: flag(
    "client processes, which share --outstanding or --rate. Several schedule --rate at random (Poisson) and send every 4 ms, which counts as latency",
    count(PROCESSES_MAX),
    "1",
  ),
  timeout: flag(`${TIMEOUT} (default: 5 for ringhold, none for ioredis)`, seconds()),
  valueBytes: { ...flag("size of a value", SIZE, "100"), alias: "--bytes" },
  keys: flag("different keys", count(), "100k"),
  batch: flag("keys per getMany and setMany", count(), "100"),
  write: flag(WRITE_MODES.join(", "), oneOf(WRITE_MODES), "quorum"),
  nodes: NODES,
  replicas: flag("copies of each key in the fresh cluster (default: 3)", count(7)),
  seconds: flag("measured time", seconds(), "5"),
  warmup: flag("warm-up time", seconds(0), "2"),
  client: flag(CLIENT_NAMES.join(", "), oneOf(CLIENT_NAMES), "ringhold"),
  server: flag(
    "use these running servers instead of a fresh cluster, as another cache's client must. Their CPU time is not measured. The keys expire after two minutes plus twice the length of the run",
    { name: "addresses", parse: addressList },
  ),
  json: JSON_FLAG,
};

const REBALANCE = {
  keys: flag("number of keys", count(), "1m"),
  valueBytes: flag("size of a value", SIZE, "100"),
  nodes: NODES,
  replicas: { ...REPLICAS, alias: "--copies" },
  rate: flag("calls a second", count(), "2000"),
  quietSeconds: flag("pause around each step", seconds(), "8"),
  steps: flag(
    "add, remove, add:3 or remove:3 for several nodes at once, replace for all of them, and for Ringhold kill (SIGKILL) and restart",
    listOf(text("step")),
    "add,remove",
  ),
  zones: flag("deal the nodes to this many zones in turn (Ringhold only)", count()),
  full: flag(
    "give each node this much memory and snapshots, pin the keys, and keep the cache full with others (Ringhold only)",
    SIZE,
  ),
  timeout: flag(TIMEOUT, seconds(), "1"),
  only: flag(
    "redis moves key by key, and valkey-atomic by atomic slot migration. They need valkey-server or redis-server (or its path in VALKEY_SERVER), and the package ioredis",
    listOf(oneOf(SUBJECT_NAMES)),
    SUBJECT_NAMES.join(),
  ),
  svg: flag('where the chart goes; "" for none', text("file"), "rebalance.svg"),
  json: JSON_FLAG,
};

const FAILOVER = {
  rate: flag("calls a second", POSITIVE, "2000"),
  keys: flag("different keys (default: a new one for each set)", count()),
  valueBytes: flag("size of a value", SIZE, "5"),
  replicas: REPLICAS,
  timeout: flag(`${TIMEOUT}; an application's limit is 1`, seconds(), "5"),
  quick: toggle("skip the one-minute run with Redis Cluster's default node timeout"),
  only: flag("ringhold or redis", oneOf(["ringhold", "redis"])),
};

const RING = {
  nodes: flag(
    "the sizes to compare, up to 1023; 3+3+1 has zones of these sizes. A node joins a smallest zone, or is removed from a largest",
    listOf({ name: "size", parse: parseZoneSizes }),
    "5,10,50",
  ),
  replicas: REPLICAS,
  zones: flag(
    "spread the nodes evenly over this many zones (default: each is a machine of its own)",
    count(),
  ),
  weights: flag("the weights of node-1, node-2 and so on (default: 1)", listOf(count(64))),
  svg: flag("draw the slots by owner, and which of them move", text("file")),
  json: toggle("print the results as JSON, with shares from 0 to 1"),
};

export function benchCommand(): Command {
  const command = new Command("bench").description("run benchmarks, most of them on a fresh local cluster");
  const add = <Table extends Flags>(
    name: string,
    flags: Table,
    run: (values: Values<Table>) => Promise<void>,
  ) => {
    const benchmark = commandWith(name, flags).addHelpText("after", UNITS).action(run);
    command.addCommand(benchmark);
    return benchmark;
  };
  add("load", LOAD, load).description(
    "measure throughput and latency on a fresh cluster, or on a running one (--server)",
  );
  add("rebalance", REBALANCE, rebalance).description(
    "add and remove nodes under load, and compare with Redis Cluster if it is installed",
  );
  add("failover", FAILOVER, failover).description(
    "kill a node under load, and compare with Redis Cluster if it and ioredis are installed",
  );
  add("ring", RING, ring).description(
    "compute how even the ring is, and how many copies a join or removal moves; needs no cluster",
  );
  // The child processes of the benchmarks.
  for (const child of [
    new Command("client").action(async () => (await import("../../benchmarks/load/fleet.ts")).serveClient()),
    new Command("subject").action(async () =>
      (await import("../../benchmarks/rebalance/run.ts")).serveSubject(),
    ),
  ])
    command.addCommand(child, { hidden: true });
  // The fresh nodes would inherit the secret, and refuse the benchmark's clients.
  return command.hook("preAction", () => {
    delete process.env.RINGHOLD_SECRET;
  });
}

async function load(flags: Values<typeof LOAD>): Promise<void> {
  const { mix, client, server, zipf, processes, valueBytes, keys, outstanding, batch, rate } = flags;
  const operation = mix ?? flags.operation ?? "get";
  if (mix !== undefined && flags.operation !== undefined)
    throw new UsageError("Give either --operation or --mix, not both");
  if (rate === undefined && outstanding < processes)
    throw new UsageError(
      `--outstanding must be at least --processes, which share it, received ${outstanding}`,
    );
  if (operationsOf(operation).includes("setAndWait") && !client.startsWith("ioredis"))
    throw new UsageError(
      `--operation setAndWait needs --client ioredis or ioredis+auto, received ${client}: for Ringhold, use --operation set with --write quorum or all`,
    );
  if (flags.replicas !== undefined && server !== undefined)
    throw new UsageError("--replicas is for a fresh cluster: the servers of --server have their own setting");
  if (server === undefined && client !== "ringhold" && client !== "null")
    throw new UsageError(`--client ${client} needs --server: the benchmark starts only Ringhold servers`);
  const times = { warmupMs: flags.warmup, measureMs: flags.seconds };
  const work = { operation, zipf, processes, valueBytes, keys, outstanding, batch, rate, ...times };
  const { runLoad } = await import("../../benchmarks/load.ts");
  await runLoad(work, { ...flags, timeoutMs: flags.timeout });
}

async function rebalance(flags: Values<typeof REBALANCE>): Promise<void> {
  const { checkSteps, parseStep } = await import("../../benchmarks/rebalance/steps.ts");
  const { keys, valueBytes, nodes, zones, replicas: copies, rate, full: fullBytes } = flags;
  const cluster = { keys, valueBytes, nodes, zones, copies, fullBytes, callTimeoutMs: flags.timeout };
  const steps = asUsage(() => flags.steps.map(parseStep));
  asUsage(() => checkSteps({ ...cluster, steps }));
  const { quietSeconds: quietMs, only: subjects, svg: svgFile, json: isJson } = flags;
  const { runRebalance } = await import("../../benchmarks/rebalance/run.ts");
  if (!(await runRebalance({ ...cluster, rate, steps, quietMs, subjects, svgFile, isJson })))
    throw new QuietExit(EXIT.failed);
}

async function failover(flags: Values<typeof FAILOVER>): Promise<void> {
  const { runFailover } = await import("../../benchmarks/failover.ts");
  await runFailover({ ...flags, timeoutMs: flags.timeout });
}

async function ring({
  nodes,
  zones,
  replicas,
  weights = [],
  svg = "",
  json,
}: Values<typeof RING>): Promise<void> {
  const { layoutsOf, runRing } = await import("../../benchmarks/ring/run.ts");
  const layouts = asUsage(() => layoutsOf(nodes, zones));
  if (!(await runRing({ layouts, replicas, weights, svgFile: svg, isJson: json })))
    throw new QuietExit(EXIT.failed);
}

/** Parses one size of a ring, such as `10` or `3+3+1`. */
function parseZoneSizes(size: string): number[] {
  // In a list, 1,024 would be two sizes.
  if (/^0\d/.test(size)) throw new Error("It is a list: write a size without a comma.");
  return size.split("+").map(count().parse);
}

function asUsage<T>(check: () => T): T {
  try {
    return check();
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}
