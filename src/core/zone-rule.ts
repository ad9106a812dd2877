// Whether the replicas of a slot must be in different zones. The ring places replicas by this rule, and
// membership uses it to count the replicas that were lost with a zone.

/** Whether a slot's replicas must be in different zones (`distinct`), or only where possible. */
export type ZoneRule = "distinct" | "preferred";

export interface Zoned {
  readonly weight: number;
  readonly zone: string;
}

/** Chooses `distinct` if there is a zone for each replica and each has at least half the mean zone weight. */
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
