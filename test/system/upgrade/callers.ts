// Starts the client processes (`caller.ts`) of an upgrade test, and collects their reports.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { LocalCluster } from "../../../src/local/local-cluster.ts";
import type { CallerOrders, CallerReport } from "./caller.ts";

const PROGRAM = fileURLToPath(new URL("caller.ts", import.meta.url));

export class Callers {
  readonly #processes = new Map<string, ChildProcess>();

  /**
   * Starts a client, and resolves once it makes calls. `folder` is its package, or none for a Redis client.
   */
  async start(name: string, folder: string | undefined, cluster: LocalCluster): Promise<void> {
    const redis = cluster.nodes().map(({ redisAddress }) => redisAddress!);
    const orders: CallerOrders = { name, folder, url: cluster.url(), redis, secret: cluster.http().secret };
    const child = fork(PROGRAM, [JSON.stringify(orders)], { execArgv: ["--import", "tsx"] });
    this.#processes.set(name, child);
    await this.#hear(name, child);
  }

  /** Asks every client for a report of what happened since the previous one. */
  ask(question: "report" | "end"): Promise<ReadonlyMap<string, CallerReport>> {
    const answers = [...this.#processes].map(async ([name, child]) => {
      child.send(question);
      return [name, await this.#hear(name, child)] as const;
    });
    return Promise.all(answers).then((pairs) => new Map(pairs));
  }

  kill(): void {
    for (const child of this.#processes.values()) child.kill("SIGKILL");
  }

  async #hear(name: string, child: ChildProcess): Promise<CallerReport> {
    const heard = new AbortController();
    const ended = once(child, "exit", { signal: heard.signal }).then(([code]) => {
      throw new Error(`The client ${name} has ended with ${code}`);
    });
    const [message] = await Promise.race([once(child, "message"), ended]);
    heard.abort();
    return message as CallerReport;
  }
}
