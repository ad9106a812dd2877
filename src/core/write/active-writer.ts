// A hot key keeps one coordinator, because two would keep rejecting each other's writes. The replica that
// comes earlier in the preference list has priority.

import type { MemberId, Slot } from "../../base/ids.ts";
import { wallMsOf } from "../cluster/hybrid-clock.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import { ACTIVE_WRITER_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";

/**
 * The reachable replica that has just coordinated a write of the key, if it has priority over this node.
 *
 * @param triedMs How long this node has been trying to write the key. A write from that time counts too.
 */
export function activeWriterOf(
  { view, store, originOf }: TaskContext,
  { key, write }: Pick<WriteRequest, "key" | "write">,
  slot: Slot,
  now: Now,
  triedMs = 0,
): MemberId | undefined {
  const list = view.ring?.preferenceList(slot) ?? [];
  const place = list.indexOf(view.self);
  if (write === "async" || place <= 0) return undefined;
  const held = store.head(slot, key);
  if (held === undefined || Math.abs(now.wallMs - wallMsOf(held.version)) > ACTIVE_WRITER_MS + triedMs)
    return undefined;
  return list.slice(0, place).find((member) => originOf(member) === held.origin && view.isUsable(member));
}
