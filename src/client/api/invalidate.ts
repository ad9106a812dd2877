// Invalidates tags or prefixes in two requests. The first fetches a version above all stored ones; the second
// invalidates entries up to that version. A delayed retry thus cannot hit values stored after the call.

import { CacheError } from "../../base/errors.ts";
import type { InvalidateRequest } from "../../core/messages/requests.ts";
import type { CallLimits, ClientDriver } from "../driver.ts";
import { outcomeIn } from "../waiters.ts";

export async function invalidate(
  driver: ClientDriver,
  rules: Pick<InvalidateRequest, "tags" | "prefixes">,
  callLimits: CallLimits,
): Promise<void> {
  const limits = { ...callLimits, isSubCall: true };
  const upTo = (version: number) => driver.call({ kind: "invalidateUpTo", ...rules, version }, limits);
  const release = driver.hold();
  try {
    await upTo(Number(outcomeIn(await upTo(0))));
  } catch (error) {
    if (!(error instanceof CacheError) || error.code !== "ERR_UNSUPPORTED") throw error;
    // Nodes of older releases lack `invalidateUpTo`: they pick the version and invalidate in one request.
    await driver.call({ kind: "invalidateAll", ...rules }, limits);
  } finally {
    release();
  }
}
