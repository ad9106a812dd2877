// Runs a write of a few members of a large collection on those members alone. It reads them, and stores the
// difference if the collection still has that version. A transaction would decode the whole collection.

import { Collection } from "../../core/collections/collection.ts";
import { headerOf } from "../../core/collections/collection-format.ts";
import { revisionOfPart } from "../../core/collections/revision.ts";
import { OUTLINE, packSelection, parseSelected } from "../../core/collections/selection.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context } from "../calls/command-context.ts";
import { ask } from "../keyspace/fan-out.ts";
import { release, reserve } from "../keyspace/key-reservations.ts";
import type { Got } from "../keyspace/keyspace.ts";
import { errorOf, isOutage, replyToError } from "../protocol/errors.ts";
import type { Reply } from "../protocol/reply.ts";
import { NOT_FOUND } from "../protocol/values.ts";
import { type CollectionCommand, CommandKeys, type Part } from "./collection-command-runner.ts";

/** Decoding a smaller collection costs less than a round between nodes, and transactions share theirs. */
const COLLECTION_BYTES_MIN = 32 * 1024;
const MEMBERS_MAX = 1_024;
/** After this many conflicts, a transaction takes over. */
const ROUNDS_MAX = 4;

/** `undefined` if nothing was written, and the command must run as a transaction. */
type Ended = { readonly reply: Reply; readonly isWritten?: true } | undefined;

export async function maybeWritePart(
  command: CollectionCommand,
  call: Call,
  context: Context,
): Promise<Ended> {
  const { edits, keyspace, localSize, wallMs } = context.services;
  const part = command.part?.(call, wallMs());
  if (part === undefined || !isSmall(part)) return undefined;
  const key = call.key(1);
  let bytes = localSize(key);
  if (bytes === undefined) {
    const outline = await ask((waiter) => keyspace.get(key, OUTLINE, waiter));
    if (outline.kind === "failed") return { reply: errorOf(outline, true) };
    bytes = headerOf(outline as Got)?.byteLength ?? 0;
  }
  if (bytes < COLLECTION_BYTES_MIN) return undefined;
  await new Promise<void>((resolve) => edits.enter(key, resolve));
  try {
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const reserved = round === 0 ? [] : await reserve(keyspace, [key]);
      const ended = await attempt({ command, part, round }, call, context);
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
  {
    command,
    part,
    round,
  }: { readonly command: CollectionCommand; readonly part: Part; readonly round: number },
  call: Call,
  context: Context,
): Promise<Ended | "conflict"> {
  const { keyspace, wallMs } = context.services;
  const key = call.key(1);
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
