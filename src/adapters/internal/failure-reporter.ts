// Warnings for failures that the application would not see, such as a failed read that becomes a miss.

import type { Cache } from "../../index.ts";

/** An outage fails every request, so further failures with the same code are only counted for this long. */
const QUIET_MS = 60_000;
/** Shared by the stores of one cache, because a library can create one for each route or request. */
const REPORTERS = new WeakMap<Cache, ReportFailure>();

export type ReportFailure = (error: unknown) => undefined;

/** Returns a function that emits a `RingholdWarning`, at most once a minute for each error code. */
export function failureReporter(consequence: string): ReportFailure {
  const reports = new Map<string | undefined, { readonly at: number; skipped: number }>();
  return (error) => {
    const code = error instanceof Error && "code" in error ? String(error.code) : undefined;
    const last = reports.get(code);
    if (last !== undefined && performance.now() - last.at < QUIET_MS) {
      last.skipped++;
      return;
    }
    reports.set(code, { at: performance.now(), skipped: 0 });
    const others = last?.skipped ? ` (and ${last.skipped} more since the last warning)` : "";
    process.emitWarning(`${consequence}: ${String(error)}${others}`, { type: "RingholdWarning", code });
  };
}

/** Returns a function that reports an error and throws it again, because the library may discard it. */
export function rethrowingReporter(cache: Cache): (error: unknown) => never {
  const report = REPORTERS.get(cache) ?? failureReporter("A store or rate limiter cannot use its cache");
  REPORTERS.set(cache, report);
  return (error) => {
    report(error);
    throw error;
  };
}
