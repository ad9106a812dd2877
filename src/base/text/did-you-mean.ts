// "Did you mean ...?": the known name closest to a mistyped one.

/**
 * The candidate nearest to `name` by case-insensitive edit distance (a transposition counts as one edit);
 * `undefined` if all are too far. The limit is a third of the candidate's length, but at least 1. Ties go to
 * the earlier candidate.
 */
export function nearestName(name: string, candidates: readonly string[]): string | undefined {
  // Skip very long names: they are unlikely to be typos, and edit distance takes quadratic time.
  if (name.length > 64) return undefined;
  let nearest: string | undefined;
  let nearestDistance = Number.POSITIVE_INFINITY;
  for (const candidate of candidates) {
    const distance = editDistance(name.toLowerCase(), candidate.toLowerCase());
    if (distance < nearestDistance && distance <= Math.max(1, candidate.length / 3)) {
      nearest = candidate;
      nearestDistance = distance;
    }
  }
  return nearest;
}

/** Optimal string alignment distance (Damerau-Levenshtein without overlapping edits). */
function editDistance(source: string, target: string): number {
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: target.length + 1 }, (_, column) => column);
  for (let row = 1; row <= source.length; row++) {
    const current = [row];
    for (let column = 1; column <= target.length; column++) {
      const isSame = source[row - 1] === target[column - 1];
      let cost = Math.min(
        previous[column]! + 1,
        current[column - 1]! + 1,
        previous[column - 1]! + (isSame ? 0 : 1),
      );
      const isSwap = source[row - 1] === target[column - 2] && source[row - 2] === target[column - 1];
      if (row > 1 && column > 1 && isSwap) cost = Math.min(cost, beforePrevious[column - 2]! + 1);
      current.push(cost);
    }
    beforePrevious = previous;
    previous = current;
  }
  return previous[target.length]!;
}
