// Lists the other members that hold a slot: its replicas and, until a ring change is complete, its replicas
// under the previous ring, from which the new ones still copy.

import type { MemberId, Slot } from "../../base/ids.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import { rememberByLists } from "../ring/memoize-list-pairs.ts";
import type { Ring } from "../ring/ring.ts";

const NONE: readonly MemberId[] = Object.freeze([]);

/** Lists the other members that store each hash slot. Slots with the same members share one array. */
export class OtherSlotHolders {
  readonly #view: ClusterView;
  #ring: Ring | undefined;
  #join: (list: readonly MemberId[], former: readonly MemberId[]) => readonly MemberId[] = () => NONE;

  constructor(view: ClusterView) {
    this.#view = view;
  }

  /** The slot's holders other than this node, without duplicates. Empty while there is no ring. */
  of(slot: Slot): readonly MemberId[] {
    const { ring, previousRing, isSettled, self } = this.#view;
    if (ring === undefined) return NONE;
    if (ring !== this.#ring) {
      this.#ring = ring;
      this.#join = othersThan(self);
    }
    const former = isSettled || previousRing === undefined ? NONE : previousRing.preferenceList(slot);
    return this.#join(ring.preferenceList(slot), former);
  }
}

/** Returns a memoized function that merges two replica lists, without `self` and without duplicates. */
export function othersThan(self: MemberId) {
  return rememberByLists((list, former) => [...new Set([...list, ...former])].filter((id) => id !== self));
}
