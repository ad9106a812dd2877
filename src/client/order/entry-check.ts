// While an invalidation is open or a removal has failed, only a key's entry shows whether they concern a
// call. A read learns that from its own reply. A write reads the head of the entry first.

import { CacheError } from "../../base/errors.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { HEAD } from "../../core/store/value-head.ts";
import type { GetStep, Step } from "../core/order/step.ts";
import type { ClientDriver } from "../driver/client-driver.ts";
import type { NearGetOptions } from "../driver/near-layer.ts";
import type { CallResult, Waiter } from "../driver/waiters.ts";

const ENTRY: NearGetOptions = Object.freeze({ want: "entry", skipsNear: true });
const IGNORED: Waiter = Object.freeze({ isSubCall: true, settle: () => {} });

/**
 * The read that shows the entry's tags and version. For a call that reads, it also yields the call's result.
 */
export function checkOf(step: Step, key: string): Step {
  if (step.kind === "claim" || (step.kind === "get" && step.get.want === "entry")) return step;
  const head: GetStep = { kind: "get", key, get: ENTRY, select: HEAD };
  if (step.kind !== "get") return head;
  return { ...(step.get.want === "exists" ? head : step), get: { ...step.get, ...ENTRY } };
}

/** The entry that a check has found. */
export function entryIn(result: CallResult): Omit<GetReply, "kind"> | undefined {
  return !(result instanceof CacheError) && "found" in result && result.found ? result : undefined;
}

/** Gives up the load lease that came with a result which is not passed on. */
export function releaseLease(driver: ClientDriver, result: CallResult): void {
  if (result instanceof CacheError || result.kind !== "claimed" || result.status !== "yours") return;
  const { address: target, key, version } = result;
  const deadlineMs = driver.nowMs() + driver.options.timeoutMs;
  driver.start({ kind: "release", target, key, version, restMs: 0 }, deadlineMs, IGNORED);
}
