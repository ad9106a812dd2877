// Draws the versions of a client's fast-path writes in its lanes (`core/cluster/version-lanes.ts`). A lane
// has only a few numbers in each millisecond, so versions rise for each key, and not from one key to the
// next.

import { firstInLane, stampOf, wallMsOf } from "../../../core/cluster/hybrid-clock.ts";
import { STAMPS_PER_MS } from "../../../core/messages/special-values.ts";
import type { VersionLane } from "../../../core/messages/values.ts";
import { REPLICATION_DEFAULTS } from "../../../core/options.ts";

const { clockSkewMsMax } = REPLICATION_DEFAULTS;
/**
 * A burst on one key takes numbers of later milliseconds, up to this far ahead. Sending part of it to a
 * coordinator instead would change its order.
 */
const LEAD_MS_MAX = clockSkewMsMax / 2;

export class FastPathVersions {
  /** The millisecond from which versions are drawn. It goes back only if replicas would refuse it. */
  #wallMs = 0;
  /** The last version of each key that has one in that millisecond or later. */
  readonly #drawn = new Map<string, number>();
  #highest = 0;

  /** Returns `undefined` if the key is written faster than the lane allows. */
  next(key: string, lane: VersionLane, wallMs: number): number | undefined {
    if (wallMs > this.#wallMs || wallMs < this.#wallMs - clockSkewMsMax) this.#moveTo(wallMs);
    const start = stampOf(this.#wallMs);
    const version = firstInLane((this.#drawn.get(key) ?? start - 1) + 1, lane);
    if (version >= start + LEAD_MS_MAX * STAMPS_PER_MS) return undefined;
    this.#drawn.set(key, version);
    this.#highest = Math.max(this.#highest, version);
    return version;
  }

  /** Makes later versions exceed one that a replica holds, unless that is far ahead. */
  observe(version: number, wallMs: number): void {
    const afterMs = wallMsOf(version) + 1;
    if (afterMs > this.#wallMs && afterMs <= wallMs + LEAD_MS_MAX) this.#moveTo(afterMs);
  }

  #moveTo(wallMs: number): void {
    const start = stampOf(wallMs);
    if (this.#highest < start || wallMs < this.#wallMs) {
      this.#drawn.clear();
      this.#highest = 0;
    }
    for (const [key, version] of this.#drawn) if (version < start) this.#drawn.delete(key);
    this.#wallMs = wallMs;
  }
}
