// Tells which writes must wait until every member has the capability `patches`.

import { type Change, type CollectionEdit, VALUE_FORMAT } from "../messages/values.ts";
import { isExtendedCollection } from "./collection-format.ts";

const FIRST_EDITS: readonly CollectionEdit["operation"][] = [
  "put",
  "remove",
  "increment",
  "incrementInteger",
];

/** Whether the write is an edit, or stores a collection, that release 0.3.0 does not know. */
export function needsPatches(change: Change): boolean {
  if (change.type === "set" || change.type === "put") return isExtendedCollection(change);
  if (change.type === "commit") return change.items.some(isExtendedCollection);
  if (change.type !== "edit") return false;
  const members = { format: VALUE_FORMAT.msgpack, value: change.members };
  return !FIRST_EDITS.includes(change.operation) || isExtendedCollection(members);
}
