// The `ringhold doctor` check for large collections that are often replicated whole. Pure.

import { describeKey } from "../../base/redis-key-encoding.ts";
import { formatBytes } from "../../base/units.ts";
import type { NodeStatus } from "../../core/status.ts";
import type { Finding } from "./finding.ts";

/** A collection is reported if its size times its writes per second is at least this many bytes. */
const BYTES_PER_SECOND_MIN = 1024 * 1024;
/** Collections with fewer writes than this between two `/status` samples are skipped as one-off imports. */
const WRITES_MIN = 5;

/** Reports large, often written collections. Compares node statuses that were sampled `ms` apart. */
export function checkCollections(
  before: ReadonlyMap<string, NodeStatus>,
  now: ReadonlyMap<string, NodeStatus>,
  ms: number,
): readonly Finding[] {
  const findings = new Map<string, Finding>();
  for (const [id, { largeCollections = [] }] of now) {
    const earlier = before.get(id);
    if (earlier === undefined || ms <= 0) continue;
    for (const { key, bytes, writesTotal } of largeCollections) {
      const counted = earlier.largeCollections?.find((each) => each.key === key)?.writesTotal ?? 0;
      // If the write counter went down, the node has reset it. All counted writes are then new.
      const writes = writesTotal >= counted ? writesTotal - counted : writesTotal;
      const rate = (1_000 * writes) / ms;
      if (writes < WRITES_MIN || rate * bytes < BYTES_PER_SECOND_MIN) continue;
      const what = `the collection ${JSON.stringify(describeKey(key))} has ${formatBytes(bytes)} and is rewritten ${Math.ceil(rate)} times a second`;
      const cure =
        "split it over several keys, or avoid MULTI, scripts and pops on it: they rewrite all of it";
      findings.set(key, { degree: "risk", what, cure });
    }
  }
  return [...findings.values()];
}
