// Ends a benchmark's servers and removes its folders, however the benchmark ends: by a signal, a closed pipe,
// a crash or SIGKILL. Each has a watchdog shell, which acts when its pipe from this process closes.
//
// Without /bin/sh there is no watchdog. Windows ends child processes with their parent anyway.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ignoreError } from "../io/network/ignore-socket-error.ts";

export interface TemporaryFolder extends Disposable {
  readonly path: string;
  remove(): void;
}

/** Kills the child if it outlives this process. Returns the child. */
export function endingWithThisProcess<Child extends ChildProcess>(child: Child): Child {
  if (child.pid !== undefined) child.once("exit", runAfterExit("kill", "-s", "KILL", `${child.pid}`));
  return child;
}

/** Creates a folder that is removed at the latest when this process has ended. */
export function temporaryFolder(prefix: string): TemporaryFolder {
  const path = mkdtempSync(join(tmpdir(), prefix));
  const cancel = runAfterExit("rm", "-rf", "--", path);
  const remove = (): void => {
    rmSync(path, { recursive: true, force: true, maxRetries: 3 });
    cancel();
  };
  return { path, remove, [Symbol.dispose]: remove };
}

/** Runs the command when this process has ended, unless the returned function is called before. */
function runAfterExit(...command: readonly string[]): () => void {
  const watchdog = spawn("/bin/sh", ["-c", 'read _; "$@"', "ringhold-bench", ...command], {
    stdio: ["pipe", "ignore", "ignore"],
    // A signal to the terminal's process group must not reach it.
    detached: true,
  });
  watchdog.on("error", ignoreError).unref();
  return () => watchdog.kill("SIGKILL");
}
