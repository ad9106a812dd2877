// The `ringhold doctor` check for large collections that are often replicated or decoded whole. Pure.

import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import { countOf } from "../../base/text/text-table.ts";
import { formatBytes } from "../../base/text/units.ts";
import type { NodeStatus } from "../../core/status.ts";
import { type Finding, risk } from "./finding.ts";

/** A collection is reported if its size times its writes per second is at least this many bytes. */
const BYTES_PER_SECOND_MIN = 1024 * 1024;
/** Collections with fewer writes than this between two `/status` samples are skipped as one-off imports. */
const WRITES_MIN = 5;
/** Decoding this many bytes a second takes several percent of a core. */
const DECODED_BYTES_PER_SECOND_MIN = 8 * 1024 * 1024;

/** Reports large, often written collections. Compares node statuses that were sampled `ms` apart. */
export function checkCollections(
  before: ReadonlyMap<string, NodeStatus>,
  now: ReadonlyMap<string, NodeStatus>,
  ms: number,
): readonly Finding[] {
  const findings = new Map<string, Finding>();
  for (const [node, { largeCollections = [] }] of now) {
    const earlier = before.get(node);
    if (earlier === undefined || ms <= 0) continue;
    for (const { id, key, bytes, writesTotal } of largeCollections) {
      const same = earlier.largeCollections?.find((each) => each.id === id && each.key === key);
      const counted = same?.writesTotal ?? 0;
      // If the write counter went down, the node has reset it. All counted writes are then new.
      const writes = writesTotal >= counted ? writesTotal - counted : writesTotal;
      const rate = (1_000 * writes) / ms;
      if (writes < WRITES_MIN || rate * bytes < BYTES_PER_SECOND_MIN) continue;
      const name = key === "" ? "a collection" : `the collection ${JSON.stringify(describeKey(key))}`;
      const what = `${name} has ${formatBytes(bytes)} and is rewritten ${countOf(Math.ceil(rate), "time")} a second`;
      const cure =
        "split it over several keys, or write no other key in the same MULTI or script: that rewrites all of it";
      findings.set(key, risk(what, cure));
    }
  }
  return [...findings.values(), ...checkDecoding(before, now, ms)];
}

function checkDecoding(...[before, now, ms]: Parameters<typeof checkCollections>): readonly Finding[] {
  return [...now].flatMap(([id, { store }]): readonly Finding[] => {
    const total = store.displacedCollectionBytesTotal ?? 0;
    const rate = (1_000 * (total - (before.get(id)?.store.displacedCollectionBytesTotal ?? total))) / ms;
    if (ms <= 0 || rate < DECODED_BYTES_PER_SECOND_MIN) return [];
    const what = `${id} decodes ${formatBytes(rate)} of collections a second, because those in use exceed an eighth of its memory`;
    return [risk(what, "raise --memory, add nodes, or split large collections over several keys")];
  });
}
