// Invalidates entries by tag or key prefix, in two requests. The first fetches a version number higher than
// that of any stored entry. The second invalidates the matching entries up to that version. Later writes get
// higher versions, so a delayed retry of the second request cannot remove them.

import { CacheError } from "../../base/errors.ts";
import { tagChecksumOf } from "../../core/shared/entry-metadata.ts";
import type { CallLimits, ClientDriver } from "../client-driver.ts";
import { outcomeIn } from "../waiters.ts";

const encoder = new TextEncoder();

export async function invalidate(
  driver: ClientDriver,
  { tags, prefixes }: Readonly<Record<"tags" | "prefixes", readonly string[]>>,
  callLimits: CallLimits,
): Promise<void> {
  const limits = { ...callLimits, isSubCall: true };
  const rules = { tags: tags.map((tag) => driver.hashes.hash32(tag)), prefixes };
  const checksums = tags.map((tag) => tagChecksumOf(encoder.encode(tag)));
  const upTo = (version: number) => driver.call({ kind: "invalidateUpTo", ...rules, version }, limits);
  const release = driver.hold();
  try {
    const version = Number(outcomeIn(await upTo(0)));
    await driver.call({ kind: "invalidateTags", ...rules, checksums, version }, limits).catch((error) => {
      if (!isUnsupported(error)) throw error;
      return upTo(version);
    });
  } catch (error) {
    if (!isUnsupported(error)) throw error;
    // Older nodes do not support the `invalidateUpTo` request, so fall back to a single `invalidateAll`.
    await driver.call({ kind: "invalidateAll", ...rules }, limits);
  } finally {
    release();
  }
}

function isUnsupported(error: unknown): boolean {
  return error instanceof CacheError && error.code === "ERR_UNSUPPORTED";
}
