// What hit ratio does the store reach, compared with lru-cache?
//
// Baseline: lru-cache with room for as many entries as the store held on average. The last column instead
// gives lru-cache the same memory, at 506 bytes per entry. Ideal: never below LRU, and ahead by the 5 to 11
// percentage points published for S3-FIFO, the store's eviction policy.
//
// Each trace has 200,000 keys and 3 million requests, of which the first third is warm-up. Every miss is
// followed by a set. Two traces are Zipf, with exponents 0.8 and 1.0. The third adds 10 % of requests for
// keys that occur only once (a scan). In the fourth, popularity shifts by 20,000 keys every 500,000 requests.
//
// Run with `npm run bench -- store-hits`.

import { parseArgs } from "node:util";
import { compareHits, KEYS, REQUESTS, SHARES, TRACES } from "./store-hits/compare-hits.ts";

const { values: args } = parseArgs({ options: { seed: { type: "string", default: "42" } } });
const SEED = Number(args.seed);

const percent = (ratio: number) => `${(ratio * 100).toFixed(1)} %`.padStart(7);
console.log(`Node ${process.version}; seed ${SEED}; ${KEYS} keys, ${REQUESTS} requests`);
for (const trace of TRACES) {
  for (const share of SHARES) {
    const { bytesMax, entries, ratio, lru, lruSameBytes } = compareHits(trace, { share, seed: SEED });
    console.log(
      `${trace.name.padEnd(28)} ${String(entries).padStart(6)} entries (${(bytesMax / 2 ** 20).toFixed(2)} MiB): store ${percent(ratio)}, lru-cache ${percent(lru)}${ratio >= lru ? "" : " BELOW"}, lru-cache in as many bytes ${percent(lruSameBytes)}`,
    );
  }
}
