// V8 flags that make its optimizing compiler cheaper, for a node process with a small CPU quota.
//
// The compiler runs on background threads, which costs nothing while a core is idle. But a quota counts all
// threads. After a start, and again when a failure ran new code, they took a third to a half of a quota of
// 0.25 cores. With these flags, V8 optimizes only the hottest functions, and each without inlining.
// Rejected: no optimizing compiler at all. The main thread alone then used up the quota.

/** Bytecode that a function executes between two checks for optimization: six times V8's default. */
const INTERRUPT_BUDGET = 400_000;

/** Returns the flags for this version of Node.js, except those that the user has set in `execArgv`. */
export function jitFlags({ version, execArgv }: Pick<NodeJS.Process, "version" | "execArgv">): string[] {
  const isGiven = (name: string) => execArgv.some((word) => word.replaceAll("_", "-").includes(name));
  const flags = isGiven("turbo-inlining") ? [] : ["--no-turbo-inlining"];
  // This flag belongs to the V8 of Node.js 20. V8 prints an error for a flag that it does not know.
  if (version.startsWith("v20.") && !isGiven("interrupt-budget"))
    flags.push(`--interrupt-budget=${INTERRUPT_BUDGET}`);
  return flags;
}
