// Shared code of the hash, set and sorted set commands: reads a command's keys, decodes their collections,
// and writes back those that the command changed. A command runs in one of three ways:
// 1. A read-only command on one key is a plain read.
// 2. A simple change, such as HSET, is sent in one request to the node that coordinates the key's writes.
// 3. Any other command runs as a transaction, as if inside MULTI. A change to a key that is longer than 1,024
//    bytes always runs this way.

import { Collection } from "../../core/collections/collection.ts";
import {
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  type MemberRecord,
  packRecords,
} from "../../core/collections/collection-format.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { Change, CollectionEdit } from "../../core/messages/values.ts";
import { applyEdit, excessOf } from "../../core/write/collection-edits.ts";
import { type Call, callAll, failureOf, forAll } from "../command-call.ts";
import type { KeyHandler } from "../command-context.ts";
import type { Answer } from "../keyspace.ts";
import { isWrite, keyIndexes } from "../protocol/command-table.ts";
import { CommandError, errorOf, replyToError, WRONG_TYPE } from "../protocol/errors.ts";
import type { Reply } from "../protocol/reply.ts";

/** Maximum total members of the collections that one command reads. More would stall the node. */
const OPENED_MEMBERS_MAX = 262_144;

/** A collection change that is sent as one write request, and a function that builds the Redis reply. */
export interface NativeEdit {
  readonly edit: CollectionEdit;
  reply(result: number): Reply;
}

export interface CollectionCommand {
  /** Converts the command to one write request on its first key; `undefined` if its options prevent that. */
  native?(call: Call): NativeEdit | undefined;
  /** Runs the command. If it throws a `CommandError`, it must do so before it saves any collection. */
  run(call: Call, keys: CommandKeys): Reply;
}

export type CollectionCommands = Readonly<Record<string, CollectionCommand>>;

/** Lets a command load and save the collections under its keys. A key is identified by argument index. */
export class CommandKeys {
  /** The writes that the command has made, by key. */
  readonly writes = new Map<string, Change>();
  readonly bytesMax: number;
  readonly #call: Call;
  readonly #entries: ReadonlyMap<string, GetReply>;
  readonly #opened = new Map<string, Collection>();
  #openedMembers = 0;

  constructor(call: Call, entries: ReadonlyMap<string, GetReply>, bytesMax: number) {
    this.#call = call;
    this.#entries = entries;
    this.bytesMax = bytesMax;
  }

  /**
   * Returns the collection under the key at argument `index`. An absent key gives an empty `kinds[0]`.
   * @throws {CommandError} WRONGTYPE if the key's type is not one of `kinds`
   */
  open(index: number, ...kinds: readonly [CollectionKind, ...CollectionKind[]]): Collection {
    const key = this.#call.key(index);
    const entry = this.#entries.get(key)!; // all key arguments were read
    const collection =
      this.#opened.get(key) ?? (entry.found ? Collection.open(entry) : Collection.empty(kinds[0]));
    if (collection === undefined || !kinds.includes(collection.kind)) throw new CommandError(WRONG_TYPE);
    this.#opened.set(key, collection);
    // Count an empty collection as one member: an intersection still spends time on lookups in it.
    this.#openedMembers += Math.max(1, collection.size);
    if (this.#openedMembers > OPENED_MEMBERS_MAX)
      throw new CommandError(
        `ERR one command may read at most ${OPENED_MEMBERS_MAX} members of hashes, sets and sorted sets`,
      );
    return collection;
  }

  /** Writes the key's changed collection, and keeps its expiry. An empty collection deletes the key. */
  save(index: number, collection: Collection): void {
    this.#write(index, collection, this.#entries.get(this.#call.key(index))!.expiresAt);
  }

  /** Overwrites the key, whatever it holds, and removes its expiry. Returns the number of members. */
  replace(index: number, collection: Collection): number {
    if (collection.size > 0 || this.#entries.get(this.#call.key(index))!.found)
      this.#write(index, collection, 0);
    return collection.size;
  }

  #write(index: number, collection: Collection, expiresAt: number): void {
    const excess = excessOf(collection, { bytesMax: this.bytesMax, membersMax: COLLECTION_MEMBERS_MAX });
    if (excess !== undefined) throw new CommandError(`ERR ${excess.message}`);
    const put = { type: "put", ...collection.encode(), expiresAt, condition: "none", ifVersion: 0 } as const;
    this.writes.set(this.#call.key(index), put);
  }
}

/** Builds a command's handler. If the command writes, the handler must be run inside a transaction. */
export function keyHandlerOf(command: CollectionCommand): KeyHandler {
  return (call, { services }) => {
    const names = [...new Set(keyIndexes(call.spec, call.request).map((index) => call.key(index)))];
    const run = (answers: readonly Answer[]): void => {
      const failure = failureOf(answers);
      if (failure !== undefined) {
        call.done(errorOf(failure, isWrite(call.spec)));
        return;
      }
      const entries = new Map(names.map((key, index) => [key, answers[index] as GetReply]));
      for (const { value } of entries.values()) call.valueBytes += value.length;
      runAndWrite(command, call, new CommandKeys(call, entries, services.valueBytesMax));
    };
    // With one key, the value is used before its buffer is reused, so skip the copy that `forAll` makes.
    if (names.length === 1) call.keyspace.get(names[0]!, "entry", { settle: (answer) => run([answer]) });
    else forAll(call, names, (key, waiter) => call.keyspace.get(key, "entry", waiter), run);
    return undefined;
  };
}

function runAndWrite(command: CollectionCommand, call: Call, keys: CommandKeys): void {
  try {
    const reply = command.run(call, keys);
    if (keys.writes.size === 0) call.done(reply);
    else
      callAll(
        call,
        [...keys.writes],
        ([key, put], waiter) => call.keyspace.write(key, put, waiter),
        () => reply,
      );
  } catch (error) {
    call.done(replyToError(error));
  }
}

/** Builds a command that only reads the collection under its first key. */
export function reading(
  kind: CollectionKind,
  read: (collection: Collection, call: Call) => Reply,
): CollectionCommand {
  return { run: (call, keys) => read(keys.open(1, kind), call) };
}

/** Builds a command, such as HDEL, whose every form can be expressed as one write request on one key. */
export function editing(kind: CollectionKind, native: (call: Call) => NativeEdit): CollectionCommand {
  const run = (call: Call, keys: CommandKeys): Reply => {
    const { edit, reply } = native(call);
    const collection = keys.open(1, kind);
    const result = applyEdit(collection, edit, {
      bytesMax: keys.bytesMax,
      membersMax: COLLECTION_MEMBERS_MAX,
    });
    if (typeof result === "object") throw new CommandError(`ERR ${result.message}`);
    if (result !== false) keys.save(1, collection);
    return reply(Number(result));
  };
  return { native, run };
}

/** Builds a collection write request whose numeric result is returned unchanged as the Redis reply. */
export function nativeEdit(
  kind: CollectionKind,
  operation: CollectionEdit["operation"],
  records: readonly MemberRecord[],
  by = 0,
): NativeEdit {
  const members = packRecords(kind, records);
  return {
    edit: { type: "edit", operation, members, by, ttlMs: 0, terms: undefined },
    reply: (result) => result,
  };
}
