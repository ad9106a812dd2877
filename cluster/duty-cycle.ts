// Pauses and resumes a process repeatedly with SIGSTOP and SIGCONT, to simulate CPU starvation or long
// garbage collection pauses.

import type { LocalCluster } from "../src/local/local-cluster.ts";

/** How long the process is paused, and how long it runs, in each cycle. */
export interface DutyCycle {
  readonly stopMs: number;
  readonly goMs: number;
}

/** Starts pausing and resuming the node. Returns a function that ends this and leaves the node running. */
export function startDutyCycle(
  cluster: Pick<LocalCluster, "pause" | "resume">,
  name: string,
  { stopMs, goMs }: DutyCycle,
): () => void {
  let isStopped = false;
  let timer: NodeJS.Timeout | undefined;
  const turn = (): void => {
    isStopped = !isStopped;
    if (isStopped) cluster.pause(name);
    else cluster.resume(name);
    timer = setTimeout(turn, isStopped ? stopMs : goMs);
  };
  turn();
  return () => {
    clearTimeout(timer);
    if (isStopped) cluster.resume(name);
  };
}
