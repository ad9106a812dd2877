// What a layout of members gives: its usable capacity, and the largest failure that it tolerates. Nodes, the
// command line and the dashboard all report these figures, for the current ring and for planned ones.

import type { Hashes } from "../../base/hashing/hash.ts";
import { formatBytes } from "../../base/text/units.ts";
import { type MemberSite, type Tolerance, toleranceOf } from "./fault-domains.ts";
import { Ring } from "./ring.ts";
import { type UsableCapacity, usableCapacity } from "./usable-capacity.ts";
import { type GroupedMember, groupZones } from "./zone-groups.ts";

/** From the weakest to the strongest. */
const TOLERANCES: readonly Tolerance[] = ["nothing", "process", "machine", "zone"];
/** A smaller loss of capacity is not reported, because it can result from the members' names alone. */
const CAPACITY_LOSS_MIN = 0.1;

export interface LayoutMember extends MemberSite, GroupedMember {
  readonly memoryBytes?: number | undefined;
}

export interface Layout {
  readonly tolerates: Tolerance;
  /** `undefined` if no member's memory is known. */
  readonly capacity: UsableCapacity | undefined;
}

/** The layouts before and after a ring change. */
export interface LayoutChange {
  readonly before: Layout;
  readonly after: Layout;
}

/** Computes the layout of a ring, given its members. */
export function layoutOf(ring: Ring, members: readonly LayoutMember[]): Layout {
  const loads = members.map((member) => ({ ...member, slotsReplicated: ring.slotsReplicatedBy(member.id) }));
  return { tolerates: toleranceOf(ring, members), capacity: usableCapacity(loads) };
}

/** Builds the ring that a cluster with the `current` ring plans for these members. */
export function plannedRingOf(current: Ring, members: readonly LayoutMember[], hashes: Hashes): Ring {
  const zones = new Map(current.members.map(({ id, zone }) => [id, zone]));
  const grouped = members.map((member) => ({ ...member, placementZone: zones.get(member.id) }));
  const groupOf = groupZones(grouped, current.replicas);
  const placed = members.map(({ id, weight, zone }) => ({ id, weight, zone: groupOf(zone) }));
  return Ring.build(placed, current.parameters, hashes);
}

/** Says which failure the change stops tolerating; `undefined` if there is none. */
export function lostTolerance({ before, after }: LayoutChange): string | undefined {
  if (TOLERANCES.indexOf(after.tolerates) >= TOLERANCES.indexOf(before.tolerates)) return undefined;
  return `the cluster no longer tolerates the failure of a ${before.tolerates}`;
}

/** Says how much capacity the change costs; `undefined` if it costs little or none. */
export function lostCapacity(change: LayoutChange): string | undefined {
  const [before, after] = [change.before.capacity, change.after.capacity];
  if (!before || !after || after.bytes > (1 - CAPACITY_LOSS_MIN) * before.bytes) return undefined;
  return `the capacity falls from ${formatBytes(before.bytes)} to ${formatBytes(after.bytes)}, limited by ${after.limitedBy}`;
}
