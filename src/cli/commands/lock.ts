// `ringhold lock NAME -- COMMAND`: runs a command while holding a distributed lock, for a job that every
// machine starts and only one should run. The lock is held until the command's whole process group has ended.

import type { Command } from "commander";
import { defined } from "../../base/is-record.ts";
import type { Lock } from "../../index.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import { type ConnectionOptions, withCache } from "../connection.ts";
import { describeError, QuietExit } from "../errors.ts";
import { lifetime, option, timeout, withOptions } from "../options.ts";
import { printMessage } from "../output/output.ts";
import type { ProcessGroup } from "../process/process-group.ts";
import { exitCodeOfSignal, FATAL_SIGNALS, onSignals, untilInterrupted } from "../process/signals.ts";
import { changingCommand } from "./client-command.ts";

interface LockCommandOptions extends ConnectionOptions {
  readonly wait?: number;
  readonly lease?: number;
  readonly killAfter?: number;
}

const LEASE_MS_DEFAULT = 10_000;
/**
 * Default time between SIGTERM and SIGKILL when the lock is lost, as a fraction of the lock's lease. Counted
 * from the last renewal, this process gives up the lock after 90 % of the lease, and another client can take
 * the lock after 110 %. The safety margin between the two, 20 %, is the time left to stop the child process.
 */
const KILL_AFTER_SHARE = 0.2;

export function lockCommand(): Command {
  return withOptions(
    changingCommand("lock <name> <command...>", "run a command while holding a distributed lock"),
    [
      option("--wait <duration>", "how long to wait for the lock (default no waiting)", { parse: lifetime }),
      option("--lease <duration>", "how long the lock stays held after a crash (default 10s)", {
        parse: lifetime,
      }),
      option(
        "--kill-after <duration>",
        "time from SIGTERM to SIGKILL if the lock is lost (default a fifth of the lease)",
        {
          parse: (text) => timeout(`${lifetime(text)}ms`),
        },
      ),
    ],
  )
    .usage("[options] <name> -- <command...>")
    .addHelpText("after", HELP_END)
    .action(runLocked);
}

const HELP_END = `
The command finds the lock's token in RINGHOLD_LOCK_TOKEN. The lock is held until the command and the processes that it started have
ended, and the exit code is the command's. When the lock is lost or ringhold is signalled, they all get SIGTERM, and the exit code is
128 + the signal.

Example:  ringhold lock nightly-report -- node report.js`;

async function runLocked(
  name: string,
  command: readonly string[],
  options: LockCommandOptions,
): Promise<void> {
  const { wait, lease, killAfter = (lease ?? LEASE_MS_DEFAULT) * KILL_AFTER_SHARE } = options;
  const { ProcessGroup } = await import("../process/process-group.ts");
  let group: ProcessGroup | undefined;
  const run = (stop: AbortSignal): Promise<void> =>
    withCache(options, async (cache) => {
      await using lock = await cache.lock(name, { ...defined({ wait, lease }), signal: stop });
      stop.throwIfAborted();
      const env = { ...process.env, RINGHOLD_LOCK_TOKEN: String(lock.token) };
      // Install the handlers before starting the child, or an early Ctrl-Z would pause only this process.
      const stopRelaying = relayTerminalSignals(lock, (signal) => group?.signal(signal));
      // Commander guarantees that `command` has at least one word.
      group = new ProcessGroup(command[0]!, command.slice(1), { env, killAfterMs: killAfter });
      const code = await supervise(group, lock, { stop, killAfterMs: killAfter }).finally(() => {
        group = undefined;
        stopRelaying();
      });
      stop.throwIfAborted();
      if (code !== 0) throw new QuietExit(code);
    });
  return untilInterrupted(
    run,
    ({ exitCode }) => (group === undefined ? process.exit(exitCode) : group.signal("SIGKILL")),
    FATAL_SIGNALS,
  );
}

/** Terminates the process group when `stop` aborts or the lock is lost. Resolves to the exit code. */
async function supervise(
  group: ProcessGroup,
  lock: Lock,
  { stop, killAfterMs }: { readonly stop: AbortSignal; readonly killAfterMs: number },
): Promise<number> {
  let killTimer: NodeJS.Timeout | undefined;
  const onStop = (): void => group.terminate();
  const onLost = (): void => {
    printMessage(`error: ${describeError(lock.signal.reason).message}: stopping the command`);
    group.terminate();
    killTimer = setTimeout(() => group.signal("SIGKILL"), killAfterMs);
  };
  stop.addEventListener("abort", onStop);
  if (lock.signal.aborted) onLost();
  lock.signal.addEventListener("abort", onLost);
  try {
    const code = await group.ended;
    // After a lost lock, report failure even if the command handled SIGTERM and exited with 0.
    return killTimer === undefined ? code : exitCodeOfSignal("SIGTERM");
  } finally {
    clearTimeout(killTimer);
    stop.removeEventListener("abort", onStop);
    lock.signal.removeEventListener("abort", onLost);
  }
}

/**
 * Forwards Ctrl-Z and terminal resizes to the child process that runs under the lock. Ctrl-Z pauses this
 * process, which then cannot renew the lock, so the child must pause too.
 */
function relayTerminalSignals(lock: Lock, relay: (name: NodeJS.Signals) => void): () => void {
  if (process.platform === "win32") return () => {};
  return onSignals(["SIGTSTP", "SIGWINCH"], (name) => {
    if (name === "SIGWINCH") return relay(name);
    relay("SIGSTOP");
    // This call blocks until this process is resumed. The child then resumes only if the lock is still held.
    process.kill(process.pid, "SIGSTOP");
    if (!lock.signal.aborted) relay("SIGCONT");
  });
}
