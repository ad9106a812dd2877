// Finds weights that suit the members' memory. A weight sets only a member's first copies, and the others
// depend on all members and zones, so candidates are compared on real rings. Pure.

import type { Hashes } from "../../base/hashing/hash.ts";
import {
  type Layout,
  type LayoutMember,
  layoutOf,
  lostTolerance,
  plannedRingOf,
} from "../../core/ring/layout.ts";
import type { Ring } from "../../core/ring/ring.ts";

/** The weights to try for the members with the least and the most memory, by rising ratio. */
const WEIGHT_RANGES = [
  [1, 1],
  [2, 3],
  ...[2, 3, 4, 6, 8, 12, 16, 24, 32, 64].map((most) => [1, most] as const),
] as const;
/** Heavier candidates are skipped: every node and client builds a ring in time proportional to its weight. */
const WEIGHT_TOTAL_MAX = 1_024;
/** A candidate must hold this many times as much as the best so far, to be worth moving data. */
const GAIN_MIN = 1.05;

/** A member whose memory is known. */
export type SizedMember = LayoutMember & { readonly memoryBytes: number };

export interface FittedWeights {
  /** The members whose weight should change, with the new one. */
  readonly changed: readonly SizedMember[];
  readonly capacityBytes: number;
}

/** Returns weights with more capacity and no less safety than `ring` has; `undefined` if it finds none. */
export function fitWeights(
  ring: Ring,
  members: readonly SizedMember[],
  hashes: Hashes,
): FittedWeights | undefined {
  const before = layoutOf(ring, members);
  let best: FittedWeights | undefined;
  for (const candidate of candidatesOf(members)) {
    const planned = plannedRingOf(ring, candidate, hashes);
    const after = layoutOf(planned, candidate);
    const losesSeparation = ring.zoneRule === "distinct" && planned.zoneRule !== "distinct";
    if (losesSeparation || lostTolerance({ before, after }) !== undefined) continue;
    if (bytesOf(after) < GAIN_MIN * (best?.capacityBytes ?? bytesOf(before))) continue;
    const changed = candidate.filter(({ weight }, index) => weight !== members[index]!.weight);
    if (changed.length > 0) best = { changed, capacityBytes: bytesOf(after) };
  }
  return best;
}

/** The members with each range of weights, interpolated geometrically by memory. */
function candidatesOf(members: readonly SizedMember[]): readonly (readonly SizedMember[])[] {
  const sizes = members.map(({ memoryBytes }) => Math.log(memoryBytes));
  const smallest = Math.min(...sizes);
  const span = Math.max(...sizes) - smallest;
  if (span === 0) return [members.map((member) => ({ ...member, weight: 1 }))];
  return WEIGHT_RANGES.map(([least, most]) =>
    members.map((member, index) => {
      const weight = Math.round(least * (most / least) ** ((sizes[index]! - smallest) / span));
      return { ...member, weight };
    }),
  ).filter((candidate) => candidate.reduce((sum, { weight }) => sum + weight, 0) <= WEIGHT_TOTAL_MAX);
}

function bytesOf({ capacity }: Layout): number {
  return capacity?.bytes ?? 0;
}
