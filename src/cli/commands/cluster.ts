// `ringhold cluster ...`: local clusters of real processes. `start` is in cluster-start.ts. The commands here
// act on a running cluster, which they find by its state directory, also from a subfolder.

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { Command } from "commander";
import { sleep } from "../../io/time/real-timers.ts";
import type { LocalCluster } from "../../local/local-cluster.ts";
import { STATE_DIRECTORY, stateFlag } from "../../local/state-directory.ts";
import { guessRefused } from "../default-server.ts";
import { option } from "../options.ts";
import { collectLocalView, processesOf } from "../output/fetch-cluster-status.ts";
import { widthOf } from "../output/fit-width.ts";
import { renderMembers } from "../output/members-table.ts";
import { paintFor, printMessage, printResult } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { changeLine } from "../output/rebalance-progress.ts";
import { withRemovalNote } from "../output/removal-note.ts";
import { renderPlan } from "../output/ring-table.ts";
import { namedCommand } from "../parse-command-signature.ts";
import { type SimulatedChange, simulate } from "../planning/simulate-ring-change.ts";
import type { LogsOptions } from "./cluster-logs.ts";
import { clusterStartCommand } from "./cluster-start.ts";

const PROGRESS_INTERVAL_MS = 500;
/** The subcommands that change nothing, and so may use a cluster above the package. */
const READING = ["status", "logs"];

interface StateOptions {
  readonly state: string;
  readonly json?: boolean;
}

interface ChangeOptions extends StateOptions {
  readonly dryRun?: boolean;
}

export function clusterCommand(): Command {
  return new Command("cluster")
    .description("run a local cluster of real processes")
    .addCommand(clusterStartCommand())
    .addCommand(
      withState(
        "status",
        "show the members, their processes, and whether a node can fail without data loss",
      ).action(showStatus),
    )
    .addCommand(withState("stop", "stop all nodes").action(stop))
    .addCommand(withDryRun(withState("add", "start one more node")).action(add))
    .addCommand(
      withDryRun(
        withState("remove <name>", "transfer a node's slots and stop it, or evict it if it is dead"),
      ).action(remove),
    )
    .addCommand(nodeAction("kill", "kill a node (SIGKILL)"))
    .addCommand(nodeAction("pause", "freeze a node (SIGSTOP)"))
    .addCommand(nodeAction("resume", "resume a paused node"))
    .addCommand(
      withState("restart <name>", "stop a node if it runs, and start it under the same name").action(restart),
    )
    .addCommand(
      withState("logs [name]", "print the logs of all nodes or of one, merged by time")
        .addOption(option("-f, --follow", "keep printing new lines until Ctrl-C"))
        .action(async (name: string | undefined, options: LogsOptions) =>
          (await import("./cluster-logs.ts")).showLogs(name, options),
        ),
    );
}

const PAST_TENSE = { kill: "killed", pause: "paused", resume: "resumed" } as const;

/** Builds a subcommand that calls the `LocalCluster` method of the same name on one node. */
function nodeAction(verb: keyof typeof PAST_TENSE, description: string): Command {
  return withState(`${verb} <name>`, description).action(async (name: string, options: StateOptions) => {
    const cluster = await openCluster(options);
    await cluster[verb](name);
    printDone(options, { [PAST_TENSE[verb]]: name });
  });
}

function withState(nameAndArguments: string, description: string): Command {
  return namedCommand(nameAndArguments, description)
    .addOption(
      option("--state <directory>", "the cluster's state directory", {
        fallback: STATE_DIRECTORY,
        fallbackText: `${STATE_DIRECTORY} in this folder or above it`,
      }),
    )
    .addOption(option("--json", "print JSON"))
    .hook("preAction", findState);
}

async function findState(command: Command): Promise<void> {
  if (command.getOptionValueSource("state") !== "default" || existsSync(STATE_DIRECTORY)) return;
  const { findStateDirectory } = await import("../../local/find-local-cluster.ts");
  const { path = STATE_DIRECTORY, isAbovePackage = false } = findStateDirectory() ?? {};
  if (isAbovePackage && !READING.includes(command.name()) && !command.opts<ChangeOptions>().dryRun)
    throw guessRefused(`the local cluster in ${path} is outside this package`, stateFlag(path).trim());
  command.setOptionValueWithSource("state", path, "config");
}

