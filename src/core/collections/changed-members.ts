// A transaction's changes to a large hash, set or sorted set (`partial-collection.ts`). The result is the
// stored collection without `#replaced`, and with `#added`. A read corrects the stored answer by those two.

import { Collection } from "./collection.ts";
import { compareBytes, type MemberRecord, memberHash, NO_PAYLOAD } from "./collection-format.ts";
import { type FetchedMembers, readAhead } from "./fetched-members.ts";
import { type Step, stepsOfMembers } from "./revision.ts";
import {
  boundOf,
  byRanks,
  isLookup,
  rangeOf,
  ranksBetween,
  ranksOf,
  type Selected,
  type Selection,
  sampleRanks,
  selectionOf,
} from "./selection.ts";

export class ChangedMembers {
  readonly #stored: FetchedMembers;
  /** The stored records that were removed or overwritten. */
  readonly #replaced: Collection;
  /** The new records. */
  readonly #added: Collection;

  constructor(stored: FetchedMembers) {
    this.#stored = stored;
    this.#replaced = Collection.empty(stored.data.header.kind);
    this.#added = Collection.empty(stored.data.header.kind);
  }

  get size(): number {
    return this.#stored.size - this.#replaced.size + this.#added.size;
  }

  get changedCount(): number {
    return this.#replaced.size + this.#added.size;
  }

  /** The changes as the steps of a revision. */
  get steps(): readonly Step[] {
    const removed = recordsOf(this.#replaced)
      .filter(([member]) => this.#added.rankOf(member) < 0)
      .map(([member]): MemberRecord => [member, NO_PAYLOAD]);
    return stepsOfMembers(this.#added.kind, { removed, put: recordsOf(this.#added) });
  }

  /** Replaces a member's record, which the caller has selected. `undefined` stands for no record. */
  change(member: Uint8Array, { before, after }: Record<"before" | "after", Uint8Array | undefined>): void {
    if (before !== undefined && after !== undefined && compareBytes(before, after) === 0) return;
    if (before !== undefined && this.#added.rankOf(member) < 0) this.#replaced.put(member, before);
    if (after === undefined) this.#added.remove(member);
    else this.#added.put(member, after);
  }

  select(selection: Selection): Selected {
    const { type, operands } = selection;
    if (isLookup(selection)) return this.#selected(operands.flatMap(([member]) => this.#lookUp(member)));
    if (type === "members") return this.#ranked(operands[0]![0]); // it asks for the rank of one member
    if (type === "scan") return this.#scan(selection);
    if (type === "random") return this.#sample(selection);
    return type === "rank" ? this.#byRanks(selection) : this.#byBounds(selection);
  }

  #lookUp(member: Uint8Array): MemberRecord[] {
    const rank = this.#added.rankOf(member);
    if (rank >= 0) return [[member, this.#added.payload(rank)]];
    const payload = this.#replaced.rankOf(member) < 0 ? this.#stored.payloadOf(member) : undefined;
    return payload === undefined ? [] : [[member, payload]];
  }

  /** A member's rank is the number of lower scores, plus its rank among the members with its own score. */
  #ranked(member: Uint8Array): Selected {
    const own = this.#selected(this.#lookUp(member), -1);
    if (own.found.size === 0) return own;
    const score = own.found.score(0);
    const [below, above] = [boundOf(score, "before"), boundOf(score, "after")];
    const lower = this.#byBounds(selectionOf("score", { operands: [boundOf(0, "first"), below], count: 0 }));
    const equal = this.#byBounds(selectionOf("score", { operands: [below, above] }));
    return { ...own, position: lower.position + equal.found.rankOf(member) };
  }

  #scan(selection: Selection): Selected {
    const { found, position } = this.#stored.select(selection);
    const [from, to] = [selection.start >>> 0, position || 2 ** 32];
    const isOnPage = ([member]: MemberRecord): boolean =>
      memberHash(member) >= from && memberHash(member) < to;
    this.#stored.spend(this.#added.size);
    return this.#selected([...this.#kept(found), ...recordsOf(this.#added).filter(isOnPage)], position);
  }

  #sample(selection: Selection): Selected {
    const added = sampleRanks(this.size, selection).filter((rank) => rank < this.#added.size);
    const count = Math.min(this.size, selection.count) - added.length;
    const kept = this.#kept(this.#stored.select({ ...selection, count: count + this.#replaced.size }).found);
    return this.#selected([
      ...sampleRanks(kept.length, { ...selection, count }).map((index) => kept[index]!),
      ...added.map((rank) => recordAt(this.#added, rank)),
    ]);
  }

  /** Counts the ranks from the nearer end. */
  #byRanks(selection: Selection): Selected {
    const { size } = this;
    const [from, to] = ranksOf(size, selection);
    if (from === to) return this.#selected([]);
    if (to - from === size) this.#stored.spend(Number.POSITIVE_INFINITY);
    const isReverse = size - from < to;
    const near = isReverse ? byRanks(size - to, size - from - 1, true) : byRanks(from, to - 1);
    return this.#fromStart(near, near.count + 1, (count) => byRanks(0, count - 1, isReverse));
  }

  #byBounds(selection: Selection): Selected {
    const { start, count } = selection;
    const first = (taken: number): Selection => ({ ...selection, start: 0, count: taken });
    return this.#fromStart(selection, count < 0 ? -1 : Math.max(0, start) + count, first);
  }

  /**
   * Runs a selection that reaches `depth` members into a range, or all for -1. `first` selects that many from
   * its start. Enough of those are unchanged, so no other stored member can be in the result.
   */
  #fromStart(selection: Selection, depth: number, first: (count: number) => Selection): Selected {
    if (this.changedCount === 0 && depth > readAhead(1)) return this.#stored.select(selection);
    const wanted = depth <= 0 ? depth : readAhead(depth + this.#replaced.size);
    const stored = this.#stored.select(first(wanted));
    const [from, to, addedTotal] = rangeOf(this.#added, first(depth));
    const added = ranksBetween(from, to).map((rank) => recordAt(this.#added, rank));
    const { found } = this.#selected([...this.#kept(stored.found), ...added]);
    const [start, end] = rangeOf(found, selection);
    const total = stored.position - rangeOf(this.#replaced, selection)[2] + addedTotal;
    return this.#selected(
      ranksBetween(start, end).map((rank) => recordAt(found, rank)),
      total,
    );
  }

  #kept(stored: Collection): MemberRecord[] {
    this.#stored.spend(stored.size);
    return recordsOf(stored).filter(([member]) => this.#replaced.rankOf(member) < 0);
  }

  #selected(records: readonly MemberRecord[], position = 0): Selected {
    const found = Collection.empty(this.#added.kind);
    for (const [member, payload] of records) found.put(member, payload);
    return { found, size: this.size, position };
  }
}

function recordAt(collection: Collection, rank: number): MemberRecord {
  return [collection.member(rank), collection.payload(rank)];
}

function recordsOf(collection: Collection): MemberRecord[] {
  return ranksBetween(0, collection.size).map((rank) => recordAt(collection, rank));
}
