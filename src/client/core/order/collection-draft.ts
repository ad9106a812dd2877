// Applies the waiting calls of one collection to a copy of the members that they name. One revision then
// stands for all of them, and succeeds only if the collection still has the version that was read. An empty
// collection does not exist, so the edit that follows creates another, which is written whole.

import { Collection } from "../../../core/collections/collection.ts";
import {
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  collectionKindOf,
  headerOf,
  type MemberRecord,
  NO_PAYLOAD,
  RecordReader,
  withHeader,
} from "../../../core/collections/collection-format.ts";
import { revisionOfMembers } from "../../../core/collections/revision.ts";
import {
  byMembers,
  isLookup,
  packSelected,
  packSelection,
  parseSelected,
  parseSelection,
  rangeOf,
} from "../../../core/collections/selection.ts";
import type { GetReply } from "../../../core/messages/replies.ts";
import {
  type Change,
  type CollectionEdit,
  DELETE_IF_ABSENT,
  deleteOf,
  VALUE_FORMAT,
} from "../../../core/messages/values.ts";
import { instantAfter } from "../../../core/replica/compute-write-effect.ts";
import { bareValue, freshUntil, hasMetadata, withMetadataOf } from "../../../core/shared/entry-metadata.ts";
import { applyEdit } from "../../../core/write/collection-edits.ts";
import type { CallReply } from "../contract/state-machine-types.ts";
import { type GetStep, type Step, tagsIn, usesVersion } from "./step.ts";
import { type Draft, MISS } from "./value-draft.ts";

/** The node checks the limits of the revision. */
const LIMITS = Object.freeze({ bytesMax: Number.POSITIVE_INFINITY, membersMax: COLLECTION_MEMBERS_MAX });

export class CollectionDraft implements Draft {
  readonly #base: GetReply;
  readonly #wallMs: number;
  /** The members that were read. */
  #known: Collection;
  readonly #unknownCount: number;
  readonly #edited: Uint8Array[] = [];
  /** The edit that created the collection; `undefined` while it is the one that was read. */
  #creation: CollectionEdit | undefined;

  private constructor(
    base: GetReply,
    known: Collection,
    { size, wallMs }: Record<"size" | "wallMs", number>,
  ) {
    this.#base = base;
    this.#wallMs = wallMs;
    this.#known = known;
    this.#unknownCount = size - known.size;
    known.removeExpired(wallMs);
  }

  /** @param base The whole collection, or what {@link selectionFor} selects. */
  static open(base: GetReply, wallMs: number): CollectionDraft | undefined {
    if (!base.found) return new CollectionDraft(base, Collection.empty("set"), { size: 0, wallMs });
    const value = bareValue(base);
    const selected = parseSelected(value);
    const known = selected?.found ?? Collection.open(value);
    return known && new CollectionDraft(base, known, { size: selected?.size ?? known.size, wallMs });
  }

  get tags(): readonly number[] {
    const creation = this.#creation;
    return tagsIn(creation ? { format: VALUE_FORMAT.msgpack, value: creation.metadata } : this.#base);
  }

  #isEmpty(): boolean {
    return this.#known.size + this.#unknownCount === 0;
  }

  /** The number of members that were not read. */
  get unknownCount(): number {
    return this.#unknownCount;
  }

