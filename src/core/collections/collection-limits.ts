// What a collection may hold. An edit that would exceed a limit is refused.

import { COLLECTION_MEMBERS_MAX } from "./collection-format.ts";

/** The previous release takes a collection with more members for damaged. */
const PREVIOUS_MEMBERS_MAX = 524_288;

export interface CollectionLimits {
  readonly bytesMax: number;
  readonly membersMax: number;
  /** The most members that one edit may name. @default as many as any collection can have */
  readonly editMembersMax?: number;
}

/** A node's options for the size of values. */
export type SizeLimits = Readonly<Record<"valueBytesMax" | "collectionBytesMax", number>>;

/** A collection keeps the limits of the previous release while a node is known to run that. */
export function collectionLimitsOf(sizes: SizeLimits, hasPreviousRelease: boolean): CollectionLimits {
  return hasPreviousRelease
    ? { bytesMax: sizes.valueBytesMax, membersMax: PREVIOUS_MEMBERS_MAX }
    : { bytesMax: sizes.collectionBytesMax, membersMax: COLLECTION_MEMBERS_MAX };
}
