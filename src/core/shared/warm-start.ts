// Warm start: the cluster state that a node restores from a snapshot, in addition to the cache entries. The
// restored entries may be stale, so the node first compares them with other replicas
// (repair/replica-warm-up.ts).

import { configuredPlace, type MemberRecord } from "../messages/members.ts";
import type { InvalidationRules } from "../store/invalidation-table.ts";
import type { Store } from "../store/store.ts";

/** A ring member at the time of the snapshot. */
export interface FormerMember
  extends Pick<MemberRecord, "id" | "address" | "zone" | "weight" | "transit" | "generation"> {
  /** The member's own zone, if the ring had another for it. */
  readonly configuredZone?: string;
}

/**
 * How a node stopped. `clean`: its final snapshot has every write that it acknowledged, and no node was known
 * to go on. `outlived`: other nodes went on, so its snapshot may be behind by any number of writes.
 */
export type StopKind = "clean" | "outlived";

/** What a restoring node tells its peers about the end of its previous run. */
export type LastRun = "clean" | "crashed";

/** What a crashed node's journal says beyond the entries that it has removed (`disk/journal-replay.ts`). */
export interface CrashChanges {
  /** A tombstone for each key that has changed since the snapshot, or else a floor for its slot. */
  readonly tombstones: Store;
  /** Whether a lock was taken or renewed since the snapshot. */
  readonly hasLocks: boolean;
  /** Whether the folder was copied after an operator's snapshot. One such copy restores a slot. */
  readonly isBackup: boolean;
}

/** The cluster ID, ring, invalidations and open transactions recorded in a snapshot. */
export interface WarmStart {
  /** The ID of the cluster that the entries come from; "" if no snapshot could be loaded. */
  readonly clusterId: string;
  /** When writing the snapshot began, in Unix ms on the clock that the nodes agree on; 0 for no snapshot. */
  readonly wallMs: number;
  /** The ring members at the time of the snapshot. */
  readonly members: readonly FormerMember[];
  /** The tag and prefix invalidation rules at the time of the snapshot. */
  readonly rules: readonly InvalidationRules[];
  /** Keys that held a prepared value of an unfinished transaction. @default none */
  readonly preparedKeys?: readonly string[];
  /** How the node that wrote the snapshot stopped; `undefined` after a crash. */
  readonly stop?: StopKind | undefined;
  /** Set after a crash, unless the snapshot has no journal, as up to 0.10.0. */
  readonly crash?: CrashChanges | undefined;
  /** Whether the entries are known not to come from a copy of the folder. @default false */
  readonly isOriginal?: boolean;
}

/**
 * Whether the snapshot may be a backup whose cluster still runs, so that the node must not contact the
 * addresses in it. A node at the address of the snapshot's `writer` has taken that node's place.
 */
export function mayBeBackup(
  { members, isOriginal }: Pick<WarmStart, "members" | "isOriginal">,
  { writer, address }: { readonly writer: string; readonly address: string },
): boolean {
  return isOriginal !== true && !members.some((member) => member.id === writer && member.address === address);
}

/** What a snapshot records about a ring member. */
export function formerMemberOf(record: MemberRecord): FormerMember {
  const { id, address, zone, weight, transit, generation } = record;
  const configuredZone = configuredPlace(record).zone;
  const member = { id, address, zone, weight, generation, ...(transit && { transit }) };
  return configuredZone === zone ? member : { ...member, configuredZone };
}
