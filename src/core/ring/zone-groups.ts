// Zone groups: which zones count as one when replicas are placed.
//
// The placement function (`preference-lists.ts`) is frozen, because released clients compute it, and it has
// two faults. One small zone ends the separation of all zones. And beside one dominant zone, the few other
// members hold a copy of every key. Both are avoided by choosing the zones that the function gets as input.
//
// Invariants, tested on generated layouts:
// G1. A zone is never split, so replicas in different groups are in different zones.
// G2. Zones that the function separates by itself are left alone.
// G3. If no zone has more than 1/N of the weight, each of the N replicas is in its own zone.
// G4. Grouping a grouped ring changes nothing.

import { compareIds } from "../../base/ids.ts";
import { computeZoneRule, weighZones, type Zoned } from "../shared/zone-placement-rule.ts";

/**
 * All zones become one group when the largest has more than `DOMINANT_SHARE` of the weight, and stay one
 * until it has `BALANCED_SHARE` or less. A copy of every key would put the other members about a quarter and
 * an eighth above their share at these points. The gap keeps a rolling deploy from regrouping at each step.
 */
const DOMINANT_SHARE = [2, 3] as const;
const BALANCED_SHARE = [3, 5] as const;

/** A member with its configured zone and weight. */
export interface GroupedMember extends Zoned {
  /** The zone that the current ring has for the member; `undefined` if it is joining. */
  readonly placementZone?: string | undefined;
}

/** Maps a configured zone to the zone that the ring is built with. */
export type ZoneGroups = (zone: string) => string;

const UNGROUPED: ZoneGroups = (zone) => zone;

/** Groups the zones of a planned ring. The result does not depend on the order of the members. */
export function groupZones(members: readonly GroupedMember[], replicas: number): ZoneGroups {
  // Two replicas are always separated, and a ring without spare members has no choice.
  if (replicas <= 2 || members.length <= replicas) return UNGROUPED;
  const zones = weighZones(members);
  const separates = (groupOf: ZoneGroups) => {
    const groups = zones.map(({ zone, weight }) => ({ zone: groupOf(zone), weight }));
    return computeZoneRule(groups, replicas) === "distinct";
  };
  // Current groups are kept while they work, because regrouping moves data.
  const kept = [UNGROUPED, currentGroups(members)].find(separates);
  if (kept !== undefined) return kept;
  const largest = zones[0]!;
  if (isDominant(largest, members)) return () => largest.zone;
  const merged = mergeLightest(zones, replicas);
  return separates(merged) ? merged : UNGROUPED;
}

/** A zone's members are in several groups only if one has changed its zone. Its own name then wins. */
function currentGroups(members: readonly GroupedMember[]): ZoneGroups {
  return (zone) => {
    const groups = members.flatMap((member) => (member.zone === zone ? (member.placementZone ?? []) : []));
    return groups.includes(zone) ? zone : (groups.sort(compareIds)[0] ?? zone);
  };
}

function isDominant({ weight }: Zoned, members: readonly GroupedMember[]): boolean {
  const isOneGroup = new Set(members.flatMap(({ placementZone }) => placementZone ?? [])).size === 1;
  const [numerator, denominator] = isOneGroup ? BALANCED_SHARE : DOMINANT_SHARE;
  return weight * denominator > numerator * members.reduce((sum, member) => sum + member.weight, 0);
}

/** Merges the lightest group into the second lightest, until none is too small or `replicas` are left. */
function mergeLightest(zones: readonly Zoned[], replicas: number): ZoneGroups {
  const groupByZone = new Map(zones.map(({ zone }) => [zone, zone]));
  let groups = zones;
  while (groups.length > replicas && computeZoneRule(groups, replicas) !== "distinct") {
    const [target, source] = [groups.at(-2)!, groups.at(-1)!];
    for (const [zone, group] of groupByZone) if (group === source.zone) groupByZone.set(zone, target.zone);
    groups = weighZones([...groups.slice(0, -1), { ...source, zone: target.zone }]);
  }
  return (zone) => groupByZone.get(zone) ?? zone;
}
