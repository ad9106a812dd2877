// The option `near.graceFor`: while a key's replicas cannot be reached, the near cache stands in for them.
// This client's open and failed removals hide an entry there as they would in the cluster.

import { stampOf } from "../../../core/cluster/hybrid-clock.ts";
import type { CallContext } from "../../calls/call-context.ts";
import type { Grace } from "./loader-types.ts";

/** Returns `undefined` if the client has no grace period. */
export function graceOf({ driver, order }: CallContext): Grace | undefined {
  const { near, options } = driver;
  if (near === undefined || options.near?.graceMs === undefined) return undefined;
  return {
    find(key) {
      const hit = near.inGrace(key);
      return hit !== undefined && order.mayServe(key, hit) ? hit : undefined;
    },
    loading(key) {
      const keep = near.loading(key);
      // A failed removal covers the versions up to its time.
      const version = stampOf(driver.wallMs());
      return (storable) => {
        if (storable === undefined) return keep(undefined);
        const { format, value, ttlMs } = storable;
        keep({ format, value, version, expiresAt: ttlMs === 0 ? 0 : Math.ceil(driver.wallMs() + ttlMs) });
      };
    },
  };
}
