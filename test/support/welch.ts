// Welch's t-test, used to detect timing leaks. It tests whether two samples have different means, without
// assuming equal variances.

/** Returns Welch's t statistic. The largest 5 % of each sample are dropped as scheduling noise. */
export function welchT(a: readonly number[], b: readonly number[]): number {
  const [x, y] = [describe(a), describe(b)];
  return (x.mean - y.mean) / Math.sqrt(x.variance / x.count + y.variance / y.count);
}

function describe(sample: readonly number[]): {
  readonly mean: number;
  readonly variance: number;
  readonly count: number;
} {
  const kept = [...sample].sort((a, b) => a - b).slice(0, Math.floor(sample.length * 0.95));
  const mean = kept.reduce((sum, value) => sum + value, 0) / kept.length;
  const variance = kept.reduce((sum, value) => sum + (value - mean) ** 2, 0) / (kept.length - 1);
  return { mean, variance, count: kept.length };
}
