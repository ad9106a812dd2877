// The program of the supervisor process: runs the test process's calls, and ends the cluster when that
// process disconnects, for whatever reason.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CacheError } from "../base/errors.ts";
import { sleep } from "../io/time/real-timers.ts";
import { StateDirectory } from "../local/state-directory.ts";
import { ChildProcesses } from "./child-processes.ts";
import type { ClusterPlan } from "./options.ts";
import { Supervisor } from "./supervisor.ts";
import type { SupervisorCall, SupervisorReply } from "./supervisor-process.ts";

const KILL_POLL_MS = 20;

const directory = new StateDirectory(mkdtempSync(join(tmpdir(), "ringhold-testing-")));
const children = new ChildProcesses();
const supervisor = new Supervisor(JSON.parse(process.argv[2]!) as ClusterPlan, directory, children);

process.on("message", async (call: SupervisorCall) => {
  // A failed send means that the test process has disconnected, which is handled below.
  process.send?.(await run(call), () => {});
});
for (const event of ["disconnect", "SIGTERM", "SIGINT", "SIGHUP"]) process.on(event, end);
// The test process may have died while this one was loading.
if (!process.connected) void end();

async function run({ id, method, args }: SupervisorCall): Promise<SupervisorReply> {
  try {
    return { id, value: await Reflect.apply(supervisor[method], supervisor, args) };
  } catch (error) {
    const code = error instanceof CacheError ? error.code : "ERR_UNREACHABLE";
    return { id, error: { code, message: (error as Error).message } };
  }
}

/** Kills the nodes, which also ends paused ones. Repeats that, because a call in flight may start another. */
async function end(): Promise<void> {
  while (children.pids().length > 0) {
    for (const pid of children.pids()) children.signal(pid, "SIGKILL");
    await sleep(KILL_POLL_MS);
  }
  rmSync(directory.path, { recursive: true, force: true, maxRetries: 5 });
  process.exit();
}
