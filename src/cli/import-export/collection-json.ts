// Collections in the JSON Lines format. The name of the field is the kind of collection:
//
//   {"key":"user:1","hash":{"name":"Ada","visits":3}}
//   {"key":"online","set":["ada","bob"]}
//   {"key":"scores","sortedSet":{"ada":12,"bob":7.5}}
//   {"key":"recent","list":["b","a","b"]}

import { CollectionValue } from "../../client/values/collection-value.ts";
import type { CollectionKind } from "../../core/collections/collection-format.ts";

/** Converts a set or list to an array, and other collections to an object. Bytes are not made JSON-safe. */
export function collectionContent({ type, entries }: CollectionValue): unknown {
  return type === "set" || type === "list"
    ? entries.map(([member]) => member)
    : Object.fromEntries(entries as [string, unknown][]);
}

/** Converts the JSON form into a collection. @throws {Error} if it has the wrong shape */
export function collectionIn(type: CollectionKind, content: unknown): CollectionValue {
  const isList = type === "set" || type === "list";
  if (typeof content !== "object" || content === null || isList !== Array.isArray(content))
    throw new Error(`"${type}" must be ${isList ? "an array" : "an object"}`);
  return new CollectionValue(
    type,
    Array.isArray(content) ? content.map((member) => [member]) : Object.entries(content),
  );
}
