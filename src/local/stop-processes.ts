// Stops node processes together, and kills those that exceed the time limit of their shutdown.

import { parseDurationSetting } from "../base/text/units.ts";
import type { ProcessIdentity } from "../io/os/os-process.ts";
import { resolveNodeOptions } from "../server/options.ts";
import { CAN_PAUSE, type ProcessTable } from "./process-table.ts";
import { requestStop } from "./stop-request.ts";
import { waitFor } from "./wait.ts";

/** Time allowed for a stopping node to finish its calls and close its connections. It needs 1 to 2 s. */
const DRAIN_MS = 10_000;
/** Extra time for a node that writes a final snapshot. */
const SNAPSHOT_MS = 60_000;
/** Time allowed for a node with `--leave-on-stop` to transfer its data. `--stop-timeout` does not apply. */
const LEAVE_MS = 300_000;

/** Returns the longest time that a graceful shutdown may take for a node with these arguments. */
export function stopMsMax(nodeArguments: readonly string[], hasData: boolean): number {
  const given = nodeArguments.findLast((_, index) => nodeArguments[index - 1] === "--stop-timeout") ?? "";
  const stopTimeout = parseDurationSetting(given).ms;
  const handoverMs = nodeArguments.includes("--leave-on-stop")
    ? LEAVE_MS
    : (stopTimeout ?? resolveNodeOptions({}, () => "node").stopTimeoutMs);
  return handoverMs + DRAIN_MS + (hasData ? SNAPSHOT_MS : 0);
}

/**
 * Stops the node processes, and resolves when all have exited. All are asked at the same moment, because
 * a node that stops before the others would needlessly transfer its data to them.
 */
export async function stopProcesses(
  processes: readonly ProcessIdentity[],
  timeoutMs: number,
  table: ProcessTable,
): Promise<void> {
  const isLiving = (each: ProcessIdentity): boolean => table.state(each) !== "gone";
  const living = processes.filter(isLiving);
  for (const { pid } of living) requestStop(pid, () => table.signal(pid, "SIGTERM"));
  // A paused process handles the request only after it is resumed.
  if (CAN_PAUSE) for (const { pid } of living) table.signal(pid, "SIGCONT");
  const areGone = () => !living.some(isLiving);
  try {
    await waitFor(areGone, { what: "the nodes to stop", timeoutMs, intervalMs: 10 });
  } catch {
    for (const { pid } of living.filter(isLiving)) table.signal(pid, "SIGKILL");
    await waitFor(areGone, { what: "the killed nodes to be gone", intervalMs: 10 });
  }
}
