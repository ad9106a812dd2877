// The supervisor of `ringhold node --cores`: runs one node process per core, and restarts those that exit,
// with exponential backoff. The nodes share its stdout and stderr.
//
// - A node that an operator has removed from the ring is not restarted.
// - If a node fails before it has ever listened, its configuration is wrong: all nodes are stopped.
// - A signal stops all nodes together, and a second signal kills them. If the supervisor itself is killed,
//   the nodes notice (`supervisor-channel.ts`) and stop gracefully. Windows kills them with it.

import { type ChildProcess, spawn } from "node:child_process";
import { monotonicMs } from "../../io/time/clock.ts";
import { setTimeout, sleep } from "../../io/time/real-timers.ts";
import { commandFile, nodeEnvironment } from "../../local/node-process.ts";
import { stopMsMax } from "../../local/stop-processes.ts";
import { requestStop } from "../../local/stop-request.ts";
import { createLogger, type NodeLogger } from "../../server/observability/logger.ts";
import { EXIT } from "../errors.ts";
import { checkNodeFlags, type NodeFlags, nodeArguments } from "../node-options.ts";
import { CORES_MAX, TIMEOUT_MS_MAX } from "../options.ts";
import { printMessage } from "../output/output.ts";
import { type CoreNode, coreNodes } from "./per-core-node-flags.ts";
import { untilInterrupted } from "./signals.ts";
import type { NodeReport } from "./supervisor-channel.ts";
import { usableCores } from "./usable-cores.ts";
import { givenV8Flags } from "./v8-flags.ts";

const BACKOFF_MS_MIN = 100;
/** Longest delay before a restart. Well below the 60 s after which the cluster evicts a dead node. */
const BACKOFF_MS_MAX = 10_000;
/** A node that ran for this long was healthy, and its backoff starts again from the minimum. */
const HEALTHY_MS = 30_000;
/** Polling interval for a node that cannot start until another supervised node is part of a cluster. */
const POLL_MS = 50;

/** How a node process ended. */
interface NodeExit {
  /** The exit code, the signal, or why the process could not be started. */
  readonly reason: number | string;
  readonly reports: ReadonlySet<NodeReport>;
}

/**
 * Runs one node process per core, until a signal arrives or all of them have been removed from the cluster.
 *
 * @throws {UsageError} for invalid flags
 * @throws {Error} if a node cannot start, or fails during the shutdown
 */
export async function runSupervisor(flags: NodeFlags, cores: number | "all"): Promise<void> {
  const nodes = coreNodes(flags, cores === "all" ? Math.min(CORES_MAX, usableCores()) : cores);
  for (const { joining } of nodes) await checkNodeFlags(joining);
  const supervisor = new Supervisor(flags);
  await untilInterrupted(
    (signal) => supervisor.run(nodes, signal),
    () => {
      printMessage("second signal received: killing the nodes");
      supervisor.kill();
      process.exit(EXIT.failed);
    },
  );
}

class Supervisor {
  readonly #logger: NodeLogger;
  readonly #stopMsMax: number;
  readonly #v8Flags = givenV8Flags(process);
  /** The running node processes, each with the reports (such as "listening") that it has sent over IPC. */
  readonly #running = new Map<ChildProcess, ReadonlySet<NodeReport>>();
  readonly #stopping = new AbortController();
  /**
   * If true, nodes always restart with their `joining` flags. Set once the `--bootstrap` node has created the
   * cluster, or an operator has removed a node. Both events show that a cluster already exists.
   */
  #isFoundingOver = false;
  /** The first failure, which becomes the error of the command. */
  #failure: string | undefined;

  constructor(flags: NodeFlags) {
    this.#logger = createLogger(flags.logLevel, "supervisor");
    this.#stopMsMax = stopMsMax(nodeArguments(flags), flags.data !== undefined);
  }

  async run(nodes: readonly CoreNode[], interrupted: AbortSignal): Promise<void> {
    interrupted.addEventListener("abort", () => this.#stop());
    await Promise.all(nodes.map((node) => this.#keepRunning(node)));
    if (this.#failure !== undefined) throw new Error(this.#failure);
  }

  kill(): void {
    for (const child of this.#running.keys()) child.kill("SIGKILL");
  }

  async #keepRunning(node: CoreNode): Promise<void> {
    const { address } = node;
    const { signal } = this.#stopping;
    let backoffMs = BACKOFF_MS_MIN;
    let hasListened = false;
    while (!signal.aborted) {
      const hasCluster = [...this.#running.values()].some((reports) => reports.has("has cluster"));
      const flags = hasCluster || this.#isFoundingOver ? node.joining : node.founding;
      if (flags === undefined) {
        await sleep(POLL_MS);
        continue;
      }
      const startMs = monotonicMs();
      const { reason, reports } = await this.#runOnce(flags);
      hasListened ||= reports.has("listening");
      if (flags.bootstrap && reports.has("has cluster")) this.#isFoundingOver = true;
      if (signal.aborted) {
        // Ignore the exit code of a node that was not listening yet: it had no handler for the stop signal.
        if (reason !== 0 && reports.has("listening"))
          this.#failure ??= `The node at ${address} did not stop gracefully (${reason}): see its log`;
      } else if (reports.has("removed")) {
        this.#isFoundingOver = true;
        this.#logger.info({ address }, "a node was removed from the cluster, and is not restarted");
        return;
      } else if (!hasListened && typeof reason === "number") {
        this.#failure = `The node at ${address} could not start, so all nodes were stopped`;
        this.#stop();
      } else {
        if (monotonicMs() - startMs >= HEALTHY_MS) backoffMs = BACKOFF_MS_MIN;
        this.#logger.warn({ address, reason, backoffMs }, "a node exited, and is restarted");
        await sleep(backoffMs, signal);
        backoffMs = Math.min(BACKOFF_MS_MAX, 2 * backoffMs);
      }
    }
  }

  async #runOnce(flags: NodeFlags): Promise<NodeExit> {
    const args = [...this.#v8Flags, commandFile(), "node", "--supervised", ...nodeArguments(flags)];
    const child = spawn(process.execPath, args, {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
      env: nodeEnvironment(),
    });
    const reports = new Set<NodeReport>();
    this.#running.set(child, reports);
    this.#logger.info({ address: flags.listen, nodePid: child.pid }, "started a node");
    child.on("message", (report) => reports.add(report as NodeReport));
    const reason = await new Promise<number | string>((resolve) => {
      // Wait for "close", not "exit": only "close" comes after the child's last IPC message.
      child.on("close", (code, signal) => resolve(code ?? String(signal)));
      child.on("error", ({ message }) => resolve(message));
    });
    this.#running.delete(child);
    return { reason, reports };
  }

  #stop(): void {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    for (const child of this.#running.keys())
      if (child.pid !== undefined) requestStop(child.pid, () => child.kill("SIGTERM"));
    setTimeout(() => this.kill(), Math.min(this.#stopMsMax, TIMEOUT_MS_MAX)).unref();
  }
}
