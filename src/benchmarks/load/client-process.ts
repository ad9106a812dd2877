// A benchmark's client process, seen from both ends. It connects to the cache under test, and then answers
// each command of its parent. Each measurement has new processes, so that no client inherits another's heap
// or JIT state.

import { type ChildProcess, fork } from "node:child_process";
import { on } from "node:events";
import { commandFile } from "../../local/node-process.ts";
import type { TargetSpec } from "./client-interface.ts";
import { openTarget } from "./clients.ts";
import { LoadRun } from "./load-run.ts";
import type { Sample } from "./measurement.ts";
import { fill, type Work } from "./workload.ts";

/** A workload, and the cache to run it on. */
export interface ClientTask {
  readonly target: TargetSpec;
  readonly work: Work;
}

/** The commands of a client process, with their answers. */
interface Answers {
  readonly fill: undefined;
  readonly start: undefined;
  readonly sample: Sample;
  readonly stop: Sample;
}

/** A client process is killed when it exceeds its planned duration by this much. */
const OVERRUN_MS_MAX = 60_000;

/** Returns how long a client process may run. */
export function clientMsMax({ warmupMs, measureMs }: Work): number {
  return warmupMs + measureMs + OVERRUN_MS_MAX;
}

/** Starts and commands one client process. If that exits, promises reject with its stderr output. */
export class ClientProcess {
  /** Resolves when the client has connected, and takes commands. */
  readonly ready: Promise<unknown>;
  readonly #child: ChildProcess;
  readonly #exited: Promise<Error>;

  constructor(task: ClientTask, index = 0) {
    this.#child = fork(commandFile(), ["bench", "client", JSON.stringify({ ...task, index })], {
      stdio: ["ignore", "inherit", "pipe", "ipc"],
      execArgv: [],
    });
    let errors = "";
    const note = (text: unknown): void => {
      errors = (errors + String(text)).slice(-4_000);
    };
    this.#child.on("error", note).stderr?.on("data", note);
    const timer = setTimeout(() => {
      note("it did not finish in time");
      void this.kill();
    }, clientMsMax(task.work));
    this.#exited = new Promise((resolve) => {
      this.#child.on("close", (code, signal) => {
        clearTimeout(timer);
        const how = signal ?? `code ${code}`;
        resolve(
          new Error(`The benchmark's client process exited with ${how}: ${errors.trim() || "no output"}`),
        );
      });
    });
    this.ready = this.#nextAnswer();
  }

  /** Sends a command. The previous one must have been answered. */
  ask<Command extends keyof Answers>(command: Command): Promise<Answers[Command]> {
    if (this.#child.connected) this.#child.send(command);
    return this.#nextAnswer();
  }

  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#exited;
  }

  #nextAnswer<Answer>(): Promise<Answer> {
    return new Promise((resolve, reject) => {
      this.#child.once("message", (message) => resolve((message as { answer: Answer }).answer));
      void this.#exited.then(reject);
    });
  }
}

/** Entry point of `ringhold bench client TASK`, which {@link ClientProcess} starts. */
export async function runClient(task: string): Promise<void> {
  if (process.send === undefined)
    throw new Error("`ringhold bench client` is internal: only a benchmark can start it");
  // Otherwise a cache client that keeps dialling unreachable servers would outlive the parent process.
  process.once("disconnect", () => process.exit());
  // The parent may have died while this process was loading.
  if (!process.connected) process.exit();
  await serve(JSON.parse(task)).catch((error: unknown) => {
    // Throwing would leave the process running, because its channel and sockets are open.
    process.stderr.write(error instanceof Error ? error.message : String(error), () => process.exit(1));
  });
}

async function serve({ target: spec, work, index }: ClientTask & { readonly index: number }): Promise<void> {
  const target = await openTarget(spec);
  if (spec.client === "null") await fill(target, work);
  const run = new LoadRun(target, work, index);
  process.send?.({});
  for await (const [command] of on(process, "message") as AsyncIterable<[keyof Answers]>) {
    const answer = await (command === "fill" ? fill(target, work) : run[command]());
    if (command === "fill" || command === "stop") await target.close();
    process.send?.({ answer });
  }
}
