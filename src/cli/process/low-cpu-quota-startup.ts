// Prepares a `ringhold node` process for a small CPU quota: sets V8's compiler flags and warms up the code.

import { monotonicMs } from "../../io/time/clock.ts";
import { createLogger } from "../../server/observability/logger.ts";
import type { CpuQuota } from "../../server/resources/cpu-quota.ts";
import { checkNodeFlags, type NodeFlags } from "../node-options.ts";
import { untilInterrupted } from "./signals.ts";
import { setV8Flags, smallQuotaFlags } from "./v8-flags.ts";

/**
 * A node with a CPU quota of at most this many cores warms up its code before it serves clients. JIT
 * compilation can use a third of a core, which would otherwise delay the first requests.
 */
const SMALL_CORES_MAX = 0.5;
/** Time limit for the warm-up. The node is not listening yet, so liveness probes fail until it ends. */
const WARM_UP_MS_MAX = 8_000;

/** Whether the CPU quota is small and this node has it to itself. */
export function hasSmallQuota(quota: CpuQuota | undefined, flags: NodeFlags): boolean {
  return isSmallQuota(quota) && isStandalone(flags);
}

export function isSmallQuota(quota: CpuQuota | undefined): boolean {
  return quota !== undefined && quota.cores <= SMALL_CORES_MAX;
}

/** False for a node of `--cores` or of a local cluster, which shares its limits with the other nodes. */
export function isStandalone({ supervised, ownerPid }: NodeFlags): boolean {
  return !supervised && ownerPid === undefined;
}

/**
 * Sets V8's compiler flags and warms up the code. Returns false if a signal interrupted it, in which case the
 * node must not start. A failed warm-up is only logged.
 *
 * @throws {UsageError} for invalid flags, before the warm-up
 */
export async function prepareForSmallQuota(flags: NodeFlags): Promise<boolean> {
  await checkNodeFlags(flags);
  const logger = createLogger(flags.logLevel, flags.name ?? "warm-up");
  let mayStart = true;
  await untilInterrupted(async (interrupted) => {
    logger.info({}, "warming up before listening, because the CPU quota is small");
    const { warmUp } = await import("./warm-up.ts");
    await setV8Flags(smallQuotaFlags(process));
    const startMs = monotonicMs();
    const late = AbortSignal.timeout(WARM_UP_MS_MAX);
    try {
      const calls = await warmUp(AbortSignal.any([interrupted, late]));
      logger.info({ calls, ms: Math.round(monotonicMs() - startMs) }, "warmed up");
    } catch (error) {
      const facts = late.aborted ? { ms: WARM_UP_MS_MAX } : { err: error };
      if (!interrupted.aborted)
        logger.warn(facts, "the warm-up did not finish: the first calls will be slow");
    }
    mayStart = !interrupted.aborted;
  });
  return mayStart;
}
