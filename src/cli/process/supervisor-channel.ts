// The node's end of the IPC channel to the supervisor of `ringhold node --cores`. The operating system closes
// the channel when the supervisor exits for any reason, so no node outlives it.

/** What a node tells its supervisor. `removed`: it has left the ring on an operator's command. */
export type NodeReport = "listening" | "has cluster" | "removed";

/** Resolves once the report is sent, or the supervisor turns out to be gone. */
export function reportToSupervisor(report: NodeReport): Promise<void> {
  return new Promise((resolve) => {
    if (process.send === undefined) resolve();
    else process.send(report, () => resolve());
  });
}

/** Calls `listener` when the supervisor exits, or at once if it has. Returns a function that cancels that. */
export function onSupervisorExit(listener: () => void): () => void {
  if (process.connected) process.once("disconnect", listener);
  else listener();
  return () => process.off("disconnect", listener);
}
