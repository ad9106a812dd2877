// Hashes, sets and sorted sets in the JSON Lines format. The name of the field is the kind of collection:
//
//   {"key":"user:1","hash":{"name":"Ada","visits":3}}
//   {"key":"online","set":["ada","bob"]}
//   {"key":"scores","sortedSet":{"ada":12,"bob":7.5}}

import { CollectionValue } from "../../client/values/collection-value.ts";
import type { CollectionKind } from "../../core/collections/collection-format.ts";

/** Converts a set to an array, and a hash or sorted set to an object. Bytes are not made JSON-safe. */
export function collectionContent({ type, entries }: CollectionValue): unknown {
  return type === "set"
    ? entries.map(([member]) => member)
    : Object.fromEntries(entries as [string, unknown][]);
}

/** Converts the JSON form into a collection. @throws {Error} if it has the wrong shape */
export function collectionIn(type: CollectionKind, content: unknown): CollectionValue {
  const isList = Array.isArray(content);
  if (typeof content !== "object" || content === null || isList !== (type === "set"))
    throw new Error(`"${type}" must be ${type === "set" ? "an array" : "an object"}`);
  return new CollectionValue(type, isList ? content.map((member) => [member]) : Object.entries(content));
}
