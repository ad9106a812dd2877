// The client's view of the members, for planning a key scan or count.

import type { MemberId } from "../../../base/ids.ts";
import type { ScanRouting } from "../../../core/read/scan-planner.ts";
import type { ClientCore } from "../../core/client-core.ts";

export function clientRouting(core: ClientCore): ScanRouting {
  return {
    preferenceList: (slot) => core.view.preferenceList(slot),
    stateOf(id) {
      const member = core.view.member(id);
      if (member !== undefined && core.isConnected(member.address))
        return member.ringState === "warming" ? "warming" : "ready";
      return core.view.isHealthy(id) ? "indirect" : "unreachable";
    },
  };
}

/** The member's address. Without a ring it is that of any node; for an unknown member it is empty. */
export function addressOf({ view, connected }: ClientCore, member: MemberId): string {
  return (view.ring === undefined ? connected[0] : view.member(member)?.address) ?? "";
}
