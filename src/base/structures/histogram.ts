// A latency histogram with log-linear buckets, after HdrHistogram (Gil Tene). Each power of two has 64 equal
// buckets, so every percentile is accurate to 1.6 %, recording takes a few nanoseconds, and memory is
// constant. Values are whole microseconds, clamped to about 71 minutes.

const SUB_BUCKETS = 64;
/** Below this many microseconds, each microsecond has its own bucket. */
const LINEAR_MAX = SUB_BUCKETS * 2;
const VALUE_MAX = 0xffff_ffff;
const BUCKETS = bucketOf(VALUE_MAX) + 1;

/** A histogram's contents, which can be sent to another process. */
export interface HistogramData {
  readonly counts: readonly number[];
  readonly maxMs: number;
}

export class Histogram {
  readonly #counts = new Float64Array(BUCKETS);
  #count = 0;
  #maxMs = 0;

  static from({ counts, maxMs }: HistogramData): Histogram {
    const histogram = new Histogram();
    histogram.#counts.set(counts);
    histogram.#count = counts.reduce((sum, count) => sum + count, 0);
    histogram.#maxMs = maxMs;
    return histogram;
  }

  toData(): HistogramData {
    return { counts: [...this.#counts], maxMs: this.#maxMs };
  }

  /** Records a duration in milliseconds, which may be fractional. A negative duration counts as 0. */
  record(ms: number): void {
    const micros = Math.min(VALUE_MAX, Math.max(0, Math.round(ms * 1000)));
    const bucket = bucketOf(micros);
    this.#counts[bucket] = this.#counts[bucket]! + 1;
    this.#count++;
    if (ms > this.#maxMs) this.#maxMs = ms;
  }

  get count(): number {
    return this.#count;
  }

  /** The longest duration in milliseconds, exact; 0 when empty. */
  get maxMs(): number {
    return this.#maxMs;
  }

  /** The given percentile (0 to 100) in milliseconds, accurate to 1.6 %; 0 when empty. */
  percentileMs(percent: number): number {
    if (this.#count === 0) return 0;
    const wanted = Math.max(1, Math.ceil((percent / 100) * this.#count - 1e-9));
    let seen = 0;
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      seen += this.#counts[bucket]!;
      if (seen >= wanted) return Math.min(this.#maxMs, upperMicros(bucket) / 1000);
    }
    return this.#maxMs;
  }

  /** Merges another histogram into this one. */
  add(other: Histogram): void {
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      this.#counts[bucket] = this.#counts[bucket]! + other.#counts[bucket]!;
    }
    this.#count += other.#count;
    this.#maxMs = Math.max(this.#maxMs, other.#maxMs);
  }
}

function bucketOf(micros: number): number {
  if (micros < LINEAR_MAX) return micros;
  const shift = 31 - Math.clz32(micros) - 6;
  return (shift + 1) * SUB_BUCKETS + ((micros >>> shift) - SUB_BUCKETS);
}

/** The largest value that falls into the bucket. */
function upperMicros(bucket: number): number {
  if (bucket < LINEAR_MAX) return bucket;
  const shift = Math.floor(bucket / SUB_BUCKETS) - 1;
  const sub = (bucket % SUB_BUCKETS) + SUB_BUCKETS;
  return (sub + 1) * 2 ** shift - 1;
}
