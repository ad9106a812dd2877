// Draws the versions of a client's fast-path writes in its lanes (`core/cluster/version-lanes.ts`). A lane
// has only a few numbers in each millisecond, so versions rise for each key, and not from one key to the
// next.

import { firstInLane, STAMPS_PER_MS, stampOf, wallMsOf } from "../../core/cluster/hybrid-clock.ts";
import { NO_LANE } from "../../core/cluster/version-lanes.ts";
import type { VersionLane } from "../../core/messages/values.ts";
import { REPLICATION_DEFAULTS } from "../../core/options.ts";

const { clockSkewMsMax } = REPLICATION_DEFAULTS;

export class FastPathVersions {
  /** The millisecond in which versions are drawn. It goes back only if replicas would refuse it. */
  #wallMs = 0;
  /** The keys written in that millisecond, with their last versions. */
  readonly #drawn = new Map<string, number>();

  /** Returns `undefined` if the lane has no number left for the key in this millisecond. */
  next(key: string, lane: VersionLane, wallMs: number): number | undefined {
    if (lane.stride === NO_LANE.stride) return undefined;
    if (wallMs > this.#wallMs || wallMs < this.#wallMs - clockSkewMsMax) this.#moveTo(wallMs);
    const start = stampOf(this.#wallMs);
    const version = firstInLane((this.#drawn.get(key) ?? start - 1) + 1, lane);
    if (version >= start + STAMPS_PER_MS) return undefined;
    this.#drawn.set(key, version);
    return version;
  }

  /** Makes later versions exceed one that a replica holds, unless that comes from a wrong clock. */
  observe(version: number, wallMs: number): void {
    const afterMs = wallMsOf(version) + 1;
    if (afterMs > this.#wallMs && afterMs <= wallMs + clockSkewMsMax) this.#moveTo(afterMs);
  }

  #moveTo(wallMs: number): void {
    this.#wallMs = wallMs;
    this.#drawn.clear();
  }
}
