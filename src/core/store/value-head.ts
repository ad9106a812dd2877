// The head of a value is to a large plain value what the outline is to a collection: its entry metadata, and
// a marker in place of its bytes. That is enough to tell whether the entry is live, and to compare replicas.
// A `touch` is replicated as the head with an empty patch.
//
// 1. A head is never stored or returned to a client as a value.
// 2. A client may store the marker's bytes. Taking such a value for a head costs a second read, and no more.
// 3. A value with a long header has neither head nor outline. Release 0.11.0 would take one for the value.

import { compareBytes, headerOf } from "../collections/collection-format.ts";
import type { Content } from "../messages/values.ts";
import { hasLongHeader, metadataBytesOf } from "../shared/entry-metadata.ts";
import { isPartialIntent } from "./write-intents.ts";

/** The selection that returns a collection's outline, or the head of another large value. */
export const HEAD: Uint8Array = Uint8Array.of(0);

/** Neither msgpack nor UTF-8 uses this byte. No counter is this long, so no counter has a head. */
const MARKER = new Uint8Array(32).fill(0xc1);

type Value = Pick<Content, "format" | "value">;

/** Whether the selection is {@link HEAD}, which is the only one of its length. */
export function selectsHead(select: Uint8Array | undefined): boolean {
  return select?.length === HEAD.length;
}

/**
 * Returns the head of a value of `size` bytes that begins with `prefix`, if that is shorter than the value.
 */
export function valueHeadOf(prefix: Value, size: number): Uint8Array | undefined {
  const metadataSize = metadataBytesOf(prefix);
  if (prefix.value === undefined || size <= metadataSize + MARKER.length || hasLongHeader(prefix))
    return undefined;
  const head = new Uint8Array(metadataSize + MARKER.length);
  head.set(prefix.value.subarray(0, metadataSize));
  head.set(MARKER, metadataSize);
  return head;
}

export function isValueHead(content: Value): boolean {
  const { value } = content;
  if (value?.length !== metadataBytesOf(content) + MARKER.length) return false;
  return compareBytes(value.subarray(-MARKER.length), MARKER) === 0;
}

/** Whether the result of a read with a selection may be less than the stored value. */
export function mayBePartial(content: Content): boolean {
  return isValueHead(content) || headerOf(content) !== undefined || isPartialIntent(content);
}
