// Shared code of the collection commands: reads a command's keys, decodes their collections,
// and writes back those that the command changed. A command runs in one of three ways:
// 1. A read-only command on one key reads only the members that it selects.
// 2. A simple change, such as HSET, is sent in one request to the node that coordinates the key's writes.
// 3. Any other command runs as a transaction, as if inside MULTI. A change to a key that is longer than 1,024
//    bytes always runs this way.
//
// In a transaction, a change to a large collection runs on its `part`, or is applied as its `native` edit.
// Only a command that has neither needs the whole collection.

import { Collection } from "../../core/collections/collection.ts";
import {
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  collectionBytesBound,
  type MemberRecord,
  packRecords,
} from "../../core/collections/collection-format.ts";
import type { CollectionLimits } from "../../core/collections/collection-limits.ts";
import { revisionOfPart } from "../../core/collections/revision.ts";
import {
  OUTLINE,
  packSelection,
  parseSelected,
  type Selected,
  type Selection,
  select,
} from "../../core/collections/selection.ts";
import { type Change, type CollectionEdit, VALUE_FORMAT } from "../../core/messages/values.ts";
import { EVICTED_LAST_HEADER } from "../../core/shared/entry-metadata.ts";
import { applyEdit, excessOf } from "../../core/write/collection-edits.ts";
import { type Call, callAll, forAll } from "../calls/command-call.ts";
import type { KeyHandler } from "../calls/command-context.ts";
import { evictedLast } from "../keyspace/evicted-last.ts";
import { failureOf } from "../keyspace/fan-out.ts";
import type { Answer, Got, Waiter, Wanted } from "../keyspace/keyspace.ts";
import type { Attributed } from "../keyspace/stored-content.ts";
import { isWrite, keyIndexes } from "../protocol/command-table.ts";
import { CommandError, errorOf, limitError, replyToError, WRONG_TYPE } from "../protocol/errors.ts";
import type { Reply } from "../protocol/reply.ts";
import { NOT_FOUND } from "../protocol/values.ts";

/** A collection change that is sent as one write request, and a function that builds the Redis reply. */
export interface NativeEdit {
  readonly edit: CollectionEdit;
  reply(result: number): Reply;
}

/** The members of a collection on which a command depends. */
export interface Part {
  readonly kind: CollectionKind;
  readonly selection: Selection;
}

export interface CollectionCommand {
  /** Given only these members of the key, `run` has the same result; `undefined` if it needs all. */
  part?(call: Call, wallMs: number, key: string): Part | undefined;
  /** Converts the command to one write request on its first key; `undefined` if its options prevent that. */
  native?(call: Call, wallMs: number): NativeEdit | undefined;
  /** The command to which it is equal if its key exists. */
  readonly ifExisting?: CollectionCommand;
  /** Runs the command. If it throws a `CommandError`, its changes are undone. */
  run(call: Call, keys: CommandKeys): Reply;
}

/** The members that a read needs, and a function that builds the Redis reply from them. */
export type Query = readonly [Selection, (selected: Selected, wallMs: number) => Reply];

/** A command that only reads the collection under its first key. */
export interface ReadCommand {
  readonly kind: CollectionKind;
  query(call: Call): Query;
}

export type CollectionCommands = Readonly<Record<string, CollectionCommand | ReadCommand>>;

/** A key's entry. With `selected`, the command has only those members, which `part` has selected. */
type Loaded = Got & { readonly wanted?: Part | undefined };

/** Lets a command load and save the collections under its keys. A key is identified by argument index. */
export class CommandKeys {
  /** The writes that the command has made, by key. */
  readonly writes = new Map<string, Change & Attributed>();
  readonly limits: CollectionLimits;
  readonly wallMs: number;
  readonly #call: Call;
  readonly #entries: ReadonlyMap<string, Loaded>;
  readonly #opened = new Map<string, Collection>();

