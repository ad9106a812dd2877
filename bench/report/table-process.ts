// Measures one table in a process group of its own. A table that crashes or hangs then leaves no server
// behind, and none inherits another's heap, JIT state or CPU affinity.

import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { Method } from "./method.ts";
import type { Table, TableName } from "./table.ts";

const FILE = fileURLToPath(import.meta.url);
/** A table that prints nothing for this long is killed. Each run prints a line, within about a minute. */
const SILENCE_MS_MAX = 300_000;
/** Progress lines would keep a stuck table alive, so it is also killed after this long. */
const TABLE_MS_MAX = 1_800_000;

const MODULES: Record<TableName, () => Promise<{ measure(method: Method): Table | Promise<Table> }>> = {
  production: () => import("./tables/production.ts"),
  kill: () => import("./tables/kill.ts"),
  join: () => import("./tables/join.ts"),
  restart: () => import("./tables/restart.ts"),
  calls: () => import("./tables/calls.ts"),
  express: () => import("./tables/express.ts"),
  cold: () => import("./tables/cold.ts"),
  job: () => import("./tables/job.ts"),
  overload: () => import("./tables/overload.ts"),
  memory: () => import("./tables/memory.ts"),
  hits: () => import("./tables/hits.ts"),
  balance: () => import("./tables/balance.ts"),
};

export interface Outcome {
  readonly table: Table;
  /** Whether no run was aborted. */
  readonly isComplete: boolean;
}

/** Returns the measured table. @throws {Error} if its process crashes or hangs */
export async function measureInProcess(name: TableName, method: Method): Promise<Outcome> {
  const child = fork(FILE, [name, JSON.stringify(method)], {
    detached: true,
    timeout: TABLE_MS_MAX,
    killSignal: "SIGKILL",
    stdio: ["ignore", "pipe", "inherit", "ipc"],
  });
  const exited = once(child, "exit");
  const watchdog = setTimeout(() => child.kill("SIGKILL"), SILENCE_MS_MAX);
  child.stdout?.on("data", (text: Buffer) => {
    watchdog.refresh();
    process.stdout.write(text);
  });
  try {
    return await Promise.race([
      once(child, "message").then(([outcome]) => outcome as Outcome),
      exited.then(([code, signal]) =>
        Promise.reject(new Error(`The table ${name} ended with ${signal ?? code}`)),
      ),
    ]);
  } finally {
    clearTimeout(watchdog);
    if (child.pid !== undefined) killGroup(child.pid);
    await exited;
  }
}

function killGroup(leader: number): void {
  try {
    process.kill(-leader, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

if (process.argv[1] === FILE) {
  // Ctrl-C reaches only the parent's group.
  process.once("disconnect", () => killGroup(process.pid));
  const [name, method = ""] = process.argv.slice(2);
  const { measure } = await MODULES[name as TableName]();
  const outcome: Outcome = { table: await measure(JSON.parse(method)), isComplete: !process.exitCode };
  process.send?.(outcome);
}
