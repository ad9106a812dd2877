// DNS lookup of all addresses of a name, with a timeout and readable errors.

import type { LookupAddress } from "node:dns";
import { CacheError } from "../../base/errors.ts";
import { forgetLookup, oldestQueryAgeMs, sharedLookup } from "../../io/network/shared-lookup.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";

/** The limit for each query. Lookups take turns, so one that waits behind slow ones may take longer. */
const QUERY_MS_MAX = 2_000;
/** A DNS name with more addresses than this is rejected. */
const NAME_ADDRESSES_MAX = 256;
const OPTIONS = Object.freeze({ all: true, verbatim: true });

/**
 * Never returns an answer that an earlier call has returned, because seed discovery counts each as evidence.
 *
 * @throws {CacheError} ERR_UNREACHABLE when the name has no address or too many, or the lookup times out
 */
export function lookUp(host: string): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    const fail = (problem: string) => reject(new CacheError("ERR_UNREACHABLE", `${host}: ${problem}`));
    let isLate = false;
    const checkLate = (): void => {
      const restMs = QUERY_MS_MAX - oldestQueryAgeMs();
      isLate = restMs <= 0;
      if (isLate) fail(`the DNS lookup timed out after ${QUERY_MS_MAX} ms`);
      else timer = setTimeout(checkLate, restMs);
    };
    let timer = setTimeout(checkLate, QUERY_MS_MAX);
    const onEnd = (error: NodeJS.ErrnoException | null, found: readonly LookupAddress[]): void => {
      if (isLate) return;
      clearTimeout(timer);
      forgetLookup(host, OPTIONS);
      if (error !== null) {
        const code = error.code ?? error.message;
        const problem =
          code === "ENOTFOUND" ? "no address is known for that name yet" : "the name could not be looked up";
        fail(`${problem} (${code})`);
      } else if (found.length > NAME_ADDRESSES_MAX) fail(`it has more than ${NAME_ADDRESSES_MAX} addresses`);
      else resolve([...new Set(found.map(({ address }) => address))]);
    };
    sharedLookup(host, OPTIONS, (error, found) => onEnd(error, found as LookupAddress[]));
  });
}