  constructor(call: Call, entries: ReadonlyMap<string, Loaded>, { services }: Parameters<KeyHandler>[1]) {
    this.#call = call;
    this.#entries = entries;
    this.limits = {
      bytesMax: collectionBytesBound(services.valueBytesMax),
      membersMax: COLLECTION_MEMBERS_MAX,
    };
    this.wallMs = services.wallMs();
  }

  /**
   * Returns the collection under the key at argument `index`. An absent key gives an empty `kinds[0]`.
   * @throws {CommandError} WRONGTYPE if the key's type is not one of `kinds`
   */
  open(index: number, ...kinds: readonly [CollectionKind, ...CollectionKind[]]): Collection {
    const key = this.#call.key(index);
    const entry = this.#entries.get(key)!; // all key arguments were read
    const known = this.#opened.get(key);
    const collection = known ?? (entry.found ? decode(this.#call, key, entry) : Collection.empty(kinds[0]));
    if (collection === undefined || !kinds.includes(collection.kind)) throw new CommandError(WRONG_TYPE);
    if (known !== undefined) return known;
    this.#opened.set(key, collection);
    collection.removeExpired(this.wallMs);
    collection.begin();
    return collection;
  }

  /** Whether the key exists. The collection that `open` returns may be only a part of it. */
  exists(index: number): boolean {
    return this.#entries.get(this.#call.key(index))!.found;
  }

  /** Keeps or undoes the command's changes. Later commands of the transaction use the same collections. */
  end(how: "commit" | "rollback"): void {
    for (const collection of this.#opened.values()) collection[how]();
    this.#opened.clear();
  }

  /** Writes the key's changed collection, and keeps its expiry. An empty collection deletes the key. */
  save(index: number, collection: Collection): void {
    this.#write(index, collection, this.#entries.get(this.#call.key(index))!.expiresAt);
  }

  /** Overwrites the key, whatever it holds, and removes its expiry. Returns the number of members. */
  replace(index: number, collection: Collection): number {
    if (collection.size > 0 || this.exists(index)) this.#write(index, collection, 0);
    return collection.size;
  }

  #write(index: number, collection: Collection, expiresAt: number): void {
    const excess = excessOf(collection, this.limits);
    if (excess !== undefined) throw limitError(`ERR ${excess.message}`);
    const key = this.#call.key(index);
    const entry = this.#entries.get(key)!; // all key arguments were read
    if (entry.selected !== undefined) {
      const isFromEnd = entry.wanted?.selection.isReverse === true;
      this.writes.set(
        key,
        revisionOfPart({ before: entry.selected.found, after: collection, isFromEnd }, entry),
      );
      return;
    }
    const value = this.#call.keyspace.drafts?.save(key, collection) ?? collection.encode().value;
    const format = VALUE_FORMAT.msgpack;
    const attributes = entry.found || collection.kind === "hash" ? entry.attributes : evictedLast(key);
    this.writes.set(key, {
      type: "put",
      format,
      value,
      expiresAt,
      attributes,
      condition: "none",
      ifVersion: 0,
    });
  }
}

function decode({ keyspace: { drafts } }: Call, key: string, entry: Got): Collection | undefined {
  const found = entry.selected?.found;
  if (found !== undefined) return Collection.open(found.encode()) ?? Collection.empty(found.kind);
  return drafts === undefined ? Collection.open(entry) : drafts.open(key, entry);
}

/** Builds a command's handler. Unless it is a {@link ReadCommand}, it must be run inside a transaction. */
export function keyHandlerOf(command: CollectionCommand | ReadCommand): KeyHandler {
  if ("query" in command) return readHandlerOf(command);
  return (call, context) => {
    const names = [...new Set(keyIndexes(call.spec, call.request).map((index) => call.key(index)))];
    const entries = new Map<string, Loaded>();
    const read = (key: string, waiter: Waiter, want: Wanted = OUTLINE, wanted?: Part): void => {
      // A transaction's view returns bytes that stay valid, so keep `forAll` from copying them.
      const settle = (answer: Answer): void => {
        const isPartial = answer.kind === "got" && call.keyspace.drafts?.partOf(key, answer) !== undefined;
        if (isPartial && want === OUTLINE) {
          runOnPart(key, waiter);
          return;
        }
        if (answer.kind === "got") entries.set(key, wanted ? { ...answer, wanted } : answer);
        waiter.settle(answer.kind === "got" ? NOT_FOUND : answer);
      };
      call.keyspace.get(key, want, { settle });
    };
    const runOnPart = (key: string, waiter: Waiter): void => {
      const need = needOf(command, call, { key, wallMs: context.services.wallMs() });
      if (need === undefined) read(key, waiter, "entry");
      else if ("edit" in need) call.write(key, need.edit, (outcome) => need.reply(Number(outcome)));
      else read(key, waiter, packSelection(need.kind, need.selection, 0), need);
    };
    forAll(
      call,
      names,
      (key, waiter) => read(key, waiter),
      (answers) => {
        const failure = failureOf(answers);
        if (failure === undefined) runAndWrite(command, call, new CommandKeys(call, entries, context));
        else call.done(errorOf(failure, isWrite(call.spec)));
      },
    );
    return undefined;
  };
}

/** What a command needs of a large collection; `undefined` for all of it. */
export function needOf(
  command: CollectionCommand,
  call: Call,
  { key, wallMs }: { readonly key: string; readonly wallMs: number },
): Part | NativeEdit | undefined {
  const { part, native } = command.ifExisting ?? command;
  try {
    return part === undefined ? native?.(call, wallMs) : part(call, wallMs, key);
  } catch (error) {
    // The arguments are invalid. `run` says so, unless another error comes first.
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

function readHandlerOf({ kind, query }: ReadCommand): KeyHandler {
  return (call, { services }) => {
    const key = call.key(1);
    const [selection, reply] = query(call);
    const wallMs = services.wallMs();
    const packed = packSelection(kind, selection, wallMs);
    const isSendable =
      packed.length <= services.valueBytesMax && selection.operands.length < COLLECTION_MEMBERS_MAX;
    return call.get(key, isSendable ? packed : "entry", (entry: Got) => {
      const selected = entry.selected ?? parseSelected(entry);
      const collection = selected?.found ?? (entry.found ? decode(call, key, entry) : Collection.empty(kind));
      if (collection?.kind !== kind) throw new CommandError(WRONG_TYPE);
      return reply(selected ?? select(collection, selection, wallMs), wallMs);
    });
  };
}

function runAndWrite(command: CollectionCommand, call: Call, keys: CommandKeys): void {
  try {
    const reply = command.run(call, keys);
    keys.end("commit");
    if (keys.writes.size === 0) call.done(reply);
    else
      callAll(
        call,
        [...keys.writes],
        ([key, put], waiter) => call.keyspace.write(key, put, waiter),
        () => reply,
      );
  } catch (error) {
    keys.end("rollback");
    call.done(replyToError(error));
  }
}

/** Builds a command, such as HDEL, whose every form can be expressed as one write request on one key. */
export function editing(kind: CollectionKind, native: (call: Call) => NativeEdit): CollectionCommand {
  const run = (call: Call, keys: CommandKeys): Reply => {
    const { edit, reply } = native(call);
    const collection = keys.open(1, kind);
    const result = applyEdit(collection, edit, keys.limits);
    if (typeof result === "object") throw limitError(`ERR ${result.message}`);
    if (result !== false) keys.save(1, collection);
    return reply(Number(result));
  };
  return { native, run };
}

/** Builds a collection write request whose numeric result is returned unchanged as the Redis reply. */
export function nativeEdit(
  kind: CollectionKind,
  operation: CollectionEdit["operation"],
  target: readonly MemberRecord[] | Selection,
  by = 0,
): NativeEdit {
  const members = "type" in target ? packSelection(kind, target, 0) : packRecords(kind, target);
  const metadata = kind === "hash" ? undefined : EVICTED_LAST_HEADER;
  return {
    edit: { type: "edit", operation, members, by, ttlMs: 0, metadata },
    reply: (result) => result,
  };
}
