// Benchmarks report the median of several rounds, so that one disturbed round does not skew the result.

/** Returns the median: the upper of the two middle values for an even count, and 0 for an empty list. */
export function median(numbers: readonly number[]): number {
  return [...numbers].sort((a, b) => a - b)[numbers.length >> 1] ?? 0;
}
