// An entry's attributes are the part of its metadata that a caller chooses: tags, the stale period, pinning
// and `evictLast`. A node keeps them through an edit of one key. A caller that computes the new value itself,
// and stores it under another key, with other attributes or in a transaction, has to attach them.

import { asciiText } from "../../base/text/utf8.ts";
import { type CollectionEdit, type Content, VALUE_FORMAT } from "../messages/values.ts";
import {
  bareValue,
  type CopySource,
  hasLongHeader,
  hasMetadata,
  isEvictedLast,
  isPinned,
  isSheltered,
  keptUntil,
  type Metadata,
  markAsCopy,
  staleMsOf,
  tagHashesOf,
  tagsOf,
  withMetadata,
} from "./entry-metadata.ts";

/** A value up to this size that is set only if absent may be a lock's token, and outlasts cached values. */
export const TOKEN_BYTES_MAX = 256;

export type Attributes = Required<
  Pick<Metadata, "staleMs" | "tags" | "isPinned" | "isEvictedLast" | "isSheltered">
>;

type Encoded = Pick<Content, "format" | "value">;

export const NO_ATTRIBUTES: Attributes = Object.freeze({
  staleMs: 0,
  tags: [],
  isPinned: false,
  isEvictedLast: false,
  isSheltered: false,
});

/** Returns a copy of the value's attributes; `undefined` if it has none. */
export function attributesOf({ format, value }: Encoded): Attributes | undefined {
  if (!hasMetadata(format, value)) return undefined;
  const hashes = tagHashesOf(value);
  const tags = tagsOf(value).map((text, index) => ({ hash: hashes[index]!, text: new Uint8Array(text) }));
  const attributes = {
    staleMs: staleMsOf(value),
    tags,
    isPinned: isPinned({ format, value }),
    isEvictedLast: isEvictedLast({ format, value }),
    isSheltered: isSheltered({ format, value }),
  };
  return isSameAttributes(attributes, NO_ATTRIBUTES) ? undefined : attributes;
}

/**
 * Returns the content as it is stored with these attributes. It gets a header even for none, which makes a
 * compare-and-set drop those of the entry that it replaces.
 *
 * @param bare Has no metadata, and its `expiresAt` is when it turns stale.
 */
export function withAttributes<Bare extends Content>(
  bare: Bare,
  attributes: Attributes = NO_ATTRIBUTES,
  source?: CopySource,
): Bare {
  if (bare.value === undefined) return bare;
  const value = withMetadata(bare.value, bare.format, { ...attributes, loadMs: 0 });
  if (source !== undefined) markAsCopy(value, source);
  const stored = { format: VALUE_FORMAT.msgpack, value };
  return { ...bare, ...stored, expiresAt: keptUntil(stored, bare.expiresAt) };
}

/** A long header would be a miss to release 0.11.0, and would end the patching of a collection. */
export const TOO_MANY_TAGS = Object.freeze({
  type: "refuse",
  code: "ERR_TOO_LARGE",
  message: "Cannot add tags: the entry would have over 255 tags, or over 16 KiB of them",
} as const);

/**
 * Returns the value with the tags that an edit adds, or `entry` itself if it has them all.
 * Returns `undefined` for {@link TOO_MANY_TAGS}.
 */
export function withTagsOf(edit: CollectionEdit, entry: Encoded): Encoded | undefined {
  const format = VALUE_FORMAT.msgpack;
  const metadata = bareValue({ format, value: edit.metadata }).value;
  if (!hasMetadata(format, metadata)) return entry;
  // The writers of a popular key usually name the same tags in the same order.
  const texts = hasMetadata(entry.format, entry.value) ? tagsOf(entry.value) : [];
  const isKnown = (text: Uint8Array, index: number): boolean =>
    text.length === texts[index]?.length && text.every((byte, at) => byte === texts[index]![at]);
  if (tagsOf(metadata).every(isKnown)) return entry;
  const own = attributesOf({ format, value: metadata })!; // it has a tag
  const held = attributesOf(entry) ?? NO_ATTRIBUTES;
  if (tagsBeyond(own, held).length === 0) return entry;
  const tags = [...own.tags, ...tagsBeyond(held, own)];
  const bare = bareValue({ format: entry.format, value: entry.value, expiresAt: 0 });
  const tagged = withAttributes(bare, { ...held, tags });
  return hasLongHeader(tagged) ? undefined : tagged;
}

export function isSameAttributes(
  one: Attributes = NO_ATTRIBUTES,
  other: Attributes = NO_ATTRIBUTES,
): boolean {
  return (
    one.staleMs === other.staleMs &&
    one.isPinned === other.isPinned &&
    one.isEvictedLast === other.isEvictedLast &&
    one.isSheltered === other.isSheltered &&
    one.tags.length === other.tags.length &&
    tagsBeyond(one, other).length === 0
  );
}

/** The tags of `one` that `other` lacks. */
export function tagsBeyond(one: Attributes, other: Attributes): Attributes["tags"] {
  if (one.tags.length === 0) return one.tags;
  const known = new Set(other.tags.map(({ text }) => asciiText(text)));
  return one.tags.filter(({ text }) => !known.has(asciiText(text)));
}
