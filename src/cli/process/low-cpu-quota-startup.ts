// Prepares the process of `ringhold node` for a small CPU quota: sets V8's compiler flags and warms up the
// code. An embedded node does neither, because its process belongs to the application.

import { monotonicMs } from "../../io/clock.ts";
import { createLogger } from "../../server/observability/logger.ts";
import type { CpuQuota } from "../../server/resources/cpu-quota.ts";
import { checkNodeFlags, type NodeFlags } from "../node-options.ts";
import { jitFlags } from "./jit-settings.ts";
import { untilInterrupted } from "./signals.ts";

/** Up to this CPU quota, a node warms up before serving: JIT compilation can take a third of a core. */
const SMALL_CORES_MAX = 0.5;
/** Time limit for the warm-up. The node is not listening yet, and must not fail its liveness probe. */
const WARM_UP_MS_MAX = 8_000;

/** Whether this node has a small CPU quota to itself, not shared as under `--cores` or in a local cluster. */
export function hasSmallQuota(quota: CpuQuota | undefined, { supervised, ownerPid }: NodeFlags): boolean {
  return quota !== undefined && quota.cores <= SMALL_CORES_MAX && !supervised && ownerPid === undefined;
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
    // Import before setting V8's flags: after that, V8 rejects the precompiled code of built-in modules.
    const [v8, { warmUp }] = await Promise.all([import("node:v8"), import("./warm-up.ts")]);
    for (const flag of jitFlags(process)) v8.setFlagsFromString(flag);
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
