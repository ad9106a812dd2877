// Chooses the queue whose oldest segment is evicted next.
//
// Ordinary values follow S3-FIFO (Yang et al., SOSP 2023): the small queue has the turn while it holds over a
// tenth of both queues, and otherwise the main queue. In the paper, only new arrivals push values out of the
// main queue. Values that nobody reads would then stay for good while no new value is read soon after its
// write. So the main queue also gets a turn now and then. That turn spares a segment until the store's size
// was written after it: LRU would keep its values as long.
//
// Values that cannot be loaded again, such as sessions, are *marked*, and have a small and a main queue of
// their own. Unlike pinning, that needs no quota and fails no write. The rules are:
//
// 1. A marked value never fares worse than an ordinary one with the same use. A marked queue passes its turn
//    to the ordinary queue of its kind, unless all of its oldest segment is much older.
// 2. Marked values that were used once do not push out values in use. They give way to the main queue, unless
//    that has to make up for its own growth. So they outlast cached values, but a flood evicts only itself.
// 3. The marked main queue gets no turn until marked values hold most of the evictable bytes.
//
// Counters and short values that are set only if absent are *sheltered*, unless the caller has chosen. There
// may be one for every visitor, so they must not compete with sessions. They use the ordinary queues, and
// move to the *shelter*, a FIFO queue, where an ordinary value would be evicted.
//
// 4. The shelter has the turn while it exceeds its share. So sheltered values outlast cached ones, and a
//    flood of them takes only that share more than a flood of cached values does.
// 5. The shelter counts towards the share that rule 2 leaves to values that were used once. It gives way
//    before the marked ones do, unless those are a flood beyond that share.

import {
  LAST_MAIN,
  LAST_SMALL,
  MAIN,
  NONE,
  type Queue,
  type SegmentLog,
  SHELTER,
  SMALL,
} from "./segment-log.ts";

/** The small queue's share of the bytes that it divides with the main queue. */
export const SMALL_SHARE = 0.1;
/** The share for rule 3. With much more, marked values that are no longer used would starve the others. */
const LAST_SHARE = 0.75;
/** Rule 2 leaves this share to marked values that were not used again, as a lock or an idempotency key. */
const LAST_SMALL_SHARE = 0.2;
/** The share for rule 4. Counters without a TTL can take it from cached values for good. */
const SHELTER_SHARE = 0.1;
/** A flood has ended when ordinary values of this share of the store have arrived without a marked one. */
const QUIET_SHARE = 1 / 8;
/** The main queue counts as growing if it takes this share of the small queue's segments. */
const GROWTH_MIN = 1 / 64;
/** The factor for rule 1. It leaves a margin, because compaction can move a record back in its queue. */
const AGE_FACTOR = 2;
/** In a flood, the main queue earns this many turns by growing one segment: not every turn frees one. */
const TURNS_PER_SEGMENT = 4;
/** It saves up no more turns than this. A longer run would use up the counts of values in use. */
const TURNS_SAVED_MAX = 8;
/**
 * The slowest pace of eviction in the main queue: its present size, while the small queues evict this many
 * times the store's contents. With half as many, a small store loses two points of hit ratio.
 */
const TURNOVERS_PER_PASS_MAX = 8;

export class EvictionOrder {
  readonly #log: SegmentLog;
  /** How many segments in a row were evicted from the small queues. */
  #smallTurns = 0;
  /** The bytes of new ordinary values since the last new marked one. */
  #quietBytes = 0;
  /** The size of the main queue at the last turn, and the turns that its growth has earned. */
  #mainBytes = 0;
  #mainTurns = 0;
  #wasSmall = false;
  /** Whether the small queue's last turn has made the main queue grow. */
  #isMainGrowing = false;

  constructor(log: SegmentLog) {
    this.#log = log;
  }

