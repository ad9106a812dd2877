// Runs one node until a signal, a stop request, a `leave` command, the exit of its owner or a bug stops it.
//
// The first SIGTERM, SIGINT or SIGHUP starts a graceful shutdown; a second signal exits at once with code 1.
// A node of a local cluster ignores Ctrl-C: its owner (the process that started the cluster) gets the same
// SIGINT and stops all nodes. A supervised node ignores repeated signals, because a terminal or a service
// manager may signal it in addition to its supervisor.

import { messageOf } from "../../base/errors.ts";
import type { NodeEvent } from "../../core/events.ts";
import { identifyProcessAsync, processStateAsync } from "../../io/os/os-process.ts";
import { readNow } from "../../io/time/clock.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import { onStopRequest } from "../../local/stop-request.ts";
import { openServer, type RunningServer } from "../../server/node.ts";
import { MEMORY_BYTES_DEFAULT } from "../../server/options.ts";
import { cpuQuota } from "../../server/resources/cpu-quota.ts";
import { memoryLimits } from "../../server/resources/memory-limits.ts";
import { type NodeFlags, nodeOptions, toUsageError } from "../node-options.ts";
import { printJson, printLine, printMessage } from "../output/output.ts";
import { hasSmallQuota, isSmallQuota, isStandalone, prepareForSmallQuota } from "./low-cpu-quota-startup.ts";
import { onSupervisorExit, reportToSupervisor } from "./supervisor-channel.ts";
import { hasSpareMemory, servingFlags, setV8Flags } from "./v8-flags.ts";

/** Interval at which a node checks that the process named by `--owner-pid` is still alive. */
const OWNER_CHECK_MS = 500;
/** How long a stopped node waits for its output to be read before it exits. */
const UNREAD_MS_MAX = 1_000;

/**
 * Runs a node, and resolves after its graceful shutdown.
 *
 * @throws {UsageError} for invalid flags; the node's own error if it cannot start or crashes
 */
export async function runNode(flags: NodeFlags): Promise<void> {
  const quota = cpuQuota();
  if (hasSmallQuota(quota, flags) && !(await prepareForSmallQuota(flags))) return;
  const onEvent = flags.supervised ? reportCluster : undefined;
  const hosting = { advertisedRedisPort: flags.advertiseRedisPort };
  const server = await openServer({ ...nodeOptions(flags), onEvent }, hosting).catch((error: unknown) => {
    throw toUsageError(error, flags.secretFile);
  });
  let isStopping = false;
  const stop = (): boolean => {
    if (isStopping) return false;
    isStopping = true;
    server.stop().catch((error: unknown) => printMessage(messageOf(error)));
    return true;
  };
  onStopRequest(stop);
  const forget = [stopOnSignals(stop, flags), stopWithOwner(server, flags.ownerPid)];
  if (flags.supervised) {
    forget.push(onSupervisorExit(stop));
    void reportToSupervisor("listening");
  }
  server.ready.then(
    () => announce(server, flags.json === true),
    // Ignore this rejection: if the node stops before it is ready, `server.ended` below reports why.
    () => {},
  );
  if (!isSmallQuota(quota)) await setV8Flags(servingFlags(process, mayGrowHeap(flags)));
  const problem = await server.ended;
  if (flags.supervised && !isStopping && problem === undefined) await reportToSupervisor("removed");
  for (const off of forget) off();
  // Force an exit later, in case unread stdout or stderr output keeps the process alive.
  setTimeout(() => process.exit(), UNREAD_MS_MAX).unref();
  if (problem !== undefined) throw problem;
}

function mayGrowHeap(flags: NodeFlags): boolean {
  return isStandalone(flags) && hasSpareMemory(flags.memory ?? MEMORY_BYTES_DEFAULT, memoryLimits());
}

function announce(server: RunningServer, isJson: boolean): void {
  const { id, url, redisAddress: redis } = server;
  if (isJson) printJson({ ready: true, id, url, ...(redis === undefined ? {} : { redis }) });
  else printLine(`ready ${id} ${url}${redis === undefined ? "" : ` redis://${redis}`}`);
}

function reportCluster({ type }: NodeEvent): void {
  if (type === "genesis") void reportToSupervisor("has cluster");
}

/**
 * Stops the node on a signal. Returns a function that removes the handlers.
 *
 * @param stop Starts the shutdown, and returns false if it had already started.
 */
function stopOnSignals(stop: () => boolean, { ownerPid, leaveOnStop, supervised }: NodeFlags): () => void {
  const onSignal = (): void => {
    const isFirst = stop();
    if (supervised) return;
    if (!isFirst) {
      printMessage("second signal received: exiting immediately");
      process.exit(1);
    }
    if (leaveOnStop)
      printMessage("leaving: transferring slots to the other nodes; a second signal exits immediately");
  };
  const onInterrupt = ownerPid === undefined ? onSignal : () => {};
  process.on("SIGTERM", onSignal).on("SIGHUP", onSignal).on("SIGINT", onInterrupt);
  return () => process.off("SIGTERM", onSignal).off("SIGHUP", onSignal).off("SIGINT", onInterrupt);
}

/** Stops the node when its owner process, if any, exits. Returns a function that cancels the check. */
function stopWithOwner(server: RunningServer, ownerPid: number | undefined): () => void {
  if (ownerPid === undefined) return () => {};
  const identified = identifyProcessAsync(ownerPid);
  let isCancelled = false;
  // Align the checks to the wall clock, so that all nodes notice the exit of their parent at the same moment.
  // A node that stopped before the others would needlessly transfer its data to them.
  const schedule = () => setTimeout(check, OWNER_CHECK_MS - (readNow().wallMs % OWNER_CHECK_MS)).unref();
  const check = async (): Promise<void> => {
    const owner = await identified;
    const isAlive = owner !== undefined && (await processStateAsync(owner)) !== "gone";
    if (isCancelled) return;
    if (isAlive) {
      timer = schedule();
      return;
    }
    // The owner has exited, so the other nodes of its cluster are stopping too. None of them can take over
    // this node's data, so limit the graceful shutdown to 2 s.
    setTimeout(() => process.exit(0), 2_000).unref();
    server.stop().catch(() => process.exit(1));
  };
  let timer = schedule();
  return () => {
    isCancelled = true;
    clearTimeout(timer);
  };
}
