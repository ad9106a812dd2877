// A `set` with `keepTtl` on a key that has an entry. A client computes it, or a node if it is in a list.

import type { Change, Content, Keeping } from "../messages/values.ts";
import {
  type Attributes,
  attributesOf,
  isSameAttributes,
  NO_ATTRIBUTES,
  tagsBeyond,
  withAttributes,
} from "./entry-attributes.ts";
import { bareValue, freshUntil } from "./entry-metadata.ts";

type Put = Extract<Change, { type: "put" }>;
type Set = Extract<Change, { type: "set" }>;

/** The call's own options replace an attribute. Defaults only add to what the entry has. */
export function keptAttributes(entry: Content, set: Set, keeping: Keeping): Attributes {
  const held = attributesOf(entry) ?? NO_ATTRIBUTES;
  const own = attributesOf(set) ?? NO_ATTRIBUTES;
  return {
    staleMs: (keeping.keepsStale && held.staleMs) || keeping.staleMs,
    tags: keeping.keepsTags ? [...own.tags, ...tagsBeyond(held, own)] : own.tags,
    isPinned: own.isPinned || (keeping.keepsPinned && held.isPinned),
    isEvictedLast: own.isEvictedLast || (keeping.keepsEvictLast && held.isEvictedLast),
    isSheltered: keeping.keepsEvictLast && held.isSheltered,
  };
}

/** Builds a compare-and-set that replaces the entry, and keeps its expiry. */
export function putKeepingTtl(
  held: Content & { readonly version: number },
  set: Set,
  attributes: Attributes,
): Put {
  const { value, format } = bareValue(set);
  const expiresAt = freshUntil(held);
  const put: Put = { type: "put", value, format, expiresAt, condition: "version", ifVersion: held.version };
  return isSameAttributes(attributesOf(held), attributes) ? put : withAttributes(put, attributes);
}