  get evictableBytes(): number {
    const log = this.#log;
    const marked = log.liveBytes(LAST_SMALL) + log.liveBytes(LAST_MAIN);
    return log.liveBytes(SMALL) + log.liveBytes(MAIN) + log.liveBytes(SHELTER) + marked;
  }

  /** Call when a value is stored that has not been used yet. */
  arrived(queue: Queue, bytes: number): void {
    if (queue === LAST_SMALL) this.#quietBytes = 0;
    else if (queue === SMALL || queue === MAIN) this.#quietBytes += bytes;
  }

  /** Returns the segment to evict, and counts the turn; {@link NONE} if nothing is evictable. */
  next(): number {
    const log = this.#log;
    if (log.liveBytes(SHELTER) > this.evictableBytes * SHELTER_SHARE) return log.oldest(SHELTER);
    const growth = Math.max(0, log.liveBytes(MAIN) - this.#mainBytes) / log.pool.segmentBytes;
    this.#mainBytes = log.liveBytes(MAIN);
    this.#mainTurns = Math.min(TURNS_SAVED_MAX, this.#mainTurns + growth * TURNS_PER_SEGMENT);
    if (this.#wasSmall) this.#isMainGrowing = growth > GROWTH_MIN;
    const queue = this.#isMainOverdue() ? MAIN : this.#dueQueue();
    this.#wasSmall = queue === SMALL;
    if (queue === MAIN) this.#mainTurns = Math.max(0, this.#mainTurns - 1);
    this.#smallTurns = queue === MAIN || queue === LAST_MAIN ? 0 : this.#smallTurns + 1;
    return log.oldest(queue);
  }

  #isMainOverdue(): boolean {
    const log = this.#log;
    const mainShare = log.liveBytes(MAIN) / (this.evictableBytes - log.liveBytes(LAST_MAIN));
    const hasTurn = this.#smallTurns * mainShare >= TURNOVERS_PER_PASS_MAX;
    return hasTurn && log.ageOf(log.oldest(MAIN)) >= log.pool.countMax;
  }

  #dueQueue(): Queue {
    const log = this.#log;
    const [small, main] = [log.liveBytes(SMALL), log.liveBytes(MAIN)];
    const [lastSmall, lastMain] = [log.liveBytes(LAST_SMALL), log.liveBytes(LAST_MAIN)];
    const hasSurplus = lastSmall > this.evictableBytes * LAST_SMALL_SHARE;
    const shelter = log.liveBytes(SHELTER);
    const isCrowded = lastSmall + shelter > this.evictableBytes * LAST_SMALL_SHARE;
    if (lastSmall + lastMain > this.evictableBytes * LAST_SHARE) {
      if (hasSurplus) return this.#firstOf(SMALL, LAST_SMALL);
      if (small > (small + main + lastMain) * SMALL_SHARE) return SMALL;
      return isCrowded ? SHELTER : this.#firstOf(MAIN, LAST_MAIN);
    }
    if (small > (small + main + shelter) * SMALL_SHARE) return SMALL;
    const isFlooded = this.#quietBytes < log.pool.countMax * log.pool.segmentBytes * QUIET_SHARE;
    if (!isCrowded || (isFlooded ? this.#mainTurns >= 1 : this.#isMainGrowing)) return MAIN;
    if (isFlooded && hasSurplus) return this.#firstOf(SMALL, LAST_SMALL);
    // The small queue hovers around its share, which must not cost marked values. Nor must the shelter.
    if (small > ((small + main) * SMALL_SHARE) / 2) return SMALL;
    return shelter > 0 ? SHELTER : this.#firstOf(SMALL, LAST_SMALL);
  }

  /** See rule 1. The marked queue must not be empty. */
  #firstOf(ordinary: Queue, marked: Queue): Queue {
    const log = this.#log;
    if (log.oldest(ordinary) === NONE) return marked;
    const age = log.ageOfNewestIn(log.oldest(marked));
    return age > AGE_FACTOR * log.ageOf(log.oldest(ordinary)) ? marked : ordinary;
  }
}
