// A handle on one child process that runs the test application (application.ts).

import { type ChildProcess, fork } from "node:child_process";
import cluster from "node:cluster";
import { extname } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { Child } from "../../src/benchmarks/child.ts";
import type { NodeOptions, NodeStatus } from "../../src/index.ts";
import { withTimeout } from "../../src/server/async-helpers.ts";
import type { Application, Call, Launch, Outcome } from "./messages.ts";

/** The timeout for any start, call, stop or rebalancing. It is so long that only a hang can exceed it. */
export const PATIENCE_MS = 120_000;

/** `.js` under `npm run chaos`, which runs compiled files, and `.ts` in tests, which run the sources. */
const EXTENSION = extname(import.meta.url);
const PROGRAM = fileURLToPath(new URL(`application${EXTENSION}`, import.meta.url));

export interface InstanceOptions extends Launch {
  /** Whether the process is a `node:cluster` worker. */
  readonly isWorker: boolean;
  readonly onLog: (line: string) => void;
}

export class Instance {
  readonly options: NodeOptions;
  /** Resolves to the outcome of `startNode`. */
  readonly started: Promise<Outcome>;
  /** Resolves to the exit code, or to the signal that ended the process. */
  readonly ended: Promise<number | string>;
  readonly #process: ChildProcess;
  readonly #child: Child<Application>;
  /** Whether `startNode` has resolved. */
  isReady = false;

  constructor({ options, hostsFile, isWorker, onLog }: InstanceOptions) {
    this.options = options;
    this.#process = spawnApplication(isWorker);
    this.#child = new Child(this.#process);
    this.ended = this.#child.ended;
    this.#process.on("error", (error) => onLog(`${options.listen}: ${error.message}`));
    if (this.#process.stderr !== null) createInterface(this.#process.stderr).on("line", onLog);
    this.started = outcomeOf(this.#child.ask("start", { options, hostsFile })).then((outcome) => {
      this.isReady = outcome.kind === "done";
      // As an application that cannot start its node would.
      if (!this.isReady) this.#process.kill("SIGKILL");
      return outcome;
    });
  }

  get pid(): number {
    return this.#process.pid ?? 0;
  }

  /** Sends a cache call to the application process, and resolves to its outcome. Never rejects. */
  call(call: Call): Promise<Outcome> {
    if (!this.#process.connected) return Promise.resolve({ kind: "refused" });
    return outcomeOf(this.#child.ask("call", call));
  }

  /** Returns the result of a call. @throws {Error} if the call fails */
  async resultOf(call: Call): Promise<unknown> {
    const outcome = await this.call(call);
    if (outcome.kind === "done") return outcome.value;
    const reason = outcome.kind === "failed" ? outcome.error : "the process is ending";
    throw new Error(`The ${call.kind} call to ${this.options.listen} failed: ${reason}`);
  }

  async status(): Promise<NodeStatus> {
    return (await this.resultOf({ kind: "status" })) as NodeStatus;
  }

  /** Sends the signal, and later SIGKILL if the process hangs. Resolves to the exit code or signal. */
  end(signal: "SIGTERM" | "SIGKILL"): Promise<number | string> {
    this.#process.kill(signal);
    const timer = setTimeout(() => this.#process.kill("SIGKILL"), PATIENCE_MS);
    return this.ended.finally(() => clearTimeout(timer));
  }
}

function spawnApplication(isWorker: boolean): ChildProcess {
  const execArgv = EXTENSION === ".ts" ? ["--import", "tsx"] : [];
  const settings = {
    execArgv,
    serialization: "advanced" as const,
    stdio: ["ignore", "ignore", "pipe", "ipc"],
  };
  if (!isWorker) return fork(PROGRAM, [], settings as Parameters<typeof fork>[2]);
  cluster.setupPrimary({ ...settings, exec: PROGRAM, args: [] });
  // Ignore the worker's error events: they duplicate those of its process, which are already logged.
  return cluster.fork().on("error", () => {}).process;
}

/** A call that the process does not answer, or not in time, may have been applied. */
async function outcomeOf(answer: Promise<Outcome>): Promise<Outcome> {
  const late = (): Error => new Error("The process did not answer");
  return withTimeout(answer, PATIENCE_MS, late).catch(({ message }: Error) => ({
    kind: "failed",
    error: message,
    applied: "maybe",
  }));
}
