// Request rates, mean value sizes, key skews and operation mixes of six of Twitter's cache clusters.
//
// Source: Juncheng Yang, Yao Yue and Rashmi Vinayak, "A large scale analysis of hundreds of in-memory cache
// clusters at Twitter", OSDI 2020; stat/2020Mar.md in https://github.com/twitter/cache-trace, licensed under
// https://creativecommons.org/licenses/by/4.0/. The Zipf exponents are rounded. The load is generated from
// these figures: it does not replay the traces, and has other key sizes, key counts and TTLs.

import type { Mix } from "../../src/benchmarks/load/mix.ts";

export const CREDIT =
  "Generated from the statistics of Twitter's caches by Juncheng Yang, Yao Yue and Rashmi Vinayak\n" +
  "(OSDI 2020, https://github.com/twitter/cache-trace, CC BY 4.0).";

export interface Workload {
  /** Calls a second. */
  readonly rate: number;
  readonly valueBytes: number;
  readonly zipf: number;
  readonly operation: Mix;
}

/** The workloads by the number of their cluster in the source. */
export const WORKLOADS: Readonly<Record<string, Workload>> = {
  4: { rate: 5_260, valueBytes: 2_439, zipf: 1.1, operation: { get: 93, set: 7 } },
  8: { rate: 2_110, valueBytes: 9_497, zipf: 1.74, operation: { get: 50, set: 50 } },
  12: { rate: 4_360, valueBytes: 1_030, zipf: 0.3, operation: { get: 20, set: 80 } },
  14: { rate: 5_810, valueBytes: 414, zipf: 1.3, operation: { get: 65, delete: 22, set: 13 } },
  22: { rate: 3_240, valueBytes: 4, zipf: 0.76, operation: { get: 72, increment: 18, set: 10 } },
  29: { rate: 10_730, valueBytes: 799, zipf: 1.23, operation: { get: 86, set: 13 } },
};
