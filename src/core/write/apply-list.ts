// Applies a list of calls: the calls of one client that waited for their key (`client/order/call-group.ts`).
// Each sees what the earlier ones have left, and all take effect at the instant of one version.
//
// The results leave out a value that an earlier call has stored or read. So a client need not send a value
// that its list replaces, even if it reads it in between.
//
// A list may end early, and its client then sends the other calls again. It ends before a read whose value
// has no room in the results, and before one that needs the version under which the list will be stored.

import { headerOf, NO_PAYLOAD } from "../collections/collection-format.ts";
import { LIST_CALLS_MAX } from "../messages/limits.ts";
import { type GetReply, MISS } from "../messages/replies.ts";
import type { CallList, ListedCall } from "../messages/values.ts";
import { freshUntil, TAGS_MAX } from "../shared/entry-metadata.ts";
import { keptAttributes, putKeepingTtl } from "../shared/keep-ttl.ts";
import { type ListedRead, type ListResult, packResults } from "./list-results.ts";
import { NO_VERSION, type WorkingEntry } from "./working-entry.ts";

/** Versions count from 2025, and passed this number within its first days. */
const UNUSED_VERSIONS = 2 ** 40;
/** One value of this size may exceed the room. A collection may not: each edit would make it a new one. */
const LAST_VALUE_BYTES_MAX = 4 * 1024 * 1024;

/** @param bytesMax The room for the values that it reads. */
export function applyList(
  { calls }: CallList,
  entry: WorkingEntry,
  { opSeq, bytesMax }: Record<"opSeq" | "bytesMax", number>,
): Uint8Array {
  const results: ListResult[] = [];
  let room = bytesMax;
  /** The last value that the client knows, and the call that it knows it from. */
  let known: { readonly value: Uint8Array; readonly source: number } | undefined;
  let lastWrite = 0;
  /** The first read since the last write that needs its version. */
  let end: number | undefined;
  for (const [index, call] of calls.entries()) {
    let read: ListedRead | undefined = call.read && readOf(call.read, entry);
    const change = changeOf(call, entry);
    if (change === "tooManyTags") break;
    if (read !== undefined && call.read?.want !== "exists" && read.found) {
      if (read.value === known?.value) {
        read = { ...read, value: NO_PAYLOAD, source: known.source };
      } else {
        if (read.value.length > room && !mayExceed(room, read)) break;
        room -= read.value.length;
        known = { value: read.value, source: index };
      }
    }
    const decision = change && entry.apply(change);
    if (decision?.type === "write") [lastWrite, end] = [index, undefined];
    if (decision?.type === "write" && call.change?.type === "set")
      known = { value: call.change.value, source: index };
    if (read?.found === true && read.version === NO_VERSION && call.read?.want === "entry") {
      // If a later call replaces the value, it is never stored, and gets a version that no entry has.
      end ??= index;
      results.push({ ...read, version: 1 + ((opSeq * LIST_CALLS_MAX + lastWrite) % UNUSED_VERSIONS) });
    } else if (read !== undefined || decision === undefined) {
      results.push(read ?? MISS);
    } else if (decision.type === "refuse") {
      results.push({ kind: "failed", code: decision.code, message: decision.message });
    } else {
      const expiresAt = decision.type === "write" ? freshUntil(decision) : 0;
      results.push({ kind: "written", id: 0, outcome: decision.outcome, expiresAt });
    }
  }
  return packResults(results.slice(0, end));
}

function mayExceed(room: number, read: GetReply): boolean {
  return room > 0 && read.value.length <= LAST_VALUE_BYTES_MAX && headerOf(read) === undefined;
}

function readOf({ want, select }: NonNullable<ListedCall["read"]>, entry: WorkingEntry): GetReply {
  const { live } = entry;
  if (live === undefined) return MISS;
  const value = want === "exists" ? NO_PAYLOAD : entry.read(select);
  const { format, version, expiresAt } = live;
  return { kind: "got", id: 0, found: true, format, value, version, expiresAt };
}

function changeOf(
  { change, keeping }: ListedCall,
  entry: WorkingEntry,
): ListedCall["change"] | "tooManyTags" {
  if (keeping === undefined || change?.type !== "set") return change;
  const { live } = entry;
  if (live === undefined || (change.condition === "version" && live.version !== change.ifVersion))
    return change;
  const attributes = keptAttributes(live, change, keeping);
  return attributes.tags.length > TAGS_MAX ? "tooManyTags" : putKeepingTtl(live, change, attributes);
}
