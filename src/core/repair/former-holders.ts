// Who may hold something of a slot that this node lacks: the members on the slot's list now, and those on its
// lists under earlier rings.
//
// When the ring changes again while a slot is being filled, those who held it before it came are still asked:
// nobody else may have it.
//
//    ring 1: A B C     ring 2: D E F     ring 3: D E G
//    G comes with ring 3. If D and E have not copied the slot yet, only A, B and C have it.

import type { MemberId, Slot } from "../../base/ids.ts";
import { rememberByLists } from "../ring/list-pairs.ts";
import type { Ring } from "../ring/ring.ts";

/**
 * Rings that are remembered while one comes after the other before all are settled. Nobody is asked any more
 * because of older ones.
 */
const OLDER_RINGS_MAX = 8;

/** The members that kept a slot under earlier rings, the latest first, without repeats. */
interface EarlierLists {
  /** Members of the ring that the slot came after, and of later ones. */
  readonly owing: readonly MemberId[];
  /** These, and members of the rings before. */
  readonly all: readonly MemberId[];
}

/** See the top of the file. */
export class FormerHolders {
  readonly #self: MemberId;
  #previous: Ring | undefined;
  /** The rings before the previous one, back to the last that everybody was settled on; the latest first. */
  #olderRings: readonly Ring[] = [];
  /** Of the slots that are being filled. */
  readonly #earlier = new Map<Slot, EarlierLists>();
  /**
   * The members of two lists, without this node and without repeats. Made anew with each ring, because it
   * remembers the lists.
   */
  #others: (list: readonly MemberId[], earlier: readonly MemberId[]) => readonly MemberId[];

  constructor(self: MemberId) {
    this.#self = self;
    this.#others = othersThan(self);
  }

  /** The ring before the present one. */
  get previous(): Ring | undefined {
    return this.#previous;
  }

  /**
   * The ring has changed.
   *
   * @param filling the slots that are being filled, or are to be
   * @param wasSettled whether everybody went by the ring before
   */
  ringChanged(previous: Ring, filling: readonly Slot[], wasSettled: boolean): void {
    const isKept = this.#previous !== undefined && !wasSettled;
    this.#olderRings = isKept ? [this.#previous!, ...this.#olderRings].slice(0, OLDER_RINGS_MAX) : [];
    this.#previous = previous;
    this.#noteEarlierLists(previous, filling);
    this.#others = othersThan(this.#self);
  }

  /** This node has started, and knows of no ring before. */
  started(): void {
    this.#earlier.clear();
    this.#olderRings = [];
    this.#others = othersThan(this.#self);
  }

  /**
   * A slot that was being filled before the last change may be held by nobody but replicas of a ring before
   * that one. So may a slot that came with the last change, if those on its list before had not copied it
   * either.
   */
  #noteEarlierLists(previous: Ring, filling: readonly Slot[]): void {
    const joined = rememberByLists((list, earlier) => [...new Set([...list, ...earlier])]);
    const before = new Map(this.#earlier);
    this.#earlier.clear();
    for (const slot of filling) {
      const list = previous.preferenceList(slot);
      const known = before.get(slot);
      const older = this.#olderRings.map((ring) => ring.preferenceList(slot));
      const owing = known === undefined ? list : joined(list, known.owing);
      const all = known === undefined ? older.reduce(joined, list) : joined(list, known.all);
      this.#earlier.set(slot, { owing, all });
    }
  }

  /** Who may hold something of a slot that is being filled. */
  ofFilling(slot: Slot, ring: Ring): readonly MemberId[] {
    const earlier = this.#earlier.get(slot);
    if (earlier === undefined) return this.of(slot, ring, this.#previous);
    return this.#others(ring.preferenceList(slot), earlier.all);
  }

  /** Whether the member may be the only one with an acknowledged write of a slot that is being filled. */
  isOwing(slot: Slot, member: MemberId, ring: Ring): boolean {
    const owing = this.#earlier.get(slot)?.owing;
    return owing === undefined || owing.includes(member) || ring.preferenceList(slot).includes(member);
  }

  /** The slot is filled. */
  filled(slot: Slot): void {
    this.#earlier.delete(slot);
  }

  /**
   * Members of the slot's list under two rings: one of the earlier may hold what no present replica does.
   * Without this node.
   */
  of(slot: Slot, ring: Ring | undefined, earlier: Ring | undefined): readonly MemberId[] {
    const list = ring?.preferenceList(slot) ?? [];
    return this.#others(list, earlier?.preferenceList(slot) ?? list);
  }
}

function othersThan(self: MemberId) {
  return rememberByLists((list, earlier) =>
    [...new Set([...list, ...earlier])].filter((member) => member !== self),
  );
}