function withDryRun(command: Command): Command {
  return command.addOption(
    option("--dry-run", "only estimate how much data would move and how long it would take"),
  );
}

async function showStatus(options: StateOptions): Promise<void> {
  const cluster = await openCluster(options);
  const nodes = cluster.nodes();
  const view = await collectLocalView(cluster);
  const table = renderMembers(
    { ...view, processes: processesOf(cluster) },
    paintFor(process.stdout),
    widthOf(process.stdout),
  );
  printResult(options, { state: resolve(options.state), processes: nodes, status: view.asked }, ...table);
}

async function restart(name: string, options: StateOptions): Promise<void> {
  const cluster = await openCluster(options, { mayBeDown: true });
  await (await import("../output/discard-notes.ts")).noteDiscardOfRestart(cluster);
  const waiting = await withProgress(cluster, (onProgress) => cluster.restart(name, { onProgress }));
  if (waiting === "") return printDone(options, { restarted: name });
  const down = cluster.nodes().filter(({ state }) => state !== "running");
  const flag = stateFlag(options.state);
  const remedies = down.map(
    (node) => `  ringhold cluster ${node.state === "paused" ? "resume" : "restart"} ${node.name}${flag}`,
  );
  const waitsFor = down.map((node) => node.name);
  printResult(
    options,
    { restarted: name, waitsFor },
    `restarted ${name}, which waits for ${waitsFor.join(", ")}:`,
    ...remedies,
  );
}

async function stop(options: StateOptions): Promise<void> {
  const { stopOrphans } = await import("../../local/orphans.ts");
  const stopped = await stopOrphans(options.state);
  if (stopped.length === 0) {
    const cluster = await openCluster(options, { mayBeDown: true });
    stopped.push(...cluster.nodes().map((node) => node.name));
    await cluster.stop();
  }
  printDone(options, { stopped });
}

async function add(options: ChangeOptions): Promise<void> {
  const cluster = await openCluster(options);
  await (await import("../output/discard-notes.ts")).noteDiscardOfAdd(cluster, options.state);
  if (options.dryRun)
    return showPlan(cluster, { verb: "add", count: 1, names: [cluster.nextName()] }, options);
  const { name, address, pid } = await withProgress(cluster, (onProgress) => cluster.add({ onProgress }));
  printDone(options, { added: name, address, pid });
}

async function remove(name: string, options: ChangeOptions): Promise<void> {
  const cluster = await openCluster(options);
  if (options.dryRun) return showPlan(cluster, { verb: "remove", name }, options);
  await withProgress(cluster, () => withRemovalNote(name, () => cluster.remove(name)));
  printDone(options, { removed: name });
}

/** Runs `change`, and meanwhile shows on a terminal how far the nodes are with copying. */
async function withProgress<T>(
  cluster: LocalCluster,
  change: (print: (line: string) => void) => Promise<T>,
): Promise<T> {
  const progress = new Progress();
  const over = new AbortController();
  const follow = async (): Promise<void> => {
    while (process.stderr.isTTY && !over.signal.aborted) {
      const line = await collectLocalView(cluster).then(changeLine, () => undefined);
      progress.show(() => line ?? "");
      await sleep(PROGRESS_INTERVAL_MS, over.signal);
    }
  };
  const following = follow();
  try {
    return await change((line) => {
      progress.clear();
      printMessage(line);
    });
  } finally {
    over.abort();
    await following;
    progress.clear();
  }
}

/** Prints how much data a ring change would move, without applying the change. */
async function showPlan(
  cluster: LocalCluster,
  change: SimulatedChange,
  options: StateOptions,
): Promise<void> {
  const plan = await simulate(await collectLocalView(cluster), change);
  printResult(options, plan, ...renderPlan(plan));
}

async function openCluster({ state }: StateOptions, { mayBeDown = false } = {}): Promise<LocalCluster> {
  const { LocalCluster } = await import("../../local/local-cluster.ts");
  await (await import("../../local/orphans.ts")).checkNotElsewhere(state);
  return LocalCluster.open(state, { mayBeDown });
}

/** Prints the result of a subcommand: `killed node-3`, or `{"killed":"node-3"}` with `--json`. */
function printDone(options: StateOptions, done: Readonly<Record<string, unknown>>): void {
  const words = Object.entries(done).map(([what, which]) => `${what} ${String(which)}`);
  printResult(options, done, words.join(", ").replaceAll(",node", ", node"));
}
