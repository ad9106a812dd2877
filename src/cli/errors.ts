// Exit codes and error output: 0 for success, 1 for failure, 2 for a usage error. `status --check` exits with
// 4 if the cluster is unavailable, and with 3 for any other health except SAFE, such as DEGRADED. An error is
// one line on stderr.

import { adviceForCommand } from "../base/connection/connection-error-advice.ts";
import { CacheError, messageOf } from "../base/errors.ts";
import { defined } from "../base/is-record.ts";

/** Exit codes; scripts rely on them. */
export const EXIT = { fine: 0, failed: 1, usage: 2, notSafe: 3, unavailable: 4 } as const;

/** A usage error: exit code 2. The message names the flag and the value. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/** Ends the command with an exit code and no message. */
export class QuietExit extends Error {
  override readonly name = "QuietExit";
  readonly exitCode: number;

  constructor(exitCode: number) {
    super(`exit ${exitCode}`);
    this.exitCode = exitCode;
  }
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof QuietExit) return error.exitCode;
  if (error instanceof UsageError) return EXIT.usage;
  // Invalid options are usage errors, unless they wrap a system error (`cause`) such as a port in use.
  const isWrongInput =
    error instanceof CacheError &&
    error.cause === undefined &&
    (error.code === "ERR_INVALID_OPTION" || error.code === "ERR_INVALID_ARGUMENT");
  return isWrongInput ? EXIT.usage : EXIT.failed;
}

/** Formats an error as one line of text. With `--json`, {@link describeError} is used instead. */
export function errorLine(error: unknown): string {
  const { message, code, applied } = describeError(error);
  const caveat = applied === "maybe" ? " (the write may have been applied)" : "";
  const advice = code === "ERR_UNREACHABLE" && message.includes("ECONNREFUSED") ? NO_CLUSTER_HINT : "";
  return `error: ${message.replaceAll("\n", " ")}${caveat}${code === undefined ? "" : ` [${code}]`}${advice}`;
}

const NO_CLUSTER_HINT = ": start a cluster with `ringhold cluster start`, or say where it is with --server";

/** Converts an error to the object that `--json` prints. */
export function describeError(error: unknown): {
  readonly message: string;
  readonly code?: string;
  readonly applied?: string;
} {
  const message = adviceForCommand(messageOf(error));
  if (!(error instanceof CacheError)) return { message };
  // The SDK keeps a lock's name out of logs. Here the user has typed it.
  const { name } = error.details;
  const named =
    typeof name === "string" ? message.replace(/^The lock/, (start) => `${start} ${name}`) : message;
  return defined({ message: named, code: error.code, applied: error.applied });
}
