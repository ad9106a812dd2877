// A condition such as `ifVersion` or WATCH names only a version's number, and a reader may have seen a write
// that never reached a majority. So no two writes of a key may draw the same number. Each writer of the key
// has a *lane*, a residue class of numbers that no other writer uses, as Paxos proposers have for ballots.
//
// - Each replica has a lane of odd numbers, by its place in the key's preference list.
// - All other nodes share one more. They only write under a promised ballot, and a number is promised once.
// - A client on the fast path has a lane of even numbers, which the key's first replica has granted it.
//
// Origins still order the equal numbers that two writers draw under different rings.
// Rejected: resolving ties at the replicas, of which none may have seen both writes when the condition comes.

import type { Slot } from "../../base/ids.ts";
import { STAMPS_PER_MS } from "../messages/special-values.ts";
import type { VersionLane } from "../messages/values.ts";
import type { Now } from "../state-machine.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { HybridClock } from "./hybrid-clock.ts";

const BLOCK_STAMPS = 128;
/**
 * The first clients get 32 numbers a millisecond, the next 8, and the rest one. Each width has its part of
 * every block of stamps.
 */
const CLIENT_WIDTHS = [
  { stride: STAMPS_PER_MS / 32, from: 8, until: 32 },
  { stride: STAMPS_PER_MS / 8, from: 32, until: 64 },
  { stride: STAMPS_PER_MS, from: 64, until: BLOCK_STAMPS },
] as const;

/** What a node answers when it has granted all its 1,100 lanes. The client then sends it its sets. */
export const NO_LANE: VersionLane = { stride: 0, offset: 0 };
/** What a client uses if the first replica's release grants no lanes. */
export const SHARED_LANE: VersionLane = { stride: 1, offset: 0 };

/** Returns a version in this node's lane that is above `held`, and that no other write of the key has. */
export function drawVersion(
  { clock, view }: { readonly clock: HybridClock; readonly view: Pick<ClusterView, "ring" | "self"> },
  { key, slot, held }: { readonly key: string; readonly slot: Slot; readonly held: number },
  { wallMs }: Now,
): number {
  const list = view.ring?.preferenceList(slot);
  const place = list?.indexOf(view.self) ?? -1;
  const lane = { stride: 2 * (list?.length ?? 0) + 2, offset: 2 * place + 3 };
  return clock.nextFor(key, { lane, held }, wallMs);
}

/** Yields the lanes that a node can grant to clients, widest first. */
export function* clientLanes(): Generator<VersionLane, void> {
  for (const { stride, from, until } of CLIENT_WIDTHS)
    for (let block = 0; block < stride; block += BLOCK_STAMPS)
      for (let offset = block + from; offset < block + until; offset += 2) yield { stride, offset };
}
