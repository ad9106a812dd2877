// A transaction's coordinator that is a replica of a key *offers* the key's write intent to the first
// replica, instead of forwarding the request to it. That takes one round trip instead of two, and the keys
// share their frames. An offer is a proposal without a prepare phase (`paxos-proposer.ts`), with these rules:
//
// 1. No other replica gets it before the first has stored it. The first thus still orders the key's writes,
//    also the `async` ones, which it acknowledges alone.
// 2. The first refuses it while writes of the key are queued there, or the key is reserved.
// 3. At any trouble the request is forwarded as usual, so two proposers never compete. By rule 1, the first
//    replica has a record of the request if any replica does.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { wallMsOf } from "../cluster/hybrid-clock.ts";
import { PROTOCOL_3 } from "../messages/protocol.ts";
import type { Decide } from "../messages/replicas.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import { REPLICAS_WITHOUT_PREPARE_MAX } from "../quorum/local-copy.ts";
import { ACTIVE_WRITER_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";
import { isPrepared, isPreparing } from "../store/entry.ts";
import { isSettledFrom } from "../store/write-intents.ts";

/** Whether this node should offer its own request. It forwards that of a key which others are writing. */
export function shouldOffer(
  { view, slots, store, origin }: TaskContext,
  request: WriteRequest,
  now: Now,
): boolean {
  if (!isPreparing(request) || request.attempt > 1) return false;
  const slot = slotOfKey(request.key);
  const list = view.ring?.preferenceList(slot) ?? [];
  const first = list[0] ?? view.self;
  if (first === view.self || list.length > REPLICAS_WITHOUT_PREPARE_MAX) return false;
  if (!slots.isInSync(slot) || !view.isUsable(first) || !view.speaks(first, PROTOCOL_3)) return false;
  const held = store.head(slot, request.key);
  if (held === undefined) return true;
  const isIdle = now.wallMs - wallMsOf(held.version) > ACTIVE_WRITER_MS;
  return !isPrepared(held) && (isIdle || isSettledFrom(held, { version: held.version, origin }));
}

/** Whether the request is to be offered. No other request for a write intent has that flag. */
export function isOffer(request: WriteRequest): boolean {
  return request.isDecidedHere && isPreparing(request);
}

/** Whether the message offers a write intent to this node as the key's first replica. */
export function isOfferTo({ ring, self }: TaskContext["view"], { entry, basis }: Decide): boolean {
  return basis === "held" && isPrepared(entry) && ring?.ownerOf(slotOfKey(entry.key)) === self;
}
