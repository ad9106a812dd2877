// Reads and writes of one collection, shared by `Hash`, `MemberSet` and `SortedSet`. A read asks for the
// members that it needs, and a write sends the members that change.

import { CacheError } from "../../../base/errors.ts";
import {
  type CollectionKind,
  collectionKindOf,
  EDIT_MEMBERS_MAX,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
} from "../../../core/collections/collection-format.ts";
import {
  byMembers,
  packSelection,
  parseSelected,
  type Selected,
  type Selection,
  select,
} from "../../../core/collections/selection.ts";
import type { GetReply } from "../../../core/messages/replies.ts";
import type { CollectionEdit, Outcome } from "../../../core/messages/values.ts";
import { bareValue } from "../../../core/shared/entry-metadata.ts";
import {
  checkIncrement,
  checkOptions,
  type KeepOptions,
  OPTION_NAMES,
  type ReadOptions,
  type WriteOptions,
} from "../../calls/arguments.ts";
import { checkMemberCount, encodeMember, openCollection } from "../../values/collection-value.ts";
import type { Decode } from "../../values/value-codec.ts";

/** Every write adds these `tags`. Other options, and a view's tags, apply only when it creates the key. */
export type CollectionOptions = Omit<KeepOptions, "staleFor">;

export interface CollectionKeyPorts extends Pick<CollectionEdit, "ttlMs" | "metadata"> {
  readonly key: string;
  /** Returns the selected part of the collection, or its whole value. */
  read(select: Uint8Array, options: ReadOptions | undefined): Promise<GetReply>;
  /** The time on the cluster's clock. */
  wallMs(): number;
  write(edit: CollectionEdit, options: WriteOptions): Promise<Outcome>;
  readonly decode: Decode;
  /** Serialises the value of a hash field. */
  encode(value: unknown): Uint8Array;
  bytesMax(): number;
}

export class CollectionKey {
  readonly ports: CollectionKeyPorts;
  readonly #kind: CollectionKind;

  constructor(kind: CollectionKind, ports: CollectionKeyPorts) {
    this.#kind = kind;
    this.ports = ports;
  }

  /** An absent key reads as an empty collection. */
  async read(selection: Selection, options: ReadOptions | undefined): Promise<Selected> {
    const wallMs = this.ports.wallMs();
    const packed = packSelection(this.#kind, selection, wallMs);
    const reply = bareValue(await this.ports.read(packed, options));
    if (reply.found && collectionKindOf(reply) !== this.#kind) {
      const name = this.#kind === "sortedSet" ? "sorted set" : this.#kind;
      throw new CacheError("ERR_WRONG_TYPE", `The key holds a value that is not a ${name}`);
    }
    const value = reply.found ? reply.value : packRecords(this.#kind, []);
    return parseSelected(reply) ?? select(openCollection(value), selection, wallMs);
  }

  async find(name: unknown, options: ReadOptions | undefined): Promise<Selected> {
    return this.read(byMembers([encodeMember(name)]), options);
  }

  async size(options: ReadOptions | undefined): Promise<number> {
    return (await this.read(byMembers([]), options)).size;
  }

  /** Sends one change to the collection and returns its numeric result. Returns 0 if `records` is empty. */
  async edit(
    operation: CollectionEdit["operation"],
    records: readonly MemberRecord[],
    options: unknown,
    by = 0,
  ): Promise<number> {
    const given = checkOptions<WriteOptions>(options, OPTION_NAMES.write);
    if (records.length === 0) return 0;
    const { ttlMs, metadata, write } = this.ports;
    const members = packRecords(this.#kind, records);
    this.#checkSize(members.length);
    return Number(await write({ type: "edit", operation, members, by, ttlMs, metadata }, given));
  }

  /** Removes the members that a range selects, and returns their number. */
  async removeRange(range: Selection, options: WriteOptions): Promise<number> {
    const { ttlMs, metadata, write } = this.ports;
    const members = packSelection(this.#kind, range, 0);
    return Number(
      await write({ type: "edit", operation: "removeRange", members, by: 0, ttlMs, metadata }, options),
    );
  }

  /** Encodes the items of one edit. Stops at the first that makes it too large. */
  encodeAll<T>(items: readonly T[], encode: (item: T) => MemberRecord): readonly MemberRecord[] {
    checkMemberCount(items.length, EDIT_MEMBERS_MAX);
    let bytes = 0;
    return items.map((item) => {
      const record = encode(item);
      bytes += record[0].length + record[1].length;
      this.#checkSize(bytes);
      return record;
    });
  }

  /** Encodes one member, or an array or Set of members, without values or scores. */
  bareRecords(members: unknown): readonly MemberRecord[] {
    const list: unknown[] = Array.isArray(members) || members instanceof Set ? [...members] : [members];
    return this.encodeAll(list, (member) => [encodeMember(member), NO_PAYLOAD]);
  }

  #checkSize(bytes: number): void {
    const bytesMax = this.ports.bytesMax();
    if (bytes <= bytesMax) return;
    const message = `A collection may have at most ${bytesMax} bytes, received at least ${bytes} bytes`;
    throw new CacheError("ERR_TOO_LARGE", message, { applied: "no" });
  }

  async remove(members: unknown, options: unknown): Promise<number> {
    return this.edit("remove", this.bareRecords(members), options);
  }

  async increment(member: unknown, by: unknown, options: unknown): Promise<number> {
    return this.edit("increment", [[encodeMember(member), NO_PAYLOAD]], options, checkIncrement(by));
  }
}
