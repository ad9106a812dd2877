// The `ringhold doctor` check for collections that are both large and busy. Pure.

import { describeKey } from "../../base/database-keys.ts";
import { formatBytes } from "../../base/units.ts";
import type { NodeStatus } from "../../core/status.ts";
import type { Finding } from "./finding.ts";

/** A large collection is reported if rewriting it stores at least this much on each replica. */
const BYTES_PER_SECOND_MIN = 1024 * 1024;
/** Fewer writes between the samples, such as a single import, do not show that a key is busy. */
const WRITES_MIN = 5;

/** Returns one finding per key, from the statuses of all nodes in two samples that are `ms` apart. */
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
      // A lower count means that the node has started to count the key again.
      const writes = writesTotal >= counted ? writesTotal - counted : writesTotal;
      const rate = (1_000 * writes) / ms;
      if (writes < WRITES_MIN || rate * bytes < BYTES_PER_SECOND_MIN) continue;
      const what = `the collection ${JSON.stringify(describeKey(key))} has ${formatBytes(bytes)} and is rewritten ${Math.ceil(rate)} times a second`;
      const cure = "split it over several keys: every change replicates the whole collection";
      findings.set(key, { degree: "risk", what, cure });
    }
  }
  return [...findings.values()];
}
