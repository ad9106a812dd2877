// V8 flags for a `ringhold node` process. An embedded node sets none: they would affect its application.
// V8 prints an error for a flag that it does not know, so most are set only on one version of Node.js.

import { spawnSync } from "node:child_process";
import { type MemoryLimit, tightestLimit } from "../../server/resources/memory-limits.ts";

type Runtime = Pick<NodeJS.Process, "version" | "execArgv">;

// How much bytecode a function executes before V8 considers optimizing it. The default is 67,584.
const OPTIMIZE_EARLY = "--interrupt-budget=35000";
const OPTIMIZE_LATE = "--interrupt-budget=400000";
/** Without these, optimizing early starves the event loop when traffic starts at once. */
const OPTIMIZE_CHEAPLY = [
  "--max-inlined-bytecode-size=60",
  "--max-inlined-bytecode-size-cumulative=200",
  "--no-turbo-loop-peeling",
];
const COLLECT_LATE = "--heap-growing-percent=200";
/**
 * V8 collects young buffers once they take twice this size. With the default of Node.js 24, that is also when
 * it starts a full collection. Set after startup, the flag leaves the young generation its size.
 */
const COLLECT_BUFFERS_EARLY = "--scavenger-max-new-space-capacity-mb=4";

/** The heap may hold more garbage only if this much memory is left beside a full store. */
const SPARE_BYTES_MIN = 2 ** 30;

/**
 * Flags for a small CPU quota, against which the compiler's threads count. With 0.25 cores, compiling used a
 * third to a half of the quota after startup, and again at the first failover. So V8 optimizes only the
 * hottest functions, and does not inline. Without any optimization, the code used up the whole quota.
 */
export function smallQuotaFlags(runtime: Runtime): string[] {
  const others = isNode20(runtime) ? [OPTIMIZE_LATE] : bufferFlags(runtime);
  return withoutGiven(["--no-turbo-inlining", ...others], runtime);
}

/**
 * Flags for all other nodes. By default, V8 compiles the request path only once the traffic is high, when the
 * compiler takes the processor from slow code. It also counts network buffers against the limit of the small
 * heap, so that values of some kilobytes cause several full collections a second.
 */
export function servingFlags(runtime: Runtime, mayGrowHeap: boolean): string[] {
  const others = isNode20(runtime) ? [OPTIMIZE_EARLY, ...OPTIMIZE_CHEAPLY] : bufferFlags(runtime);
  return withoutGiven([...others, ...(mayGrowHeap ? [COLLECT_LATE] : [])], runtime);
}

/**
 * The V8 flags that this process was started with, for the nodes that it starts. Node's own options are left
 * out: `--inspect` would compete for its port, and `--env-file` would configure every node alike.
 */
export function givenV8Flags({
  execArgv,
  execPath,
}: Pick<NodeJS.Process, "execArgv" | "execPath">): string[] {
  if (execArgv.length === 0) return [];
  const { stdout } = spawnSync(execPath, ["--v8-options"], { encoding: "utf8", windowsHide: true });
  const known = new Set(stdout?.match(/(?<=^ {2})--[\w-]+/gm)?.map(nameOf));
  return execArgv.filter((flag) => flag.startsWith("--") && known.has(nameOf(flag)));
}

/** False if the limits are unknown. */
export function hasSpareMemory(storeBytes: number, limits: readonly MemoryLimit[]): boolean {
  const tightest = tightestLimit(limits);
  return tightest !== undefined && tightest.bytes - tightest.usedBytes >= storeBytes + SPARE_BYTES_MIN;
}

/** Call this after the imports: a flag change invalidates V8's code cache for Node.js built-ins. */
export async function setV8Flags(flags: readonly string[]): Promise<void> {
  if (flags.length === 0) return;
  const v8 = await import("node:v8");
  for (const flag of flags) v8.setFlagsFromString(flag);
}

/** Node.js 22 does not need the flag, and 26 lacks it. */
function bufferFlags({ version }: Runtime): string[] {
  return version.startsWith("v24.") ? [COLLECT_BUFFERS_EARLY] : [];
}

function isNode20({ version }: Runtime): boolean {
  return version.startsWith("v20.");
}

function withoutGiven(flags: readonly string[], { execArgv }: Runtime): string[] {
  const given = execArgv.map(nameOf);
  return flags.filter((flag) => !given.includes(nameOf(flag)));
}

function nameOf(flag: string): string {
  return flag.replaceAll("_", "-").replaceAll(/^--(no-?)?|=.*/g, "");
}
