// The hit ratio of the store's eviction policy, beside LRU. The seed decides it, so one round is enough.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { percent } from "../figures.ts";
import { compareHits, SHARES, TRACES } from "../hits/compare-hits.ts";
import type { Method } from "../method.ts";
import type { Table } from "../table.ts";

export function measure({ scale }: Method): Table {
  const cases = TRACES.flatMap((trace) => SHARES.map((share) => ({ trace, share })));
  return {
    head: ["trace", "entries held", "Ringhold, %", "LRU with as many entries, %"],
    rows: cases.slice(0, Math.ceil(cases.length * scale)).map(({ trace, share }) => {
      const { entries, ratio, lru } = compareHits(trace, { share, seed: 42 });
      return [
        trace.name,
        formatCount(entries),
        ...[ratio, lru].map((hits) => percent(hits, { of: 1 }).toFixed(1)),
      ];
    }),
  };
}
