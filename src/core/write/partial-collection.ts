// A large collection within a transaction, which reads and changes it without holding all its members. Like
// a replica, it answers selections and applies edits. A call that lacks stored members changes nothing. The
// caller then fetches what `stored.takeLacking` names, and repeats the call.
//
// The changes are committed as one revision (`collections/revision.ts`), which also checks the limits.

import { mix32 } from "../../base/hashing/hash.ts";
import { ChangedList } from "../collections/changed-list.ts";
import { ChangedMembers } from "../collections/changed-members.ts";
import type { Collection } from "../collections/collection.ts";
import { EDIT_MEMBERS_MAX, RecordReader } from "../collections/collection-format.ts";
import { type Fetched, FetchedMembers } from "../collections/fetched-members.ts";
import { editsIn, revisionWith } from "../collections/revision.ts";
import {
  byMembers,
  parseSelection,
  ranksBetween,
  type Selected,
  type Selection,
} from "../collections/selection.ts";
import type { CollectionEdit, Entry } from "../messages/values.ts";
import { applyEdit, type EditResult, memberCountOf, NO_LIMITS } from "./collection-edits.ts";

export class PartialCollection {
  readonly stored: FetchedMembers;
  readonly #changed: ChangedMembers | ChangedList;
  #seed: number;

  /**
   * @param seed Decides random selections, so that a script that runs again fetches the same members.
   * @param earlier The {@link revision} of another instance that had the same stored members.
   */
  constructor(fetched: Fetched, seed: number, earlier?: CollectionEdit) {
    this.stored = new FetchedMembers(fetched);
    this.#changed = new (fetched.header.kind === "list" ? ChangedList : ChangedMembers)(this.stored);
    this.#seed = seed;
    for (const edit of earlier === undefined ? [] : this.#editsIn(earlier)) this.#prepare(edit)!();
  }

  /** Known once any call has succeeded. */
  get size(): number {
    return this.#changed.size;
  }

  /** The edit that makes the changes, if the collection has this version. */
  revision(entry: Pick<Entry, "version" | "expiresAt">): CollectionEdit {
    return revisionWith(this.stored.data.header.kind, this.#changed.steps, entry);
  }

  /** Returns `undefined` if stored members are lacking. The result must not be changed. */
  select(selection: Selection): Selected | undefined {
    const { misses } = this.stored;
    const isRandom = selection.type === "random";
    const selected = this.#changed.select(isRandom ? { ...selection, start: this.#seed } : selection);
    if (this.stored.misses > misses) return undefined;
    if (isRandom) this.#seed = mix32(this.#seed + 1);
    return selected;
  }

  /** Notes the members that a later call will need, so that they are fetched together with others. */
  expect(call: Selection | CollectionEdit): void {
    if (call.type === "edit") {
      if (this.#changed instanceof ChangedMembers) this.select(byMembers(membersOf(call)));
    } else if (call.type !== "random") this.select(call);
  }

  /** Applies a valid edit for this kind of collection. Returns `undefined` if stored members are lacking. */
  apply(edit: CollectionEdit): EditResult | undefined {
    const edits = this.#editsIn(edit);
    const count = edits.reduce((sum, each) => sum + memberCountOf(each), this.#changed.changedCount);
    if (count > EDIT_MEMBERS_MAX) return this.#giveUp();
    // The steps of a revision name different members, so each can select its own before any is applied.
    const steps = edits.map((each) => this.#prepare(each));
    if (steps.includes(undefined)) return undefined;
    const results = steps.map((step) => step!());
    return edit.operation === "revise" ? 1 : results[0];
  }

  #editsIn(edit: CollectionEdit): readonly CollectionEdit[] {
    return edit.operation === "revise" ? editsIn(edit, this.stored.data.header.kind)! : [edit]; // it is valid
  }

  /** Selects the members that the edit needs, and returns the function that applies it. */
  #prepare(edit: CollectionEdit): (() => EditResult) | undefined {
    const changed = this.#changed;
    const { operation } = edit;
    const isRange = isOnRange(edit);
    const range = isRange ? parseSelection(this.stored.data.header.kind, edit.members)?.[0] : undefined;
    const members = membersOf(edit);
    if (changed instanceof ChangedList)
      return () => {
        const { size } = changed;
        if (range !== undefined) changed.keep(range);
        else changed.push(members, operation === "pushFirst" ? operation : "pushLast");
        return range === undefined ? changed.size : size - changed.size || false;
      };
    const found = this.select(range ?? byMembers(members))?.found;
    if (found === undefined) return undefined;
    if (changed.changedCount + found.size > EDIT_MEMBERS_MAX && isRange) return this.#giveUp();
    if (range === undefined) return () => editMembers(changed, { edit, members, found });
    return () => {
      for (const rank of ranksBetween(0, found.size))
        changed.change(found.member(rank), { before: found.payload(rank), after: undefined });
      return found.size || false;
    };
  }

  /** No revision could carry the changes. */
  #giveUp(): undefined {
    this.stored.spend(Number.POSITIVE_INFINITY);
  }
}

function isOnRange({ operation }: CollectionEdit): boolean {
  return operation === "removeRange" || operation === "keepRange";
}

function membersOf(edit: CollectionEdit): readonly Uint8Array[] {
  const reader = new RecordReader(edit.members);
  return isOnRange(edit) ? [] : Array.from(reader.starts() ?? [], (start) => reader.member(start));
}

interface MemberEdit {
  readonly edit: CollectionEdit;
  readonly members: readonly Uint8Array[];
  /** Those of the members that exist. It is changed. */
  readonly found: Collection;
}

function editMembers(changed: ChangedMembers, { edit, members, found }: MemberEdit): EditResult {
  const payloadOf = (member: Uint8Array): Uint8Array | undefined => {
    const rank = found.rankOf(member);
    return rank < 0 ? undefined : found.payload(rank);
  };
  const payloads = members.map(payloadOf);
  const result = applyEdit(found, edit, NO_LIMITS);
  for (const [index, member] of members.entries())
    changed.change(member, { before: payloads[index], after: payloadOf(member) });
  return result;
}
