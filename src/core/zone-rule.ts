// Whether the replicas of a slot must be in different zones. The ring places replicas by this rule, and
// membership uses it to count the replicas that were lost with a zone.

/** How strictly replicas are spread over zones. With a single zone, both rules give plain ring order. */
export type ZoneRule = "distinct" | "preferred";

export interface Zoned {
  readonly weight: number;
  readonly zone: string;
}

/** Chooses `distinct` (one zone per replica) if there are enough zones and none is under half the mean. */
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
