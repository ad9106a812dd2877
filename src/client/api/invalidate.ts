// Invalidates tags or prefixes in two requests: the first gets a version above all stored ones, and the
// second invalidates entries up to it. So a delayed attempt cannot invalidate values stored after the call.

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
    // Older nodes do both steps in one request.
    await driver.call({ kind: "invalidateAll", ...rules }, limits);
  } finally {
    release();
  }
}
