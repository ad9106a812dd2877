// Starts a test cluster's supervisor process, and calls it over IPC.
//
// The relays cannot run in the test's process: a synchronous test or a breakpoint would cut all nodes off.
// And only another process can end a paused node and delete the logs after the test runner has been killed.

import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { CacheError, type ErrorCode } from "../base/errors.ts";
import { nodeEnvironment } from "../local/node-process.ts";
import { packageFolder } from "../local/package-folder.ts";
import type { ClusterPlan } from "./options.ts";
import type { Supervisor } from "./supervisor.ts";

export interface SupervisorCall {
  readonly id: number;
  readonly method: keyof Supervisor;
  readonly args: readonly unknown[];
}

export interface SupervisorReply {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: { readonly code: ErrorCode; readonly message: string };
}

/** A supervisor process. It keeps this process alive only during a call. */
export class SupervisorProcess {
  readonly #child: ChildProcess;
  readonly #exited: Promise<void>;
  readonly #pending = new Map<number, (reply: SupervisorReply) => void>();
  #nextId = 0;

  constructor(plan: ClusterPlan, secret: string | undefined) {
    const program = join(packageFolder(), "dist", "src", "testing", "supervisor-main.cjs");
    this.#child = spawn(process.execPath, [program, JSON.stringify(plan)], {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      // A signal to the test runner's process group must not keep the supervisor from cleaning up.
      detached: true,
      windowsHide: true,
      env: { ...nodeEnvironment(), RINGHOLD_SECRET: secret },
    });
    this.#child.on("message", (reply: SupervisorReply) => this.#pending.get(reply.id)?.(reply));
    this.#exited = new Promise<string>((resolve) => {
      this.#child.on("error", ({ message }) => resolve(message));
      this.#child.on("exit", (code, signal) =>
        resolve(`its supervisor ended with ${signal ?? `code ${code}`}`),
      );
    }).then((reason) => {
      const error = { code: "ERR_CLOSED", message: `The test cluster has stopped: ${reason}` } as const;
      for (const [id, settle] of this.#pending) settle({ id, error });
    });
  }

  /** Runs a method of the supervisor. @throws {CacheError} its error, or ERR_CLOSED if it has ended */
  async call<Method extends keyof Supervisor>(
    method: Method,
    ...args: Parameters<Supervisor[Method]>
  ): Promise<Awaited<ReturnType<Supervisor[Method]>>> {
    if (!this.#child.connected) throw new CacheError("ERR_CLOSED", "The test cluster has stopped");
    const id = this.#nextId++;
    this.#child.send({ id, method, args } satisfies SupervisorCall);
    this.#child.ref();
    const { value, error } = await new Promise<SupervisorReply>((resolve) => this.#pending.set(id, resolve));
    this.#pending.delete(id);
    if (this.#pending.size === 0 && this.#child.connected) {
      this.#child.unref();
      // Bun's channel has no `unref`, and follows the child's.
      this.#child.channel?.unref?.();
    }
    if (error !== undefined) throw new CacheError(error.code, error.message);
    return value as Awaited<ReturnType<Supervisor[Method]>>;
  }

  /** Resolves when the supervisor has ended its nodes and exited. Idempotent. */
  stop(): Promise<void> {
    this.#child.ref();
    if (this.#child.connected) this.#child.disconnect();
    return this.#exited;
  }
}
