// Builds dashboard samples for tests. They show no activity, except in the fields that a test overrides.

import type { Sample } from "../../../src/dashboard/node-and-cluster-reports.ts";

export function sampleWith(parts: Partial<Sample>): Sample {
  return {
    atMs: 3_000,
    ms: 3_000,
    calls: 0,
    errors: 0,
    hits: 0,
    misses: 0,
    evictions: 0,
    bytes: 0,
    bytesMax: 0,
    clients: 0,
    lateMs: 0,
    times: [],
    ...parts,
  };
}
