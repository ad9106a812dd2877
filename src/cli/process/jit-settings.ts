// V8 flags that make its optimizing compiler cheaper, for a node process with a small CPU quota.
//
// The compiler's background threads count against the CPU quota. With a quota of 0.25 cores, compiling used a
// third to a half of the quota after startup, and again at the first failover. With these flags, V8 optimizes
// only the hottest functions, and does not inline. Turning the optimizing compiler off is worse: unoptimized
// code used up the whole quota.

/** How much bytecode a function executes before V8 considers optimizing it: six times V8's default. */
const INTERRUPT_BUDGET = 400_000;

/** Returns the V8 flags to set on this Node.js version. Omits flags that the user gave in `execArgv`. */
export function jitFlags({ version, execArgv }: Pick<NodeJS.Process, "version" | "execArgv">): string[] {
  const isGiven = (name: string) => execArgv.some((word) => word.replaceAll("_", "-").includes(name));
  const flags = isGiven("turbo-inlining") ? [] : ["--no-turbo-inlining"];
  // Set `--interrupt-budget` only on Node.js 20: V8 prints an error for a flag that it does not know.
  if (version.startsWith("v20.") && !isGiven("interrupt-budget"))
    flags.push(`--interrupt-budget=${INTERRUPT_BUDGET}`);
  return flags;
}
