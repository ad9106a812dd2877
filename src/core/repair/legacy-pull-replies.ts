// Releases up to 0.9.0 answer a pull with `pulled`, and understand no other reply. Copying works with
// `pulledSlots`, so replies are converted at the edge.

import type { Slot } from "../../base/ids.ts";
import type { PulledSlots, PullReply, SlotOutcome } from "../messages/replicas.ts";
import { packEntries, unpackEntries } from "../store/packed-records.ts";

/** `slots` are those of the pull. */
export function fromLegacyReply(reply: PullReply, slots: readonly Slot[]): PulledSlots {
  const { id, status, floors, cleared, after, isBusy, differences } = reply;
  const unlisted = new Set(differences?.unlisted);
  const outcomes = reply.isSame.map((isSame, index): SlotOutcome => {
    if (unlisted.has(slots[index]!)) return "unlisted";
    if (reply.entitled[index] === true) return isSame ? "same" : "sent";
    return isSame ? "filling" : "absent";
  });
  const records = packEntries(reply.entries);
  const unmatched = differences?.unmatched ?? new Uint8Array(0);
  const load = isBusy ? "serving" : "idle";
  return { kind: "pulledSlots", id, status, outcomes, floors, cleared, records, unmatched, after, load };
}

/** `slots` are those of the pull. The reply must keep to the limit of `pulled` on entries. */
export function toLegacyReply(reply: PulledSlots, slots: readonly Slot[]): PullReply {
  const { id, status, outcomes, floors, cleared, unmatched, after, load } = reply;
  const unlisted = slots.filter((_, index) => outcomes[index] === "unlisted");
  return {
    kind: "pulled",
    id,
    status,
    entries: unpackEntries(reply.records),
    slotsDone: outcomes.length,
    floors,
    cleared,
    entitled: outcomes.map((outcome) => outcome === "sent" || outcome === "same"),
    isSame: outcomes.map((outcome) => outcome === "same" || outcome === "filling"),
    after,
    isBusy: load !== "idle",
    ...(unlisted.length + unmatched.length > 0 && { differences: { unlisted, unmatched } }),
  };
}
