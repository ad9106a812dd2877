// The protocol between a benchmark or cluster test and its child processes: the parent calls their methods.
// Arguments and results are structured clones, and several calls may be in flight.

import { type ChildProcess, type ForkOptions, fork } from "node:child_process";
import { messageOf } from "../base/errors.ts";
import { commandFile } from "../local/node-process.ts";

type Method = (...args: never[]) => unknown;
type Request = readonly [id: number, method: string, args: never[]];
type Reply = readonly [id: number, result: unknown, error?: string];

/** Runs a module that calls {@link serveParent}. */
export function startChild<Methods>(module: URL | string, options: ForkOptions = {}): Child<Methods> {
  return new Child(fork(module, { ...options, serialization: "advanced" }));
}

/** Runs a hidden subcommand of `ringhold bench`, and kills it after `timeout` milliseconds, if given. */
export function startCommandChild<Methods>(name: string, timeout?: number): Child<Methods> {
  const options: ForkOptions = { execArgv: [], serialization: "advanced", timeout, killSignal: "SIGKILL" };
  return new Child(fork(commandFile(), ["bench", name], options));
}

export class Child<Methods> implements AsyncDisposable {
  readonly process: ChildProcess;
  /** Resolves to the exit code, or to the signal that ended the process. */
  readonly ended: Promise<number | string>;
  readonly #pending = new Map<number, (reply: Reply) => void>();
  #lastId = 0;
  #failure: string | undefined;

  /** @param child Must have an IPC channel with the serialization `advanced`. */
  constructor(child: ChildProcess) {
    this.process = child;
    child.on("message", (reply: Reply) => this.#pending.get(reply[0])?.(reply));
    // A call that could not be sent fails when the process has ended.
    child.on("error", () => {});
    this.ended = new Promise((resolve) => {
      child.once("close", (code, signal) => {
        const how = child.killed ? "was stopped before it answered" : `ended with ${signal ?? code}`;
        this.#failure = `The child process ${how}`;
        for (const [id, settle] of this.#pending) settle([id, undefined, this.#failure]);
        resolve(code ?? String(signal));
      });
    });
  }

  /** Calls a method. Rejects with the message of its error, or if the process ends first. */
  ask<Name extends keyof Methods & string>(
    name: Name,
    ...args: Parameters<Extract<Methods[Name], Method>>
  ): Promise<Awaited<ReturnType<Extract<Methods[Name], Method>>>> {
    if (this.#failure !== undefined) return Promise.reject(new Error(this.#failure));
    const id = ++this.#lastId;
    this.process.send([id, name, args]);
    return new Promise((resolve, reject) => {
      this.#pending.set(id, ([, result, error]) => {
        this.#pending.delete(id);
        if (error === undefined) resolve(result as never);
        else reject(new Error(error));
      });
    });
  }

  /** Kills the process, and resolves when it has ended. */
  async stop(): Promise<void> {
    this.process.kill("SIGKILL");
    await this.ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

/** Answers the parent's calls, also those that it has sent already. Exits when the parent does. */
export function serveParent(methods: Readonly<Record<string, Method>>): void {
  if (process.send === undefined) throw new Error("This command is internal: only a benchmark can start it");
  // Otherwise a cache client that keeps dialling unreachable servers would outlive the parent.
  process.once("disconnect", () => process.exit(1));
  // The parent may have died while this process was loading.
  if (!process.connected) process.exit(1);
  process.on("message", async ([id, name, args]: Request) => {
    try {
      process.send?.([id, await methods[name]?.(...args)]);
    } catch (error) {
      process.send?.([id, undefined, messageOf(error)]);
    }
  });
}
