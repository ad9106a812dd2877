// Measures one table in a process group of its own. A table that crashes or hangs then leaves no server
// behind, and none inherits another's heap, JIT state or CPU affinity.

import { fileURLToPath } from "node:url";
import { serveParent, startChild } from "../../src/benchmarks/child.ts";
import { sendSignal } from "../../src/io/os/os-process.ts";
import type { Method } from "./method.ts";
import type { Table } from "./table.ts";

const FILE = fileURLToPath(import.meta.url);
/** A table that prints nothing for this long is killed. Each run prints a line, within about a minute. */
const SILENCE_MS_MAX = 300_000;
/** Progress lines would keep a stuck table alive, so it is also killed after this long. */
const TABLE_MS_MAX = 1_800_000;

const MODULES = {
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
} satisfies Record<string, () => Promise<{ measure(method: Method): Table | Promise<Table> }>>;

export type TableName = keyof typeof MODULES;
export const TABLE_NAMES = Object.keys(MODULES) as TableName[];

export interface Outcome {
  readonly table: Table;
  /** Whether no run was aborted. */
  readonly isComplete: boolean;
}

/** Returns the measured table. @throws {Error} if its process crashes or hangs */
export async function measureInProcess(name: TableName, method: Method): Promise<Outcome> {
  const child = startChild<{ measure: typeof measure }>(FILE, {
    detached: true,
    timeout: TABLE_MS_MAX,
    killSignal: "SIGKILL",
    stdio: ["ignore", "pipe", "inherit", "ipc"],
  });
  child.process.once("exit", () => sendSignal(-child.process.pid!, "SIGKILL")); // it has run, so it has a pid
  const watchdog = setTimeout(() => child.stop(), SILENCE_MS_MAX);
  child.process.stdout?.on("data", (text: Buffer) => {
    watchdog.refresh();
    process.stdout.write(text);
  });
  try {
    return await child.ask("measure", name, method);
  } finally {
    clearTimeout(watchdog);
    await child.stop();
  }
}

async function measure(name: TableName, method: Method): Promise<Outcome> {
  return { table: await (await MODULES[name]()).measure(method), isComplete: !process.exitCode };
}

if (process.argv[1] === FILE) {
  // Ctrl-C reaches only the parent's group.
  process.once("disconnect", () => sendSignal(-process.pid, "SIGKILL"));
  serveParent({ measure });
}
