// MOVED replies, for `--redis-redirects`. Any node can serve any key, so their only purpose is to make a
// cluster client fetch the slot map again. In doubt, the node serves the command.
//
// Redirects form no cycle, although nodes' maps differ:
// 1. Under one ring, a map gives a slot to the first replica that the node can reach, itself included. Each
//    redirect therefore moves towards the front of the slot's preference list.
// 2. A node redirects only under a ring that every member has adopted, so never to a node with an older one.
// 3. A node that stops takes itself off the others' maps before its own (`redis-server.ts`).

import { slotOfBytes } from "../../base/hashing/hash.ts";
import type { RingId, Slot } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import { type CommandSpec, keyIndexes } from "../protocol/command-table.ts";
import { ErrorReply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import type { ClusterMap } from "./cluster-map.ts";

export class Redirects {
  readonly #view: ClusterView;
  readonly #map: ClusterMap;
  /** The current ring, once all members have adopted it. A restart of one of them does not undo that. */
  #adoptedRingId: RingId | undefined;

  constructor(view: ClusterView, map: ClusterMap) {
    this.#view = view;
    this.#map = map;
  }

  /** Notes whether all members have this node's ring. Call it when the cluster changes. */
  review(): void {
    const { ring, isSettled } = this.#view;
    if (ring?.id !== this.#adoptedRingId) this.#adoptedRingId = isSettled ? ring?.id : undefined;
  }

  /** Returns MOVED if the client should send the request to another node. */
  replyTo(spec: CommandSpec, request: Request): ErrorReply | undefined {
    this.review();
    const slot = this.#adoptedRingId === undefined ? undefined : onlySlotOf(spec, request);
    const target = slot === undefined ? undefined : this.#map.otherMasterOf(slot);
    return target && new ErrorReply(`MOVED ${slot} ${target.host}:${target.port}`);
  }
}

/** The slot as the client computes it, which for a long or binary key is not where the key is stored. */
function onlySlotOf(spec: CommandSpec, request: Request): Slot | undefined {
  const slots = keyIndexes(spec, request).map((index) => slotOfBytes(request.at(index)));
  return slots.every((slot) => slot === slots[0]) ? slots[0] : undefined;
}
