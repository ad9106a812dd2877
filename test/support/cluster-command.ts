// Gives each test of `ringhold cluster` its own local cluster. The cluster's state is in a temporary folder.
// When the test ends, its processes are stopped and the folder is removed.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LocalNode } from "../../src/local/cluster-record.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";
import { waitFor } from "../../src/local/wait.ts";
import { COMMAND } from "./ensure-built.ts";
import { type CommandEnd, ringhold } from "./run-command.ts";

/** A cluster in the foreground, and what it has printed. */
export interface Foreground {
  readonly child: ChildProcess;
  readonly output: () => string;
}

/** The temporary state folder of one test's cluster. */
export class ClusterFolder {
  readonly #root = mkdtempSync(join(tmpdir(), "ringhold-test-"));
  readonly state = join(this.#root, "state");
  #foreground: ChildProcess | undefined;

  /** Runs `ringhold cluster ...args`. */
  run(...args: string[]): Promise<CommandEnd> {
    return ringhold(["cluster", ...args, "--state", this.state]);
  }

  /** Starts a cluster in the foreground, with three nodes by default. Resolves when they are ready. */
  startForeground(...args: string[]): Promise<Foreground> {
    const all = [COMMAND, "cluster", "start", "--nodes", "3", "--port", "0", "--state", this.state, ...args];
    return this.untilReady(spawn(process.execPath, all, { stdio: ["ignore", "pipe", "ignore"] }));
  }

  /** Waits until `child`, a command that starts a cluster, prints that its nodes are ready. */
  async untilReady(child: ChildProcess): Promise<Foreground> {
    this.#foreground = child;
    let output = "";
    child.stdout!.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
    const isReady = () => /nodes? ready in/.test(output);
    await waitFor(isReady, { what: "the cluster to be ready", timeoutMs: 60_000 });
    return { child, output: () => output };
  }

  /** Opens the cluster in this folder. @throws when there is none, or none of its processes runs */
  open(): LocalCluster {
    return LocalCluster.open(this.state);
  }

  nodes(): LocalNode[] {
    return this.open().nodes();
  }

  /** Stops the cluster's processes, and removes the folder. */
  async remove(): Promise<void> {
    this.#foreground?.kill("SIGKILL");
    await this.run("stop");
    rmSync(this.#root, { recursive: true, force: true });
  }
}

/** Resolves when the processes of these nodes have ended. */
export async function allGone(before: readonly LocalNode[]): Promise<void> {
  const isGone = (pid: number): boolean => {
    try {
      process.kill(pid, 0);
      return false;
    } catch {
      return true;
    }
  };
  await waitFor(() => before.every((node) => node.pid === undefined || isGone(node.pid)), {
    what: "all nodes to end",
  });
}
