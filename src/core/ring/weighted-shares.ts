// Each member's fair share of the ring, by water filling. A share is the member's weight over the total
// weight, capped at 1/R for R copies, because a member holds at most one copy of a slot. The excess goes to
// the other members by weight, which may bring the next heaviest to the cap too. The cap follows from
// Dynamo's rule of distinct nodes (section 4.3).
//
// Shares are integers over a common denominator: floating point must not decide anything that members have to
// agree on.

/** Shares as fractions `numerators[index] / denominator`. The numerators add up to the denominator. */
export interface Shares {
  readonly numerators: readonly number[];
  readonly denominator: number;
}

/** Computes the shares for these weights, in order. `copies` is from 1 to the number of members. */
export function computeShares(weights: readonly number[], copies: number): Shares {
  const heaviestFirst = weights.map((_, index) => index).sort((a, b) => weights[b]! - weights[a]! || a - b);
  let weightLeft = weights.reduce((sum, weight) => sum + weight, 0);
  let copiesLeft = copies;
  const limited = new Set<number>();
  for (const index of heaviestFirst) {
    if (weights[index]! * copiesLeft <= weightLeft) break;
    limited.add(index);
    copiesLeft -= 1;
    weightLeft -= weights[index]!;
  }
  // A member whose weight is too large gets the maximum share, 1 / copies. The others split the rest by
  // weight.
  return {
    numerators: weights.map((weight, index) => (limited.has(index) ? weightLeft : weight * copiesLeft)),
    denominator: weightLeft * copies,
  };
}

/** The most slots that each member may own: `percent` % of its fair share, rounded up. */
export function computeCaps(shares: Shares, slots: number, percent: number): number[] {
  const divisor = 100 * shares.denominator;
  return shares.numerators.map((numerator) =>
    Math.floor((percent * slots * numerator + divisor - 1) / divisor),
  );
}
