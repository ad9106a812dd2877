// Runs one node as a child process, for benchmarks and fuzzers that need its process id and addresses. For a
// whole cluster with a state directory, see `src/local/local-cluster.ts`.

import { type ChildProcess, spawn } from "node:child_process";
import { commandFile } from "../src/local/node-process.ts";
import { LocalClusterError } from "../src/local/state-directory.ts";

/** A node that runs as a child process and is ready for clients. */
export interface NodeProcess {
  readonly child: ChildProcess;
  readonly pid: number;
  /** The `host:port` on which the node serves clients, peers and HTTP. */
  readonly address: string;
  /** `host:port` of the node's Redis server; `undefined` if it has none. */
  readonly redisAddress: string | undefined;
  /** Kills the node with SIGKILL, and resolves once the process has exited. */
  kill(): Promise<void>;
}

/**
 * Starts `ringhold node` on any free port of 127.0.0.1 and waits until it is ready. It logs errors only, to
 * this process's standard error, unless `flags` say otherwise.
 *
 * @param flags Further flags, such as `["--memory", "64mb"]`.
 * @param command The program to run, such as that of an earlier release.
 * @throws {LocalClusterError} when the command has not been built, or the node ends before it is ready
 */
export async function startNodeProcess(
  flags: readonly string[] = [],
  command: string = commandFile(),
): Promise<NodeProcess> {
  const all = ["node", "--listen", "127.0.0.1:0", "--json", "--log-level", "error", ...flags];
  const child = spawn(process.execPath, [command, ...all], { stdio: ["ignore", "pipe", "inherit"] });
  const gone = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  const line = await new Promise<string>((resolve, reject) => {
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      output += text;
      if (output.includes("\n")) resolve(output);
    });
    child.once("exit", (code) =>
      reject(new LocalClusterError(`The node exited with code ${code} before it was ready`)),
    );
  });
  const { url, redis } = JSON.parse(line) as { url: string; redis?: string };
  return {
    child,
    pid: child.pid!, // Defined: the process has printed its ready line.
    address: url.replace(/^.*\/\//, ""),
    redisAddress: redis,
    kill: () => {
      child.kill("SIGKILL");
      return gone;
    },
  };
}
