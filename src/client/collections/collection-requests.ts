// Reads and writes of one collection, shared by `Hash`, `MemberSet` and `SortedSet`. A read fetches the whole
// collection and searches it in the client. A write sends only the members that change.

import { CacheError } from "../../base/errors.ts";
import {
  type CollectionKind,
  collectionKindOf,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  type RecordReader,
} from "../../core/collections/collection-format.ts";
import { bareValue } from "../../core/entry-metadata.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { CollectionEdit, Outcome } from "../../core/messages/values.ts";
import {
  checkIncrement,
  checkOptions,
  type KeepOptions,
  OPTION_NAMES,
  type ReadOptions,
  type WriteOptions,
} from "../api/arguments.ts";
import { encodeMember, packMembers, readRecords } from "../values/collection-value.ts";
import type { Decode } from "../values/value-codec.ts";

/** The TTL, tags and pinning of a collection. They apply only to the write that creates its key. */
export type CollectionOptions = Omit<KeepOptions, "staleFor">;

export interface CollectionPorts extends Pick<CollectionEdit, "ttlMs" | "terms"> {
  read(options: ReadOptions | undefined): Promise<GetReply>;
  write(edit: CollectionEdit, options: WriteOptions): Promise<Outcome>;
  readonly decode: Decode;
  /** Serialises the value of a hash field. */
  encode(value: unknown): Uint8Array;
  bytesMax(): number;
}

/** A fetched collection, still encoded. `starts` holds the byte offset of each member, in order. */
export interface Members {
  readonly reader: RecordReader;
  readonly starts: Uint32Array;
}

/** A fetched collection, and the index of the searched member in it: -1 if the member is absent. */
export interface Found extends Members {
  readonly rank: number;
}

export class CollectionKey {
  readonly ports: CollectionPorts;
  readonly #kind: CollectionKind;

  constructor(kind: CollectionKind, ports: CollectionPorts) {
    this.#kind = kind;
    this.ports = ports;
  }

  /** An absent key reads as an empty collection. */
  async read(options: ReadOptions | undefined): Promise<Members> {
    const reply = bareValue(await this.ports.read(options));
    if (reply.found && collectionKindOf(reply) !== this.#kind) {
      const name = this.#kind === "sortedSet" ? "sorted set" : this.#kind;
      throw new CacheError("ERR_WRONG_TYPE", `The key holds a value that is not a ${name}`);
    }
    const [reader, starts] = readRecords(this.#kind, reply.found ? reply.value : packRecords(this.#kind, []));
    return { reader, starts };
  }

  async find(name: unknown, options: ReadOptions | undefined): Promise<Found> {
    const member = encodeMember(name);
    const { reader, starts } = await this.read(options);
    return { reader, starts, rank: starts.findIndex((start) => reader.hasMember(start, member)) };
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
    const { ttlMs, terms, write, bytesMax } = this.ports;
    const members = packMembers(this.#kind, records);
    if (members.length > bytesMax()) {
      const message = `A collection may have at most ${bytesMax()} bytes, received ${members.length} bytes`;
      throw new CacheError("ERR_TOO_LARGE", message, { applied: "no" });
    }
    return Number(await write({ type: "edit", operation, members, by, ttlMs, terms }, given));
  }

  async remove(members: unknown, options: unknown): Promise<number> {
    return this.edit("remove", bareRecords(members), options);
  }

  async increment(member: unknown, by: unknown, options: unknown): Promise<number> {
    return this.edit("increment", [[encodeMember(member), NO_PAYLOAD]], options, checkIncrement(by));
  }
}

/** Encodes one member, or an array or Set of members, as collection entries without values or scores. */
export function bareRecords(members: unknown): MemberRecord[] {
  const list: unknown[] = Array.isArray(members) || members instanceof Set ? [...members] : [members];
  return list.map((member) => [encodeMember(member), NO_PAYLOAD]);
}
