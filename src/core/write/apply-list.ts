// Applies a list of calls: the calls of one client that waited for their key (`client/order/call-group.ts`).
// Each sees what the earlier ones have left, and all take effect at the instant of one version.
//
// A list may end early, and its client then sends the other calls again. It ends before a read whose value
// has no room in the results, and before one that needs the version under which the list will be stored.

import { NO_PAYLOAD } from "../collections/collection-format.ts";
import { LIST_CALLS_MAX } from "../messages/limits.ts";
import { type GetReply, MISS } from "../messages/replies.ts";
import type { CallList, ListedCall } from "../messages/values.ts";
import { freshUntil, TAGS_MAX } from "../shared/entry-metadata.ts";
import { keptAttributes, putKeepingTtl } from "../shared/keep-ttl.ts";
import { type ListResult, packResults } from "./list-results.ts";
import { NO_VERSION, type WorkingEntry } from "./working-entry.ts";

/** Versions count from 2025, and passed this number within its first days. */
const UNUSED_VERSIONS = 2 ** 40;

/** @param bytesMax The room for the values that it reads. */
export function applyList(
  { calls }: CallList,
  entry: WorkingEntry,
  { opSeq, bytesMax }: Record<"opSeq" | "bytesMax", number>,
): Uint8Array {
  const results: ListResult[] = [];
  let room = bytesMax;
  let lastValue: Uint8Array | undefined;
  let lastWrite = 0;
  /** The first read since the last write that needs its version. */
  let end: number | undefined;
  for (const [index, call] of calls.entries()) {
    const read = call.read && readOf(call.read, entry);
    const change = changeOf(call, entry);
    // The results have a value once, however often it is read (`list-results.ts`).
    if (read !== undefined && read.value.length > 0 && read.value !== lastValue) {
      room -= read.value.length;
      lastValue = read.value;
    }
    if ((read !== undefined && room < 0) || change === "tooManyTags") break;
    const decision = change && entry.apply(change);
    if (decision?.type === "write") [lastWrite, end] = [index, undefined];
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
