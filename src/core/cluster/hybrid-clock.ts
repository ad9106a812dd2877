// The hybrid logical clock that orders writes (Kulkarni et al. 2014), as one number.
//
// A stamp (a write's version) is 4,096 x the milliseconds since `EPOCH_MS`, plus a counter. The next stamp is
// the first of the writer's lane (`version-lanes.ts`) after the last one, or after the wall clock if that is
// ahead; the counter overflows into the next millisecond.
// Stamps stay safe integers until 2094. They respect causality: a node observes every stamp it accepts, so
// its later writes are newer.
//
// Clock skew: as in CockroachDB, a node refuses a stamp too far ahead of its wall clock, so that one bad
// clock cannot drag the others forward. A node may still hold such a stamp, for example if its own clock was
// wrong when it ran alone. Later writes of that key get still higher stamps, which do not advance the clock.

import { RecentMap } from "../../base/structures/recent-map.ts";
import { STAMPS_PER_MS } from "../messages/special-values.ts";
import type { VersionLane } from "../messages/values.ts";
import type { Now } from "../state-machine.ts";

const EPOCH_MS = 1_735_689_600_000; // 2025-01-01T00:00:00Z

/** The lowest hybrid clock stamp (version number) within the given wall-clock millisecond. */
export function stampOf(wallMs: number): number {
  return Math.max(0, Math.floor(wallMs) - EPOCH_MS) * STAMPS_PER_MS;
}

/** The lane's lowest stamp that is not below `stamp`. */
export function firstInLane(stamp: number, { stride, offset }: VersionLane): number {
  return Math.ceil((stamp - offset) / stride) * stride + offset;
}

/** The wall-clock time of a hybrid clock stamp, in milliseconds since 1970. */
export function wallMsOf(stamp: number): number {
  return Math.floor(stamp / STAMPS_PER_MS) + EPOCH_MS;
}

/**
 * A timestamp that is ahead by more than this many times the allowed clock skew comes from a wrong clock. It
 * is 3 because the skews of the writer, of a node that passed the timestamp on, and of this node can add up.
 */
const PLAUSIBLE_SKEWS = 3;

/**
 * The hybrid clock resets after being too far ahead of the wall clock for this long. The wait gives this node
 * time to correct its wall clock, in case that is the wrong one.
 */
const IMPLAUSIBLE_MS_MAX = 1_000;

/**
 * Beyond this many keys with versions ahead of the clock, those that were written longest ago are forgotten.
 */
const AHEAD_KEYS_MAX = 8_192;

/** A node's hybrid logical clock, which generates the version numbers (stamps) of writes. */
export class HybridClock {
  readonly #skewMsMax: number;
  #last = 0;
  /** The last stamps of the keys whose versions are ahead of this clock. */
  readonly #ahead = new RecentMap<string, number>(AHEAD_KEYS_MAX);
  /** Since when this hybrid clock has been too far ahead of the wall clock; Infinity if it is not. */
  #implausibleSinceMs = Number.POSITIVE_INFINITY;

  /** @param skewMsMax The most that a healthy node's clock may differ from the time the nodes agree on. */
  constructor(skewMsMax: number) {
    this.#skewMsMax = skewMsMax;
  }

  /**
   * Returns a timestamp above all that this clock has issued or seen, and above `held`, the key's stored
   * version. The clock itself does not advance to `held`, which may come from a wrong clock.
   */
  next(wallMs: number, held = 0): number {
    this.#last = Math.max(this.#last + 1, stampOf(wallMs));
    return Math.max(this.#last, held + 1);
  }

  /** Like {@link next}, for a write: the stamp is in the lane, and the key never gets it again. */
  nextFor(
    key: string,
    { lane, held }: { readonly lane: VersionLane; readonly held: number },
    wallMs: number,
  ): number {
    this.#last = firstInLane(this.next(wallMs), lane);
    const drawn = this.#ahead.get(key) ?? 0;
    const isInReach = !isTooFarAhead(drawn, { wallMs, skewMsMax: this.#skewMsMax, held });
    const above = isInReach ? Math.max(held, drawn) : held;
    if (this.#last > above) return this.#last;
    const stamp = firstInLane(above + 1, lane);
    this.#ahead.set(key, stamp);
    return stamp;
  }

  /** Whether this hybrid clock is so far ahead of wall time that peers would refuse its timestamps. */
  isImplausible(wallMs: number): boolean {
    return this.#last > this.plausibleMax(wallMs);
  }

  /** Advances the clock to a received timestamp, unless that timestamp is implausibly far ahead. */
  observe(stamp: number, wallMs: number): void {
    if (stamp > this.#last && stamp <= this.plausibleMax(wallMs)) this.#last = stamp;
  }

  /**
   * Resets the hybrid clock to wall time once it has been too far ahead for a second. Going back is safe:
   * other nodes have refused its timestamps. Call it periodically, with the skew-corrected time.
   */
  review(now: Now): void {
    if (this.#last <= this.plausibleMax(now.wallMs)) this.#implausibleSinceMs = Number.POSITIVE_INFINITY;
    else if (this.#implausibleSinceMs === Number.POSITIVE_INFINITY) this.#implausibleSinceMs = now.monoMs;
    else if (now.monoMs - this.#implausibleSinceMs > IMPLAUSIBLE_MS_MAX) this.#last = stampOf(now.wallMs);
  }

  /** The highest stamp that a node with a correct clock can have issued. */
  plausibleMax(wallMs: number): number {
    return stampOf(wallMs + PLAUSIBLE_SKEWS * this.#skewMsMax);
  }
}

/**
 * Whether `stamp` is more than `skewMsMax` ahead of both the wall clock and `held`, the key's stored version.
 * Comparing with `held` lets a write replace a version that came from a wrong clock.
 */
export function isTooFarAhead(
  stamp: number,
  { wallMs, skewMsMax, held }: { readonly wallMs: number; readonly skewMsMax: number; readonly held: number },
): boolean {
  return stamp > stampOf(wallMs + skewMsMax) && stamp > held + skewMsMax * STAMPS_PER_MS;
}
