// A mutant of the client, for the availability tests of the simulator and of real processes.

import { Router } from "../../src/client/core/requests/router.ts";

/** Makes every client ask only a key's first replica. Returns a function that restores failover. */
export function disableFailover(): () => void {
  const { pick, another, first } = Router.prototype;
  Router.prototype.another = () => undefined;
  Router.prototype.first = function (slot, read, nowMs) {
    const link = first.call(this, slot, read, nowMs);
    return link === undefined || this.bypassesReplica({ slot }, link) ? undefined : link;
  };
  Router.prototype.pick = function (call, nowMs) {
    const link = pick.call(this, call, nowMs);
    return call.target !== "" || link === this.first(call.slot, "one", nowMs) ? link : undefined;
  };
  return () => void Object.assign(Router.prototype, { pick, another, first });
}
