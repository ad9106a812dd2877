// Starts, signals and stops the processes of a local cluster. A process is signalled only if its start time
// matches the recorded one, which guards against PID reuse.

import type { ClusterRecord } from "./cluster-record.ts";
import { spawnNode } from "./node-process.ts";
import { CAN_PAUSE } from "./process-table.ts";
import { advertisedAddressOf, LocalClusterError, livingNodes, type NodeEntry } from "./state-directory.ts";
import { stopMsMax, stopProcesses } from "./stop-processes.ts";

/** Controls the node processes of one cluster. */
export class NodeControl {
  readonly #record: ClusterRecord;

  constructor(record: ClusterRecord) {
    this.#record = record;
  }

  /**
   * Starts all nodes. Without snapshots, the first node creates the cluster, and the others join it. With
   * snapshots, every node gets all nodes as seeds. That way, a first node that has lost its snapshot does not
   * create a new, empty cluster.
   */
  startAll(): void {
    const { nodes, dataDirectory } = this.#record.readOrThrow();
    const [founder, ...others] = nodes;
    const all = nodes.map(advertisedAddressOf);
    const isTogether = dataDirectory !== undefined && others.length > 0;
    this.start(founder!, isTogether ? all : []);
    for (const node of others) this.start(node, isTogether ? all : [advertisedAddressOf(founder!)]);
  }

  /** Starts the node's process. By default it joins the running nodes, or creates a cluster if none runs. */
  start(entry: NodeEntry, givenSeeds?: readonly string[]): void {
    const state = this.#record.readOrThrow();
    const running = livingNodes(state, this.#record.processes).filter((node) => node.name !== entry.name);
    const child = spawnNode(entry, {
      state,
      seeds: givenSeeds ?? running.map(advertisedAddressOf),
      logFile: this.#record.directory.logFile(entry.name),
    });
    const process = this.#record.processes.add(child);
    try {
      this.#record.update((now) => ({
        ...now,
        nodes: now.nodes.map((node) => (node.name === entry.name ? { ...entry, process } : node)),
      }));
    } catch (error) {
      // No later command could find this process.
      child.kill("SIGKILL");
      throw error;
    }
  }

  signal(name: string, signal: NodeJS.Signals): void {
    if (!CAN_PAUSE && (signal === "SIGSTOP" || signal === "SIGCONT"))
      throw new LocalClusterError("Windows cannot pause or resume a node: use `ringhold cluster kill`");
    const { pid } = this.#record.node(name);
    if (pid === undefined || !this.#record.processes.signal(pid, signal)) {
      throw new LocalClusterError(
        `${name} is not running: start it with \`ringhold cluster restart ${name}\`. Its log ends with: ${this.#record.directory.logTail(name, 1)}`,
      );
    }
  }

  async stop(matches: (node: NodeEntry) => boolean): Promise<void> {
    const state = this.#record.read();
    if (state === undefined) return;
    const processes = state.nodes.filter(matches).flatMap((node) => node.process ?? []);
    await stopProcesses(
      processes,
      stopMsMax(state.nodeArguments, state.dataDirectory !== undefined),
      this.#record.processes,
    );
  }
}
