// What a collection may hold. An edit that would exceed a limit is refused.

export interface CollectionLimits {
  readonly bytesMax: number;
  readonly membersMax: number;
  /** The most members that one edit may name. @default as many as any collection can have */
  readonly editMembersMax?: number;
}
