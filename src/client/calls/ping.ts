// One round trip to a node, for readiness checks.

import type { CallRequest } from "../core/contract/state-machine-types.ts";
import { type CallOptions, checkOptions, OPTION_NAMES } from "./arguments.ts";
import type { CallContext } from "./call-context.ts";

/**
 * An empty usage report for any node. Unlike a read, it needs no permission and counts as no miss. Unlike the
 * `ping` message, which has no ID, it fails over and times out as calls do.
 */
const REQUEST: CallRequest = { kind: "use", target: "", keys: new Uint8Array(0) };

/** Returns the milliseconds until a node has answered. */
export async function ping(context: CallContext, options: CallOptions | undefined): Promise<number> {
  const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
  const { driver } = context;
  if (driver.isClosed) await context.rejectClosed();
  const startMs = driver.nowMs();
  await driver.call(REQUEST, context.limits(given));
  return driver.nowMs() - startMs;
}
