// An application that uses the built package, for tests of `createCache`: a folder with a package.json, and
// its processes. It has its own temp folder, so its local cache is shared with no other test.

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { type TestContext, vi } from "vitest";
import type { NodeStatus } from "../../src/core/status.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { ROOT } from "./ensure-built.ts";

export type Variables = Readonly<Record<string, string>>;

/** A script that evaluates each input line and prints the result. Its timeouts allow for a busy machine. */
export const REPL = `import { createInterface } from "node:readline";
import { createCache } from "ringhold";
const options = { timeout: 20000, connectTimeout: 20000, ...JSON.parse(process.env.OPTIONS ?? "{}") };
const cache = await createCache(options);
for await (const line of createInterface({ input: process.stdin })) {
  const value = await Promise.resolve(eval(line)).catch((error) => error.code);
  console.log("result", JSON.stringify({ value }));
}`;

/** Expressions for {@link REPL}: store 200 keys, and count how many of them are there. */
export const FILL = "cache.setMany(Array.from({ length: 200 }, (_, index) => [String(index), index]))";
export const COUNT =
  "cache.getMany(Array.from({ length: 200 }, (_, index) => String(index)))" +
  ".then((values) => values.filter((value, index) => value === index).length)";

/** Returns free addresses on loopback. */
export async function newAddresses(count: number): Promise<string[]> {
  return (await findFreePorts(count)).map((port) => `127.0.0.1:${port}`);
}

export async function statusAt(address: string, secret = ""): Promise<NodeStatus> {
  const reply = await fetch(`http://${address}/status`, { headers: { authorization: `Bearer ${secret}` } });
  return (await reply.json()) as NodeStatus;
}

export class Application {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), "rh-")));
  readonly temp: string;
  readonly #processes: ApplicationProcess[] = [];

  /**
   * Creates an application, which is stopped and removed when the test finishes.
   *
   * @param neighbour Another application whose temp folder this one shares
   */
  constructor({ onTestFinished }: Pick<TestContext, "onTestFinished">, neighbour?: Application) {
    this.temp = neighbour?.temp ?? this.folder;
    mkdirSync(join(this.folder, "node_modules"));
    symlinkSync(ROOT, join(this.folder, "node_modules", "ringhold"));
    // Packages with the same name could have only one local cache in production.
    this.write("package.json", JSON.stringify({ name: basename(this.folder), type: "module" }));
    this.write("repl.js", REPL);
    onTestFinished(() => this.#destroy());
  }

  /** Creates another folder of this package, with the same temp folder. */
  newRelease(context: Pick<TestContext, "onTestFinished">): Application {
    const release = new Application(context, this);
    release.write("package.json", readFileSync(join(this.folder, "package.json"), "utf8"));
    return release;
  }

  write(name: string, text: string): string {
    writeFileSync(join(this.folder, name), text);
    return name;
  }

  /** Starts `node`, or another program, in the application's folder and in a process group of its own. */
  start(args: readonly string[], variables: Variables = {}, program = process.execPath): ApplicationProcess {
    const env = { PATH: process.env.PATH, TMPDIR: this.temp, ...variables };
    const started = new ApplicationProcess(spawn(program, args, { cwd: this.folder, env, detached: true }));
    this.#processes.push(started);
    return started;
  }

  /** Starts {@link REPL}, and resolves once its `createCache` call has resolved. */
  async repl(variables: Variables = {}): Promise<ApplicationProcess> {
    const started = this.start(["repl.js"], variables);
    await started.run("0");
    return started;
  }

  /** The PIDs of this application's background processes. */
  hosts(): number[] {
    const isHost = (pid: string): boolean => {
      try {
        return readFileSync(`/proc/${pid}/cmdline`, "utf8").startsWith(`ringhold cache of ${this.folder}`);
      } catch {
        return false;
      }
    };
    return readdirSync("/proc").filter(isHost).map(Number).filter(Number.isInteger);
  }

  async #destroy(): Promise<void> {
    await Promise.all(this.#processes.map((each) => each.destroy()));
    for (const pid of this.hosts()) maybeKill(pid);
    rmSync(this.folder, { recursive: true, maxRetries: 3 });
  }
}

export class ApplicationProcess {
  /** Resolves to the exit code or the signal, once all output has been read. */
  readonly ended: Promise<number | string>;
  /** Everything that it has printed, on stdout and stderr. */
  output = "";
  readonly #child: ChildProcessWithoutNullStreams;
  #commands = 0;
  #hasEnded = false;

  constructor(child: ChildProcessWithoutNullStreams) {
    this.#child = child;
    child.stdin.on("error", () => {});
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        this.output += text;
      });
    this.ended = once(child, "close").then(([code, signal]) => {
      this.#hasEnded = true;
      return code ?? signal;
    });
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** Evaluates an expression in {@link REPL}. Resolves to its value, or to the code of its error. */
  async run(expression: string): Promise<unknown> {
    const index = this.#commands++;
    this.#child.stdin.write(`${expression}\n`);
    const result = () => [...this.output.matchAll(/^result (.*)\n/gm)][index]?.[1];
    await vi.waitUntil(() => result() !== undefined || this.#hasEnded, { timeout: 120_000, interval: 10 });
    if (result() === undefined) throw new Error(`The process has ended: ${this.output}`);
    return (JSON.parse(result()!) as { value?: unknown }).value;
  }

  end(signal: NodeJS.Signals): Promise<number | string> {
    this.#child.kill(signal);
    return this.ended;
  }

  /** Kills the process and its whole process group. */
  async destroy(): Promise<void> {
    if (!this.#hasEnded) maybeKill(-this.#child.pid!);
    await this.ended;
  }
}

export function maybeKill(pid: number): void {
  try {
    process.kill(pid, "SIGKILL");
  } catch {
    // The process has already exited.
  }
}
