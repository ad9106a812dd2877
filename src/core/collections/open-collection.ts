// A decoded collection together with the entry metadata that it is stored with.

import { VALUE_FORMAT } from "../messages/values.ts";
import { withMetadataOf } from "../shared/entry-metadata.ts";
import type { Collection } from "./collection.ts";
import { packHeader, viewOf } from "./collection-format.ts";
import { packSelected, parseSelection } from "./selection.ts";
import { bytesOfSource, type ValueSource } from "./value-source.ts";

export interface OpenCollection {
  /** A value that stands for the collection, such as its outline. It begins with the entry metadata. */
  readonly placeholder: Uint8Array;
  readonly collection: Collection;
}

/** The collection's current value; `undefined` if it is empty. */
export function wholeValueOf(open: OpenCollection): Uint8Array | undefined {
  return open.collection.size === 0 ? undefined : bytesOfSource(sourceOf(open));
}

/** The collection's current value, yet to be encoded. */
export function sourceOf(open: OpenCollection): ValueSource {
  const outline = outlineOf(open);
  const source = open.collection.source(outline);
  // The entry metadata begins with the length of the whole value.
  viewOf(outline).setUint32(1, source.length - 6);
  return source;
}

/** The collection's current outline: its entry metadata and its header. */
export function outlineOf(open: OpenCollection): Uint8Array {
  return behindMetadata(open, packHeader(open.collection.header));
}

/** The selected part of the collection, behind its entry metadata. */
export function selectedOf(open: OpenCollection, select: Uint8Array): Uint8Array {
  const parsed = parseSelection(open.collection.kind, select);
  // The outline is enough to tell a reader that it has asked for the wrong kind.
  return parsed === undefined
    ? outlineOf(open)
    : behindMetadata(open, packSelected(open.collection, ...parsed));
}

/** Puts the collection's entry metadata, if it has any, before `value`. */
function behindMetadata({ placeholder }: OpenCollection, value: Uint8Array): Uint8Array {
  const format = VALUE_FORMAT.msgpack;
  return withMetadataOf({ format, value: placeholder }, { format, value }).value;
}
