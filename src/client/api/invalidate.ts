// Invalidates entries by tag or key prefix, in two requests. The first fetches a version number higher than
// that of any stored entry. The second invalidates the matching entries up to that version. Later writes get
// higher versions, so a delayed retry of the second request cannot remove them.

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
    // Older nodes do not support the `invalidateUpTo` request, so fall back to a single `invalidateAll`.
    await driver.call({ kind: "invalidateAll", ...rules }, limits);
  } finally {
    release();
  }
}
