// Runs a write of a few members of a large collection on those members alone. It reads them, and stores the
// difference if the collection still has that version. A transaction would decode the whole collection.
//
// Each such write takes rounds of its own, whereas waiting transactions share their decoding and their
// rounds. So the more commands wait for a key, the larger its collection must be.

import { Collection } from "../../core/collections/collection.ts";
import { headerOf } from "../../core/collections/collection-format.ts";
import { revisionOfPart } from "../../core/collections/revision.ts";
import { OUTLINE, packSelection, parseSelected } from "../../core/collections/selection.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import { isLongKey } from "../../io/long-redis-keys.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context } from "../calls/command-context.ts";
import { ask } from "../keyspace/fan-out.ts";
import { release, reserve } from "../keyspace/key-reservations.ts";
import type { Got } from "../keyspace/keyspace.ts";
import { keyIndexes } from "../protocol/command-table.ts";
import { errorOf, isOutage, replyToError } from "../protocol/errors.ts";
import type { Reply } from "../protocol/reply.ts";
import { NOT_FOUND } from "../protocol/values.ts";
import { type CollectionCommand, CommandKeys, type Part } from "./collection-command-runner.ts";

/** Decoding fewer bytes for each command costs less than a round between nodes. */
const BYTES_PER_COMMAND_MIN = 32 * 1024;
const MEMBERS_MAX = 1_024;
/** After this many conflicts, a transaction takes over. */
const ROUNDS_MAX = 4;

/** `undefined` if nothing was written, and the command must run as a transaction. */
type Ended = { readonly reply: Reply; readonly isWritten?: true } | undefined;

interface PartialWrite {
  readonly command: CollectionCommand;
  readonly part: Part;
  readonly key: string;
}

/** Runs the command on its members alone if that is possible and cheaper, and otherwise by `writeWhole`. */
export async function writePart(
  { command, writeWhole }: { readonly command: CollectionCommand; writeWhole(): Promise<Reply> },
  call: Call,
  context: Context,
): Promise<Reply> {
  const { edits, wallMs } = context.services;
  const [index, ...others] = keyIndexes(call.spec, call.request);
  if (index === undefined || others.length > 0) return writeWhole();
  const key = call.key(index);
  const part = isLongKey(key) ? undefined : command.part?.(call, wallMs());
  if (part === undefined || !isSmall(part)) return writeWhole();
  const { partWriters } = edits;
  partWriters.set(key, (partWriters.get(key) ?? 0) + 1);
  try {
    const ended = await maybeWritePart({ command, part, key }, call, context);
    return ended === undefined ? await writeWhole() : ended.reply;
  } finally {
    const count = partWriters.get(key)! - 1; // it includes this command
    if (count === 0) partWriters.delete(key);
    else partWriters.set(key, count);
  }
}

async function maybeWritePart(write: PartialWrite, call: Call, context: Context): Promise<Ended> {
  const { edits, keyspace, localSize } = context.services;
  const { key } = write;
  let bytes = localSize(key);
  if (bytes === undefined) {
    const outline = await ask((waiter) => keyspace.get(key, OUTLINE, waiter));
    if (outline.kind === "failed") return { reply: errorOf(outline, true) };
    bytes = headerOf(outline as Got)?.byteLength ?? 0;
  }
  const isCheaper = (): boolean => bytes >= BYTES_PER_COMMAND_MIN * edits.partWriters.get(key)!;
  if (!isCheaper()) return undefined;
  await new Promise<void>((resolve) => edits.enter(key, resolve));
  try {
    // More commands may have arrived meanwhile.
    if (!isCheaper()) return undefined;
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const reserved = round === 0 ? [] : await reserve(keyspace, [key]);
      const ended = await attempt({ ...write, round }, call, context);
      // A write ends its key's reservation.
      if (ended === "conflict" || !ended?.isWritten) release(keyspace, reserved);
      if (ended !== "conflict") return ended;
    }
    return undefined;
  } finally {
    edits.leave(key);
  }
}

function isSmall({ selection: { type, operands, count } }: Part): boolean {
  const size = type === "members" ? operands.length : type === "rank" ? count + 1 : count;
  return size > 0 && size <= MEMBERS_MAX;
}

async function attempt(
  { command, part, key, round }: PartialWrite & { readonly round: number },
  call: Call,
  context: Context,
): Promise<Ended | "conflict"> {
  const { keyspace, wallMs } = context.services;
  const wanted = packSelection(part.kind, part.selection, wallMs());
  const entry = await ask((waiter) => keyspace.get(key, wanted, waiter, round === 0 ? undefined : "quorum"));
  if (entry.kind === "failed") return { reply: errorOf(entry, true) };
  const before = entry.kind === "got" ? parseSelected(entry)?.found : undefined;
  if (entry.kind !== "got" || before?.kind !== part.kind) return undefined;
  const { value } = before.encode();
  const read = value === undefined ? NOT_FOUND : { ...entry, value };
  const keys = new CommandKeys(call, new Map([[key, read]]), context);
  let reply: Reply;
  try {
    reply = command.run(call, keys);
  } catch (error) {
    return { reply: replyToError(error) };
  }
  const put = keys.writes.get(key);
  if (put?.type !== "put") return { reply };
  const after = Collection.open({ format: VALUE_FORMAT.msgpack, value: put.value });
  const revision = revisionOfPart({ before, after, isFromEnd: part.selection.isReverse }, entry);
  const written = await ask((waiter) => call.keyspace.write(key, revision, waiter));
  if (written.kind !== "failed")
    return written.kind === "written" && written.outcome !== false ? { reply, isWritten: true } : "conflict";
  return written.applied === "maybe" || isOutage(written) ? { reply: errorOf(written, true) } : undefined;
}
