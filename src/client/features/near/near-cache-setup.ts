// Creates a client's near (in-process) cache, and starts polling the nodes for keys that have changed.

import { slotOfKey } from "../../../base/hashing/hash.ts";
import { fastMonotonicMs, monotonicMs } from "../../../io/time/clock.ts";
import { NEAR_DEFAULTS } from "../../calls/options.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import { InvalidationPoller } from "./invalidation-poller.ts";
import { NearCache } from "./near-cache.ts";

/** Starts the near cache, which a client and its views share. Does nothing if it runs already. */
export function startNearCache(driver: ClientDriver): void {
  if (driver.near !== undefined || driver.isClosed) return;
  const { core, hashes, wallMs } = driver;
  const options = driver.options.near ?? NEAR_DEFAULTS;
  const grace = {
    addresses: () => core.view.members.map(({ address }) => address),
    takeUnconfirmed: (address: string) => near.takeUnconfirmed(address),
  };
  const follower = new InvalidationPoller(options.staleMs, {
    nowMs: monotonicMs,
    ringId: () => core.view.ringId,
    call: (...call) => void driver.start(...call),
    wasUsed: () => near.wasUsed(),
    takeUsed: () => near.takeUsed(),
    changed: (...changes) => near.changed(...changes),
    grace: options.graceMs === undefined ? undefined : grace,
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
  driver.useNear(near, () => follower.stop());
}
