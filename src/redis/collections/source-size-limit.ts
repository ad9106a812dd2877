// Bounds the memory and time of a command that reads several whole collections, such as SUNION. The sizes are
// read first, so that a command past the limit is refused before any member is fetched.

import { type Header, headerOf } from "../../core/collections/collection-format.ts";
import { OUTLINE } from "../../core/collections/selection.ts";
import type { Call } from "../calls/command-call.ts";
import type { Services } from "../calls/command-context.ts";
import { readEach } from "../keyspace/fan-out.ts";
import type { Got } from "../keyspace/keyspace.ts";
import { type CommandSpec, keyIndexes } from "../protocol/command-table.ts";
import { commandErrorOf, limitError } from "../protocol/errors.ts";

/** Maximum total members of the collections that one command reads. More would stall the node. */
const OPENED_MEMBERS_MAX = 524_288;
/** Maximum total size of those collections, or twice the largest value if that is more. */
const OPENED_BYTES_MAX = 16 * 1024 * 1024;
/** This many values fit within the limit on bytes, so their sizes are not read first. */
const UNCHECKED_KEYS_MAX = 2;

const COLLECTION_GROUPS: readonly string[] = ["list", "set", "sorted-set"];

type Size = Pick<Header, "count" | "byteLength">;

/** Whether the command reads any number of collections. */
export function checksSourceSizes({ group, lastKey, keyCountAt }: CommandSpec): boolean {
  return COLLECTION_GROUPS.includes(group) && (lastKey < 0 || keyCountAt > 0);
}

/** Returns the total bytes of the collections. @throws {CommandError} if they are past the limit */
export function checkTotalSize(sizes: readonly Size[], valueBytesMax: number): number {
  const bytesMax = Math.max(OPENED_BYTES_MAX, UNCHECKED_KEYS_MAX * valueBytesMax);
  // Count an empty collection as one member: an intersection still spends time on lookups in it.
  const members = sizes.reduce((sum, { count }) => sum + Math.max(1, count), 0);
  const bytes = sizes.reduce((sum, { byteLength }) => sum + byteLength, 0);
  if (members <= OPENED_MEMBERS_MAX && bytes <= bytesMax) return bytes;
  const limit = members > OPENED_MEMBERS_MAX ? `${OPENED_MEMBERS_MAX} members` : `${bytesMax} bytes`;
  throw limitError(`ERR one command may read at most ${limit} of collections: use fewer keys`);
}

/**
 * Returns the stored size of the command's source keys; 0 if they are too few to check.
 * @throws {CommandError} if they are past the limit
 */
export async function checkSourceSizes(call: Call, { keyspace, valueBytesMax }: Services): Promise<number> {
  const indexes = keyIndexes(call.spec, call.request).slice(call.spec.name.endsWith("store") ? 1 : 0);
  const keys = [...new Set(indexes.map((index) => call.key(index)))];
  if (keys.length <= UNCHECKED_KEYS_MAX) return 0;
  const sizes: Size[] = [];
  const note = (got: Got) => void sizes.push(headerOf(got) ?? { count: 0, byteLength: got.value.length });
  const failure = await readEach(keys, (key, waiter) => keyspace.get(key, OUTLINE, waiter), note);
  if (failure !== undefined) throw commandErrorOf(failure, false);
  return checkTotalSize(sizes, valueBytesMax);
}
