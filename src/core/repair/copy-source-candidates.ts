// The candidate sources for copying a slot: its current replicas, and its replicas under earlier rings.
//
// If the ring changes again while a slot is being filled, the earlier replicas remain candidates, because
// they may have the only copies. Example: the slot's replicas are A B C, then D E F, then D E G. If D and E
// have not copied the slot when G gains it, only A, B and C have it.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { othersThan } from "../eviction/other-slot-holders.ts";
import { rememberByLists } from "../ring/memoize-list-pairs.ts";
import type { Ring } from "../ring/ring.ts";

/** How many earlier rings to remember while ring changes overlap. Older rings are forgotten. */
const OLDER_RINGS_MAX = 8;

/** A slot's replicas under earlier rings, most recent first, without duplicates. */
interface EarlierLists {
  /** The slot's replicas in the ring just before this node gained the slot, and in all later rings. */
  readonly required: readonly MemberId[];
  /** The members in `required`, plus the slot's replicas in still older rings. */
  readonly all: readonly MemberId[];
}

/** Tracks each slot's replicas under earlier rings, and lists the members to copy it from. */
export class CopySourceCandidates {
  readonly #self: MemberId;
  #previous: Ring | undefined;
  /** The rings before the previous one, newest first. Reset once all members are in sync with a ring. */
  #olderRings: readonly Ring[] = [];
  /**
   * For each slot that this node is still copying: its replicas under earlier rings. Empty in the usual case,
   * in which they are just those of the previous ring.
   */
  #earlier: (EarlierLists | undefined)[] = [];
  /** The slots that this node has been copying since the last ring change. */
  readonly #isFilling = new Uint8Array(SLOT_COUNT);
  /** Merges a slot's current and earlier replicas, omitting this node. Memoized per ring. */
  #others: (list: readonly MemberId[], earlier: readonly MemberId[]) => readonly MemberId[];

  /** The same for a slot that is being filled, in the order in which to ask them. */
  #sources: (list: readonly MemberId[], earlier: readonly MemberId[]) => readonly MemberId[];

  constructor(self: MemberId) {
    this.#self = self;
    this.#others = othersThan(self);
    this.#sources = sourcesFor(self);
  }

  get previous(): Ring | undefined {
    return this.#previous;
  }

  /** The smallest number of replicas per slot among the earlier rings whose data may still be moving. */
  get copiesMin(): number | undefined {
    return this.#previous && Math.min(...[this.#previous, ...this.#olderRings].map(({ copies }) => copies));
  }

  /**
   * Records a ring change.
   *
   * @param filling The hash slots whose data this node still has to copy.
   * @param wasSettled Whether all members were in sync under the previous ring.
   */
  ringChanged(previous: Ring, filling: readonly Slot[], wasSettled: boolean): void {
    const isKept = this.#previous !== undefined && !wasSettled;
    this.#olderRings = isKept ? [this.#previous!, ...this.#olderRings].slice(0, OLDER_RINGS_MAX) : [];
    this.#noteEarlierLists(previous, filling);
    this.#previous = previous;
    this.#others = othersThan(this.#self);
    this.#sources = sourcesFor(this.#self);
  }

  /** Whether another overlapping ring change would push out the oldest ring. */
  get isFull(): boolean {
    return this.#olderRings.length === OLDER_RINGS_MAX;
  }

  /** Forgets all earlier rings, when the node starts. */
  started(): void {
    this.#previous = undefined;
    this.#earlier = [];
    this.#isFilling.fill(0);
    this.#olderRings = [];
    this.#others = othersThan(this.#self);
    this.#sources = sourcesFor(this.#self);
  }

  /**
   * Records the earlier replicas of each slot that this node still has to copy. After several ring changes in
   * quick succession, the data may exist only on the replicas of a ring before the previous one.
   */
  #noteEarlierLists(previous: Ring, filling: readonly Slot[]): void {
    const isOverlapping = this.#olderRings.length > 0 || this.#isFilling.includes(1);
    this.#earlier = isOverlapping ? this.#overlappingLists(previous, filling) : [];
    const isFilling = this.#isFilling.fill(0);
    for (let index = 0; index < filling.length; index++) isFilling[filling[index]!] = 1;
  }

  #overlappingLists(previous: Ring, filling: readonly Slot[]): (EarlierLists | undefined)[] {
    const joined = rememberByLists((list, earlier) => [...new Set([...list, ...earlier])]);
    const earlier = new Array<EarlierLists | undefined>(filling.length === 0 ? 0 : SLOT_COUNT);
    for (const slot of filling) {
      const list = previous.preferenceList(slot);
      const known = this.#earlierOf(slot);
      if (known !== undefined)
        earlier[slot] = { required: joined(list, known.required), all: joined(list, known.all) };
      else earlier[slot] = { required: list, all: listsOf(this.#olderRings, slot).reduce(joined, list) };
    }
    return earlier;
  }

  #earlierOf(slot: Slot): EarlierLists | undefined {
    if (this.#isFilling[slot] === 0) return undefined;
    if (this.#earlier.length > 0) return this.#earlier[slot];
    const list = this.#previous!.preferenceList(slot); // only a ring change marks slots
    return { required: list, all: list };
  }

  /** The members that may hold entries of a slot that this node is still copying. */
  ofFilling(slot: Slot, ring: Ring): readonly MemberId[] {
    const earlier = this.#earlierOf(slot);
    if (earlier === undefined) return this.of(slot, ring, this.#previous);
    return this.#sources(ring.preferenceList(slot), earlier.all);
  }

  /** Whether a candidate is a required source for the slot: it may hold writes that others lack. */
  isRequired(slot: Slot, member: MemberId, ring: Ring): boolean {
    const required = this.#earlier.length > 0 ? this.#earlier[slot]?.required : undefined;
    return required === undefined || required.includes(member) || ring.preferenceList(slot).includes(member);
  }

  /** Forgets the earlier replicas of a slot that this node has finished copying. */
  filled(slot: Slot): void {
    this.#isFilling[slot] = 0;
    if (slot < this.#earlier.length) this.#earlier[slot] = undefined;
  }

  /**
   * The slot's replicas in `ring` and in `earlier`, without this node. A replica from the earlier ring may
   * hold an entry that no current replica has.
   */
  of(slot: Slot, ring: Ring | undefined, earlier: Ring | undefined): readonly MemberId[] {
    const list = ring?.preferenceList(slot) ?? [];
    return this.#others(list, earlier?.preferenceList(slot) ?? list);
  }
}

/**
 * Orders the sources: replicas that stay, then earlier ones, and last the new ones, which may have nothing
 * yet.
 */
function sourcesFor(
  self: MemberId,
): (list: readonly MemberId[], earlier: readonly MemberId[]) => readonly MemberId[] {
  return rememberByLists((list, earlier) => {
    const staying = list.filter((member) => earlier.includes(member));
    return [...new Set([...staying, ...earlier, ...list])].filter((member) => member !== self);
  });
}

function listsOf(rings: readonly Ring[], slot: Slot): (readonly MemberId[])[] {
  return rings.map((ring) => ring.preferenceList(slot));
}
