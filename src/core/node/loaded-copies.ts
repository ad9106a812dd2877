// What this node has loaded from its snapshot: whether it is of the cluster that the node finds itself in,
// and what it is good for.
//
// A cluster that is founded anew after all its nodes were away has another id, as any cluster that is
// founded. But the id begins like that of the cluster before (its *family*), so that everybody else's copies
// are known to belong to it. Copies of another family are dropped: whatever is missing in this cluster has
// not been deleted there.
//
// Loaded copies are kept when the ring gives their slots to this node. They count as little as an empty
// replica's until they were compared (repair/warming.ts), and are in doubt until all replicas were.

import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { Store } from "../store/store.ts";
import type { FormerMember, WarmStart } from "../warm-start.ts";

const FAMILY_LENGTH = 8;
const NOBODY: readonly FormerMember[] = Object.freeze([]);

/** See the top of the file. */
export class LoadedCopies {
  readonly #store: Store;
  readonly #warm: WarmStart | undefined;
  /**
   * Keys that were prepared for a transaction when they were loaded or copied, until this node is in sync.
   */
  readonly preparedKeys: Set<string>;
  /** Until the ring has given them a place, or they turn out to be another cluster's. */
  #isKept: boolean;

  /** @param warm `undefined` for a node without snapshots */
  constructor(store: Store, warm: WarmStart | undefined) {
    this.#store = store;
    this.#warm = warm;
    this.preparedKeys = new Set(warm?.preparedKeys);
    this.#isKept = (warm?.genesisId ?? "") !== "";
  }

  /** Whether there are any, of this cluster as far as that is known. */
  get isKept(): boolean {
    return this.#isKept;
  }

  /** The ring of the snapshot: who founds the cluster anew takes them to be in it. */
  get formerMembers(): readonly FormerMember[] {
    return this.#warm?.members ?? NOBODY;
  }

  /** The id of a cluster that this node founds. @param id a new one */
  heirOf(id: string): string {
    return this.#isKept && this.#warm !== undefined
      ? familyOf(this.#warm.genesisId) + id.slice(FAMILY_LENGTH)
      : id;
  }

  /** The node knows now in which cluster it is. */
  belongTo(genesisId: string): void {
    if (!this.#isKept || this.#warm === undefined) return;
    if (familyOf(genesisId) === familyOf(this.#warm.genesisId)) {
      for (const rules of this.#warm.rules) this.#store.invalidate(rules);
      return;
    }
    this.#isKept = false;
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#store.drop(slot as Slot);
  }

  /** The ring gives these slots to this node. */
  placed(slots: readonly Slot[], states: SlotStates): void {
    if (!this.#isKept || slots.length === 0) return;
    this.#isKept = false;
    for (const slot of slots) states.flagForRepair(slot);
  }
}

function familyOf(genesisId: string): string {
  return genesisId.slice(0, FAMILY_LENGTH);
}
