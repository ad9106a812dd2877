// Creates a client's near (in-process) cache, and starts polling the nodes for keys that have changed.

import { type Hashes, slotOfKey } from "../../../base/hashing/hash.ts";
import { fastMonotonicMs, monotonicMs } from "../../../io/time/clock.ts";
import type { ClientCore } from "../../core/client-core.ts";
import { InvalidationPoller, type InvalidationPollerPorts } from "./invalidation-poller.ts";
import { NearCache, type NearOptions } from "./near-cache.ts";

export interface NearWiring {
  readonly core: ClientCore;
  readonly hashes: Hashes;
  readonly call: InvalidationPollerPorts["call"];
  /** The cluster's wall time. */
  wallMs(): number;
}

/** Returns a near (in-process) cache and its running invalidation poller, which the caller must stop. */
export function startNearCache(
  options: NearOptions,
  { core, hashes, call, wallMs }: NearWiring,
): { readonly near: NearCache; readonly follower: InvalidationPoller } {
  const follower = new InvalidationPoller(options.staleMs, {
    nowMs: monotonicMs,
    ringId: () => core.view.ringId,
    call,
    wasUsed: () => near.wasUsed(),
    takeUsed: () => near.takeUsed(),
    changed: (...changes) => near.changed(...changes),
  });
  const near: NearCache = new NearCache(options, hashes.hash32, fastMonotonicMs, {
    changes: follower.changes,
    firstOf(key) {
      const first = core.view.preferenceList(slotOfKey(key))[0];
      return first && core.view.member(first)?.address;
    },
    untilMs: (atMs) => monotonicMs() + atMs - wallMs(),
  });
  follower.start();
  return { near, follower };
}