  apply(step: Step): CallReply | undefined {
    // Only a node knows what remains of a hash whose fields have all expired.
    if (this.#isEmpty() && this.#base.found && this.#edited.length === 0) return undefined;
    if (step.kind === "get") return this.#isEmpty() ? MISS : this.#read(step);
    if (step.kind !== "write" || step.change.type !== "edit") return undefined;
    return this.#isEmpty() ? this.#create(step.change) : this.#edit(step.change);
  }

  #create(edit: CollectionEdit): CallReply | undefined {
    const kind = kindOf(edit.members);
    // A compare-and-set keeps the entry's metadata, unless the new value has its own.
    const dropsMetadata = edit.metadata === undefined && hasMetadata(this.#base.format, this.#base.value);
    if (kind === undefined || dropsMetadata) return undefined;
    this.#known = Collection.empty(kind);
    this.#creation = edit;
    return this.#edit(edit);
  }

  #read(step: GetStep): GetReply | undefined {
    if (usesVersion(step) || (this.#unknownCount > 0 && needsAllMembers(step))) return undefined;
    const format = VALUE_FORMAT.msgpack;
    const entry = this.#creation === undefined ? this.#base : { ...MISS, found: true };
    if (step.get.want === "exists") return entry;
    if (step.select === undefined) return { ...entry, format, value: this.#known.encode().value!.slice() };
    const [selection] = parseSelection(this.#known.kind, step.select) ?? [];
    if (selection === undefined) return undefined;
    const value = packSelected(this.#known, selection, this.#wallMs);
    const header = headerOf({ format, value })!; // it was just encoded
    withHeader(value, { ...header, count: header.count + this.#unknownCount });
    return { ...entry, format, value };
  }

  #edit(edit: CollectionEdit): CallReply | undefined {
    if (kindOf(edit.members) !== this.#known.kind) return undefined;
    const members = edit.operation === "removeRange" ? this.#inRange(edit.members) : membersIn(edit.members);
    if (members === undefined) return undefined;
    const outcome = applyEdit(this.#known, edit, LIMITS);
    if (typeof outcome === "object") return undefined;
    if (outcome !== false) for (const member of members) this.#edited.push(member);
    return { kind: "written", id: 0, outcome };
  }

  /** Copies of the members that a range selects; `undefined` unless all members are known. */
  #inRange(select: Uint8Array): Uint8Array[] | undefined {
    const [selection] = parseSelection(this.#known.kind, select) ?? [];
    if (selection === undefined || this.#unknownCount > 0) return undefined;
    const [from, to] = rangeOf(this.#known, selection);
    return Array.from({ length: to - from }, (_, index) => new Uint8Array(this.#known.member(from + index)));
  }

  change(): Change | undefined {
    if (this.#edited.length === 0) return undefined;
    if (this.#creation !== undefined) return this.#replacement(this.#creation);
    const known = this.#known;
    const removed: MemberRecord[] = [];
    const ranks = new Set<number>();
    for (const member of this.#edited) {
      const rank = known.rankOf(member);
      if (rank < 0) removed.push([member, NO_PAYLOAD]);
      else ranks.add(rank);
    }
    const put = [...ranks]
      .sort((a, b) => a - b)
      .map((rank): MemberRecord => [known.member(rank), known.payload(rank)]);
    const { version } = this.#base;
    return revisionOfMembers(known.kind, { removed, put }, { version, expiresAt: freshUntil(this.#base) });
  }

  #replacement({ metadata, ttlMs }: CollectionEdit): Change {
    const deletion = this.#base.found ? deleteOf(this.#base.version) : DELETE_IF_ABSENT;
    const { format, value } = this.#known.encode();
    if (value === undefined) return deletion;
    const content = withMetadataOf({ format, value: metadata }, { format, value });
    return { ...deletion, ...content, expiresAt: instantAfter(ttlMs, this.#wallMs) };
  }
}

/** The selection of all members that the calls name; `undefined` if no call edits a collection. */
export function selectionFor(steps: readonly Step[], wallMs: number): Uint8Array | undefined {
  const members: Uint8Array[] = [];
  let kind: CollectionKind | undefined;
  for (const step of steps) {
    if (step.kind === "write" && step.change.type === "edit") {
      kind ??= kindOf(step.change.members);
      if (!needsAllMembers(step)) members.push(...membersIn(step.change.members));
    } else if (step.kind === "get" && step.select !== undefined && !needsAllMembers(step)) {
      // The first record of a selection has its type.
      members.push(...membersIn(step.select).slice(1));
    }
  }
  return kind && packSelection(kind, byMembers(members), wallMs);
}

/** Whether the call depends on members which it does not name. */
export function needsAllMembers(step: Step): boolean {
  if (step.kind === "write") return step.change.type === "edit" && step.change.operation === "removeRange";
  if (step.kind !== "get" || step.get.want === "exists") return false;
  const kind = step.select && kindOf(step.select);
  const [selection] = (kind && parseSelection(kind, step.select!)) ?? []; // only a selection has a kind
  return selection === undefined || !isLookup(selection);
}

function kindOf(value: Uint8Array): CollectionKind | undefined {
  return collectionKindOf({ format: VALUE_FORMAT.msgpack, value });
}

function membersIn(records: Uint8Array): Uint8Array[] {
  const reader = new RecordReader(records);
  return Array.from(reader.starts() ?? [], (start) => reader.member(start));
}
