// The writes that older releases cannot take. Clients, links between nodes and coordinators all use this
// table: the first two to choose a receiver, and the last to refuse a write until every member is upgraded.

import { isExtendedCollection } from "../collections/collection-format.ts";
import { COLLECTIONS, HEADS, LOADS, PATCHES, PURGES, TRANSACTIONS, TURNS } from "../messages/capabilities.ts";
import {
  type Change,
  type CollectionEdit,
  isRevision,
  isTaggedIncrement,
  VALUE_FORMAT,
} from "../messages/values.ts";
import { isPinning } from "../quota/pinned-write-size.ts";
import { hasMetadata } from "../shared/entry-metadata.ts";

interface WriteRequirement {
  readonly capability: string;
  appliesTo(change: Change): boolean;
  /** Completes the error "Cannot ...". Without it, only the write's receiver needs the capability. */
  readonly action?: string;
  /** Whether a member that has not been reached yet counts as upgraded. @default false */
  readonly isOptimistic?: boolean;
}

/** Newest first, so a node that has the first matching capability has those of the other matches too. */
export const WRITE_REQUIREMENTS: readonly WriteRequirement[] = [
  { capability: HEADS, appliesTo: isRevision },
  {
    capability: PATCHES,
    appliesTo: needsPatches,
    action: "store lists, expiring fields or over 65536 members",
    isOptimistic: true,
  },
  {
    capability: COLLECTIONS,
    appliesTo: ({ type }) => type === "edit" || type === "reserve",
    action: "change hashes, sets and sorted sets",
    isOptimistic: true,
  },
  { capability: PURGES, appliesTo: isPinning, action: "pin entries" },
  { capability: PURGES, appliesTo: isTaggedIncrement, action: "tag counters" },
  { capability: TRANSACTIONS, appliesTo: ({ type }) => type === "commit", action: "run transactions" },
  {
    capability: TURNS,
    appliesTo: (change) => change.type === "set" && change.wantsVersion === true,
    action: "return the version of a write",
  },
  { capability: LOADS, appliesTo: storesMetadata, action: "keep tags and stale values" },
];

/** The capability that a node needs to accept this write, if any. */
export function capabilityOfChange(change: Change): string | undefined {
  for (const { appliesTo, capability } of WRITE_REQUIREMENTS) if (appliesTo(change)) return capability;
  return undefined;
}

const FIRST_EDITS: readonly CollectionEdit["operation"][] = [
  "put",
  "remove",
  "increment",
  "incrementInteger",
];

/** Whether the write is an edit, or stores a collection, that release 0.3.0 does not know. */
function needsPatches(change: Change): boolean {
  if (change.type === "set" || change.type === "put") return isExtendedCollection(change);
  if (change.type === "commit") return change.items.some(isExtendedCollection);
  if (change.type !== "edit") return false;
  const members = { format: VALUE_FORMAT.msgpack, value: change.members };
  return !FIRST_EDITS.includes(change.operation) || isExtendedCollection(members);
}

function storesMetadata(change: Change): boolean {
  return (change.type === "set" || change.type === "put") && hasMetadata(change.format, change.value);
}
