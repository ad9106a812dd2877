// `ringhold plan`: capacity planning. Computes the number and size of nodes for given keys and call rates, or
// the free capacity of a running cluster.

import { Command } from "commander";
import { countOf, formatCount } from "../../base/text/text-table.ts";
import { formatBytes } from "../../base/text/units.ts";
import { describeCapacity } from "../../core/ring/usable-capacity.ts";
import { liveBytesOf } from "../../core/store/store.ts";
import { MEMORY_BYTES_MAX } from "../../server/options.ts";
import { type ConnectionOptions, httpOptions, withConnectionOptions } from "../connection.ts";
import { UsageError } from "../errors.ts";
import { amount, integer, option, size, withOptions } from "../options.ts";
import { collectView, ringMembersOf } from "../output/fetch-cluster-status.ts";
import { printJson, printLine, printMessage, printResult } from "../output/output.ts";
import { estimateCosts } from "../planning/call-costs.ts";
import { type CallCosts, type Capacity, estimateFreeCapacity, planCapacity } from "../planning/capacity.ts";
import { untilInterrupted } from "../process/signals.ts";

interface PlanOptions extends ConnectionOptions {
  readonly running?: boolean;
  readonly keys?: number;
  readonly key: number;
  readonly value: number;
  readonly reads: number;
  readonly writes: number;
  readonly survive: number;
  readonly memory: number;
  readonly measure?: boolean;
}

const GIB = 1024 ** 3;

export function planCommand(): Command {
  const command = new Command("plan").description("how many nodes a cache needs, and how large");
  withConnectionOptions(command, () => (command.opts<PlanOptions>().running ? "asks" : "none"));
  return withOptions(command, [
    option("--running", "show the free capacity of the running cluster"),
    option("--keys <count>", "how many keys, such as 50m", { parse: amount }),
    option("--value <size>", "average size of a value", { parse: size, fallback: 400, fallbackText: "400b" }),
    option("--key <size>", "average size of a key", { parse: size, fallback: 32, fallbackText: "32b" }),
    option("--reads <count>", "peak reads per second", { parse: amount, fallback: 0 }),
    option("--writes <count>", "peak sets, deletes and increments per second", {
      parse: amount,
      fallback: 0,
    }),
    option("--survive <count>", "nodes that may fail at once, 0 to 3", { parse: integer(0, 3), fallback: 1 }),
    option("--memory <size>", "largest memory budget for one node", {
      parse: size,
      fallback: 16 * GIB,
      fallbackText: "16gb",
    }),
    option("--measure", "measure the CPU cost of a call on this machine, which must be idle (takes 40 s)"),
  ]).action((options: PlanOptions) => (options.running ? showRoom(options) : plan(options)));
}

async function showRoom(options: PlanOptions): Promise<void> {
  const view = await collectView(options.server.seeds, httpOptions(options));
  const room = estimateFreeCapacity(
    ringMembersOf(view).flatMap((member) => {
      const store = view.answers.get(member.id)?.store;
      return store === undefined ? [] : { ...member, entries: store.entries, bytes: liveBytesOf(store) };
    }),
  );
  if (options.json) printJson(room ?? null);
  else if (room === undefined)
    printLine("The cluster holds too little data for an estimate: load some of your data and try again.");
  else {
    printLine(
      `${countOf(formatCount(room.keys), "key takes", "keys take")} ${(100 * room.usedShare).toFixed(0)} % of the memory.`,
    );
    printLine(`There is room for ${formatCount(room.moreKeys)} more like them; then entries are evicted.`);
    printLine(`Usable ${describeCapacity(room.capacity)}.`);
  }
}

async function plan(options: PlanOptions): Promise<void> {
  const { keys } = options;
  if (keys === undefined)
    throw new UsageError(
      "Give the expected number of keys, such as --keys 50m, or use --running to inspect a running cluster",
    );
  if (options.memory > MEMORY_BYTES_MAX)
    throw new UsageError(`--memory is at most ${formatBytes(MEMORY_BYTES_MAX)}: no node can store more`);
  let costs = estimateCosts(options.value);
  if (options.measure) {
    const { measureCosts } = await import("../planning/measure-cpu-cost.ts");
    // The fresh nodes would inherit the secret, and refuse the measuring clients.
    delete process.env.RINGHOLD_SECRET;
    await untilInterrupted(async (signal) => {
      costs = await measureCosts(options.value, { signal, onProgress: printMessage });
    });
  }
  const capacity = planCapacity({
    ...{ keys, keyBytes: options.key, valueBytes: options.value, costs },
    ...{ readsPerSecond: options.reads, writesPerSecond: options.writes },
    ...{ survive: options.survive, memoryBytesMax: options.memory },
  });
  if (capacity === undefined)
    throw new UsageError(
      "This needs more nodes than a ring can have: raise --memory, or use several clusters",
    );
  printResult(options, { ...capacity, costs }, ...linesOf(capacity, options, costs));
}

const REASONS = {
  copies: "the minimum for the number of replicas",
  memory: "needed to hold the data",
  calls: "needed to serve the call rate",
} as const satisfies Record<Capacity["because"], string>;

function linesOf(capacity: Capacity, { survive }: PlanOptions, costs: CallCosts): readonly string[] {
  const { nodes, replicas, because, entryBytes, memoryBytes, processBytes } = capacity;
  const { coreShare, inBytesPerSecond, outBytesPerSecond } = capacity;
  const failing = survive === 1 ? "Any one of them" : `Any ${survive} of them`;
  const missing = survive === 0 ? "" : `, while ${survive} ${survive === 1 ? "is" : "are"} missing`;
  const copies = countOf(replicas, "copy");
  const safety =
    survive === 0
      ? "A node's data is lost when it fails"
      : `${failing} may fail, and the others still handle all data and calls`;
  return [
    `${formatCount(nodes)} ${nodes === 1 ? "node" : `nodes, ${REASONS[because]}`}`,
    `${safety}: ${copies} of each key (--replicas ${replicas}).`,
    "",
    `memory   --memory ${memoryBytes / 1024 ** 2}mb, with which the process takes ${formatBytes(processBytes)}; an entry takes ${entryBytes} bytes`,
    `cores    ${(100 * coreShare).toFixed(0)} % of one core for calls: give each node a full core`,
    `network  ${formatBytes(inBytesPerSecond)}/s in and ${formatBytes(outBytesPerSecond)}/s out`,
    "",
    `These figures are per node${missing}. A read takes ${costs.readMicros.toFixed(0)} µs of CPU time across all nodes, a write ${costs.writeMicros.toFixed(0)} µs.`,
  ];
}
