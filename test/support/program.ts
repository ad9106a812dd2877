// A child process with an embedded node, which tests start, kill, stop and restart. This file is also the
// child's program: its argument is the node's options as JSON.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { startNode } from "../../src/embedded.ts";
import type { NodeOptions } from "../../src/server/options.ts";
import { ROOT } from "./ensure-built.ts";

const FILE = fileURLToPath(import.meta.url);

/** What the child process prints once its node has joined the ring. */
export interface ReadyProgram {
  readonly id: string;
  readonly url: string;
}

/** One process. Programs that still run are ended by {@link Program.endAll}. */
export class Program {
  static readonly #running = new Set<Program>();
  readonly #child: ChildProcess;
  readonly #ready: Promise<ReadyProgram>;
  #said = "";

  constructor(options: NodeOptions) {
    const text = JSON.stringify({ memory: "16mb", ...options });
    const child = spawn(process.execPath, ["--import", "tsx", FILE, text], { cwd: ROOT });
    this.#child = child;
    Program.#running.add(this);
    child.once("exit", () => Program.#running.delete(this));
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (said: string) => {
        this.#said += said;
      });
    this.#ready = new Promise((resolve, reject) => {
      child.stdout.on("data", () => {
        const line = /^ready (.*)$/m.exec(this.#said)?.[1];
        if (line !== undefined) resolve(JSON.parse(line) as ReadyProgram);
      });
      child.once("exit", (code, signal) =>
        reject(new Error(`It ended with ${code ?? signal} before it was ready: ${this.#said}`)),
      );
    });
    this.#ready.catch(() => {});
  }

  /** Resolves once the node has started. @throws {Error} with the program's output if it exits first */
  ready(): Promise<ReadyProgram> {
    return this.#ready;
  }

  /** Everything that the program has printed, including its log if a log level is set. */
  get output(): string {
    return this.#said;
  }

  /** SIGKILL ends it at once; with SIGTERM it stops its node first. Resolves when it has ended. */
  async end(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    if (!Program.#running.has(this)) return;
    const ended = once(this.#child, "exit");
    this.#child.kill(signal);
    await ended;
  }

  /** Kills all programs that are still running. */
  static async endAll(): Promise<void> {
    await Promise.all([...Program.#running].map((program) => program.end("SIGKILL")));
  }
}

if (process.argv[1] === FILE) {
  const node = await startNode(JSON.parse(process.argv[2]!) as NodeOptions);
  process.once("SIGTERM", () => void node.stop());
  console.log(`ready ${JSON.stringify({ id: node.id, url: node.url } satisfies ReadyProgram)}`);
}
