// Counts client requests by kind and outcome, and records their latency in a fixed-bucket histogram per kind.
// Recording costs a lookup, a short scan and two additions, and allocates nothing.

import { ERROR_CODES, type ErrorCode } from "../../base/errors.ts";
import { type MetricLabel, REQUEST_KINDS } from "../../core/requests/request-kinds.ts";
import { HotKeys } from "./hot-keys.ts";
import type { MetricsOptions, MetricWriter } from "./metric-writer.ts";

export type RequestOutcome = "ok" | ErrorCode;

const KINDS = [...new Set(Object.values(REQUEST_KINDS).flatMap(({ metric }) => metric ?? []))];
/** Requests that wait for another client to release a lock or load a value, and so are slow by design. */
const WAITING: ReadonlySet<string> = new Set(["claim", "await"]);
const OUTCOMES: readonly RequestOutcome[] = ["ok", ...ERROR_CODES];
/** A request of any kind can end so. */
const COMMON_OUTCOMES: readonly RequestOutcome[] = ["ok", "ERR_CLOSED", "ERR_FORBIDDEN", "ERR_OVERLOADED"];
const OUTAGE = ["ERR_NO_QUORUM", "ERR_TIMEOUT"] as const;
/** The further errors with which a node answers each kind. The remaining codes arise in the client. */
const ERRORS_BY_KIND: Readonly<Record<string, readonly RequestOutcome[]>> = {
  get: OUTAGE,
  write: [
    ...OUTAGE,
    "ERR_TOO_LARGE",
    "ERR_PROTOCOL",
    "ERR_NOT_A_NUMBER",
    "ERR_UNSUPPORTED",
    "ERR_CONFLICT",
    "ERR_FULL",
    "ERR_WRONG_TYPE",
  ],
  scan: [...OUTAGE, "ERR_UNREACHABLE"],
  count: [...OUTAGE, "ERR_UNREACHABLE"],
  clear: OUTAGE,
  invalidateAll: [...OUTAGE, "ERR_UNSUPPORTED"],
  post: ["ERR_NO_QUORUM", "ERR_TOO_LARGE"],
  claim: ["ERR_NO_QUORUM"],
  command: ["ERR_CONFLICT"],
  snapshot: ["ERR_UNSUPPORTED"],
};
/** Upper bounds of the latency buckets: from a local read to a write that waited until its deadline. */
export const BUCKETS_MS = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000,
] as const;

/** A histogram of durations. */
class Durations {
  /** Counts per bucket. An extra last bucket counts those above all bounds. */
  readonly buckets = new Float64Array(BUCKETS_MS.length + 1);
  #sumMs = 0;

  add(ms: number, count: number): void {
    let bucket = 0;
    while (bucket < BUCKETS_MS.length && ms > BUCKETS_MS[bucket]!) bucket++;
    this.buckets[bucket]! += count;
    this.#sumMs += count * ms;
  }

  write(writer: MetricWriter, name: string, labels: Readonly<Record<string, string>>): void {
    let count = 0;
    for (const [index, inBucket] of this.buckets.entries()) {
      count += inBucket;
      const bound = BUCKETS_MS[index];
      writer.sample(
        `${name}_bucket`,
        { ...labels, le: bound === undefined ? "+Inf" : `${bound / 1000}` },
        count,
      );
    }
    writer.sample(`${name}_sum`, labels, this.#sumMs / 1000);
    writer.sample(`${name}_count`, labels, count);
  }
}

interface KindMetrics {
  readonly outcomes: Float64Array;
  readonly times: Durations;
}

/** Totals over all kinds of request since the node started. */
export interface RequestTotals {
  readonly calls: number;
  readonly errors: number;
  readonly hits: number;
  readonly misses: number;
  /** Request counts per latency bucket ({@link BUCKETS_MS}). Omits waits for a lock or a loading value. */
  readonly times: readonly number[];
}

export class RequestMetrics {
  readonly #kinds = new Map<string, KindMetrics>(
    KINDS.map((kind) => [kind, { outcomes: new Float64Array(OUTCOMES.length), times: new Durations() }]),
  );
  readonly #outcomeIndex = new Map(OUTCOMES.map((outcome, index) => [outcome, index]));

  readonly #delays = new Durations();
  readonly hotKeys = new HotKeys();
  #hits = 0;
  #misses = 0;

  read(isFound: boolean): void {
    if (isFound) this.#hits++;
    else this.#misses++;
  }

  /** Records a request that was answered `ms` milliseconds after it arrived. */
  observe(kind: MetricLabel, outcome: RequestOutcome, ms: number): void {
    const metrics = kind && this.#kinds.get(kind);
    const index = this.#outcomeIndex.get(outcome);
    if (metrics === undefined || index === undefined) return;
    metrics.outcomes[index]! += 1;
    metrics.times.add(ms, 1);
  }

  /** Records how long `count` requests waited before the node began to handle them. */
  waited(ms: number, count: number): void {
    this.#delays.add(ms, count);
  }

  get totals(): RequestTotals {
    const kinds = [...this.#kinds.values()];
    const timed = [...this.#kinds].flatMap(([kind, { times }]) => (WAITING.has(kind) ? [] : [times.buckets]));
    const times = Array.from({ length: BUCKETS_MS.length + 1 }, (_, bucket) =>
      timed.reduce((sum, buckets) => sum + buckets[bucket]!, 0),
    );
    const calls = kinds.reduce((sum, { outcomes }) => sum + outcomes.reduce((all, count) => all + count), 0);
    const fine = kinds.reduce((sum, { outcomes }) => sum + outcomes[0]!, 0);
    return { calls, errors: calls - fine, hits: this.#hits, misses: this.#misses, times };
  }

  /** Writes the request metrics for every possible outcome, so that Prometheus sees a first error. */
  write(writer: MetricWriter, options?: MetricsOptions): void {
    writer.metric("ringhold_requests_total", "counter", "Client requests answered, by kind and outcome");
    for (const [kind, { outcomes }] of this.#kinds) {
      for (const [index, outcome] of OUTCOMES.entries()) {
        const count = outcomes[index]!;
        if (count > 0 || COMMON_OUTCOMES.includes(outcome) || ERRORS_BY_KIND[kind]?.includes(outcome))
          writer.sample("ringhold_requests_total", { kind, outcome }, count);
      }
    }
    writer.metric("ringhold_reads_total", "counter", "Client reads answered, by hit or miss");
    writer.sample("ringhold_reads_total", { result: "hit" }, this.#hits);
    writer.sample("ringhold_reads_total", { result: "miss" }, this.#misses);
    this.hotKeys.write(writer, options);
    const name = "ringhold_request_seconds";
    writer.metric(name, "histogram", "Request latency within the node, from arrival to reply");
    for (const [kind, { times }] of this.#kinds) times.write(writer, name, { kind });
    const delay = "ringhold_queue_delay_seconds";
    writer.metric(delay, "histogram", "How long client requests waited before the node handled them");
    this.#delays.write(writer, delay, {});
  }
}
