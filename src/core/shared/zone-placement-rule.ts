// Decides whether a key's replicas must be in different zones (failure domains). Replica placement follows
// this rule. Membership also uses it, to count how many replicas are lost when a zone fails.

import { compareIds } from "../../base/ids.ts";

/** Whether a slot's replicas must be in different zones (`distinct`), or only where possible. */
export type ZoneRule = "distinct" | "preferred";

export interface Zoned {
  readonly weight: number;
  readonly zone: string;
}

/**
 * Returns `distinct` (each replica in its own zone) if there are at least `copies` zones, and no zone has
 * less than half the average zone weight. Otherwise returns `preferred`.
 */
export function computeZoneRule(members: readonly Zoned[], copies: number): ZoneRule {
  const zones = weighZones(members);
  if (zones.length < copies) return "preferred";
  const total = zones.reduce((sum, { weight }) => sum + weight, 0);
  return zones.every(({ weight }) => 2 * zones.length * weight >= total) ? "distinct" : "preferred";
}

/** Returns each zone with the sum of its members' weights: the heaviest first, and equal ones by name. */
export function weighZones(members: readonly Zoned[]): readonly Zoned[] {
  const weights = new Map<string, number>();
  for (const { zone, weight } of members) weights.set(zone, (weights.get(zone) ?? 0) + weight);
  return [...weights]
    .map(([zone, weight]) => ({ zone, weight }))
    .sort((a, b) => b.weight - a.weight || compareIds(a.zone, b.zone));
}
