// Decides whether a key's replicas must be in different zones (failure domains). Replica placement follows
// this rule. Membership also uses it, to count how many replicas are lost when a zone fails.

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
  const weightOfZone = new Map<string, number>();
  let total = 0;
  for (const { zone, weight } of members) {
    weightOfZone.set(zone, (weightOfZone.get(zone) ?? 0) + weight);
    total += weight;
  }
  const zones = weightOfZone.size;
  if (zones < copies) return "preferred";
  return [...weightOfZone.values()].every((weight) => 2 * zones * weight >= total) ? "distinct" : "preferred";
}
