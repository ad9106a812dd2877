// Incremental compaction and eviction. The reclaimer empties one segment at a time, record by record, so that
// the cost is amortised over many calls.
//
// It empties a segment in one of two ways:
// - Compaction: the live records move to a receiving segment of the same queue and about the
//   same age, which frees the dead bytes. Preferred when it frees enough, because eviction lowers the hit
//   ratio.
// - Eviction by S3-FIFO, of the segment that `eviction-order.ts` names: used values move to the main queue.
//   The rest are evicted or move to the shelter, and the ghost queue remembers those evicted from there or
//   from a small queue. The queues of pinned entries, locks and transactions are only ever compacted.
//
// A load is stored only over its placeholder, which nobody reads. So a recent one goes round the small queue
// again: otherwise the first rows of a list would evict the placeholders of the others. Loads that find
// nothing leave theirs behind, so in the long run at most half of the bytes that leave that queue go round.
//
// Expired values are evicted like any others; the sweeper is what turns them into tombstones.

import { assert } from "../../base/assert.ts";
import { VALUE_FORMAT } from "../messages/values.ts";
import { isSheltered } from "../shared/entry-metadata.ts";
import { EvictionOrder, SMALL_SHARE } from "./eviction-order.ts";
import { GhostQueue } from "./ghost-queue.ts";
import { CHUNK, DEAD, formatAt, hashAt, setUsesAt, sizeAt, USES_MAX, usesAt } from "./record-layout.ts";
import type { RecordTable } from "./record-table.ts";
import {
  FIRST_OFFSET,
  LAST_MAIN,
  LAST_SMALL,
  MAIN,
  NONE,
  SHELTER,
  SMALL,
  TOMBSTONES,
} from "./segment-log.ts";
import type { SegmentPool } from "./segment-pool.ts";

/** Compaction starts when this share of the log's bytes belongs to deleted or overwritten records. */
const DEAD_SHARE_MIN = 0.1;
/** Compact a segment only if this share of it is reclaimable. A smaller gap may be just its unused tail. */
const GAIN_MIN = 0.125;
/** The fixed cost of moving one record, for updating the index, as an equivalent number of bytes copied. */
const RECORD_COST = 256;
/**
 * Bounds the search for a value to evict. At first only values with a use count of 0 are evicted, and the
 * others are moved. Each time this many bytes were moved (about a millisecond), that threshold rises by 1.
 */
const COST_PER_USE = 2 ** 20;
/**
 * The same for the marked small queue, whose cost is counted apart. A new session that was read would
 * otherwise be evicted because ordinary values of the same use were spared just before.
 */
const LAST_SMALL_COST_PER_USE = 4 * COST_PER_USE;
/** Filling the shelter frees nothing. A search that has added this much to it evicts such values instead. */
const SHELTER_GROWTH_BYTES_MAX = 2 ** 20;
/** The most segments compacted in a row before eviction starts, because compaction may free nothing. */
const COMPACTIONS_MAX = 4;
/** If this many compactions in a row free no segment, the gaps are only the unused tails of segments. */
const FUTILE_COMPACTIONS_MAX = 128;

export interface ReclaimerHandlers {
  /** Called for an evicted value, before its record is removed. */
  onEvicted(ref: number): void;
  /** Called when a value's use count falls to 0. Unless read again, the value is evicted with its segment. */
  onIdle(ref: number): void;
  /** Whether the record is the placeholder of a load that may well be running. */
  isLoading(ref: number): boolean;
  /** Called before an entry's record moves to another segment. */
  onMoving(ref: number): void;
  /**
   * Drops a tombstone early. To keep the key deleted, the slot then rejects new keys up to the tombstone's
   * version.
   */
  dropTombstone(ref: number): void;
}

/** Which records of an evicted segment are moved instead. */
interface Policy {
  /** Values with a higher use count are moved. */
  readonly usesEvicted: number;
  /** False once a search for room has taken long, as it does if the small queue holds only placeholders. */
  readonly sparesLoads: boolean;
  readonly shelters: boolean;
}

/** Frees segments by compaction or S3-FIFO eviction. */
export class SegmentReclaimer {
  readonly #recordTable: RecordTable;
  readonly #pool: SegmentPool;
  readonly #handlers: ReclaimerHandlers;
  readonly ghosts = new GhostQueue();
  readonly order: EvictionOrder;

  #victim = NONE;
  #birth = 0;
  #offset = 0;
  #isEvicting = false;
  /** The bytes of spared placeholders, less those of the records that have left the small queue since. */
  #sparedBytes = 0;
  /** For this many more segments, compaction takes smaller gaps, however little of the log is dead. */
  #extraCompactions = 0;
  /** The segment from which tombstones are dropped, oldest first, when they take too much memory. */
  #dropSegment = NONE;
  #dropBirth = 0;
  #dropOffset = 0;

  constructor(recordTable: RecordTable, handlers: ReclaimerHandlers) {
    this.#recordTable = recordTable;
    this.#pool = recordTable.log.pool;
    this.#handlers = handlers;
    this.order = new EvictionOrder(recordTable.log);
  }

  /**
   * Slots that move away leave a gap in every segment, and the last tenth of the memory would stay unused.
   * Unlike the gaps of overwrites, these do not recur, so they are worth one pass.
   */
  slotDropped(): void {
    this.#extraCompactions = this.#pool.inUse;
  }

  /** Compacts or evicts about `cost` bytes. Stops early once `freeGoal` segments are free. */
  work(cost: number, { freeGoal = Number.POSITIVE_INFINITY } = {}): void {
    let rest = cost;
    while (rest > 0 && this.#pool.freeCount < freeGoal && (this.#hasVictim() || this.#choose(false)))
      rest -= this.#empty(rest, { usesEvicted: 0, sparesLoads: true, shelters: true });
  }

  /** Works until `segments` segments are free. Returns false if that is impossible. */
  free(segments: number): boolean {
    const { log } = this.#recordTable;
    const shelterBytesMax = log.liveBytes(SHELTER) + SHELTER_GROWTH_BYTES_MAX;
    let [cost, lastSmallCost] = [0, 0];
    let futile = 0;
    let freeMax = this.#pool.freeCount;
    const roundsMax = COMPACTIONS_MAX + (USES_MAX + 2) * (this.#pool.inUse + segments);
    for (let round = 0; this.#pool.freeCount < segments; round++) {
      if (round >= roundsMax || futile >= FUTILE_COMPACTIONS_MAX) return false;
      if (!this.#hasVictim() && !this.#choose(round >= COMPACTIONS_MAX)) return false;
      const isLastSmall = log.queueOfSegment(this.#victim) === LAST_SMALL;
      const usesEvicted = Math.floor(
        isLastSmall ? lastSmallCost / LAST_SMALL_COST_PER_USE : cost / COST_PER_USE,
      );
      const sparesLoads = usesEvicted === 0 && round < this.#pool.inUse;
      const shelters = log.liveBytes(SHELTER) < shelterBytesMax;
      const work = this.#empty(Number.POSITIVE_INFINITY, { usesEvicted, sparesLoads, shelters });
      if (isLastSmall) lastSmallCost += work;
      else cost += work;
      futile = this.#isEvicting || this.#pool.freeCount > freeMax ? 0 : futile + 1;
      freeMax = Math.max(freeMax, this.#pool.freeCount);
    }
    return true;
  }

  /** Drops the oldest tombstones until the rest fit in `bytesMax`. Amortised constant cost. */
  dropTombstonesBeyond(bytesMax: number): void {
    const { log } = this.#recordTable;
    while (log.liveBytes(TOMBSTONES) > bytesMax) {
      const segment = log.oldest(TOMBSTONES);
      assert(segment !== NONE, "a segment of tombstones");
      if (segment !== this.#dropSegment || log.birthOf(segment) !== this.#dropBirth) {
        this.#dropSegment = segment;
        this.#dropBirth = log.birthOf(segment);
        this.#dropOffset = FIRST_OFFSET;
      }
      assert(this.#dropOffset < log.usedOf(segment), "a live tombstone in the segment");
      const words = this.#pool.wordsOf(segment);
      const at = log.wordAt(segment, this.#dropOffset);
      this.#dropOffset += sizeAt(words, at);
      if ((words[at]! & DEAD) !== 0) continue;
      const ref = log.refOf(segment, at);
      if (this.#recordTable.isOrphan(words, at)) log.kill(ref);
      else this.#handlers.dropTombstone(ref);
    }
  }

  #hasVictim(): boolean {
    return this.#recordTable.log.isCurrent(this.#victim, this.#birth);
  }

  /** Picks the next segment to empty. */
  #choose(mustEvict: boolean): boolean {
    return (
      (!mustEvict && this.#maybeCompact(this.#extraCompactions > 0 ? GAIN_MIN / 2 : GAIN_MIN)) ||
      this.#maybeEvict() ||
      this.#maybeCompact(0.01) ||
      this.#maybeDropTombstones()
    );
  }

  #maybeCompact(gainMin: number): boolean {
    if (!this.#mayMove()) return false;
    const { log, index } = this.#recordTable;
    const { segmentBytes } = this.#pool;
    const dead = log.deadBytes;
    const logBytes = (this.#pool.inUse - index.pageCount) * segmentBytes;
    if (dead < segmentBytes || (gainMin >= DEAD_SHARE_MIN && dead < logBytes * DEAD_SHARE_MIN)) return false;
    const emptiest = log.emptiest();
    if (emptiest === NONE || log.liveOf(emptiest) > segmentBytes * (1 - gainMin)) return false;
    return this.#begin(emptiest, false);
  }

  #maybeEvict(): boolean {
    const segment = this.order.next();
    return segment !== NONE && this.#begin(segment, true);
  }

  #maybeDropTombstones(): boolean {
    const oldest = this.#recordTable.log.oldest(TOMBSTONES);
    return oldest !== NONE && this.#begin(oldest, true);
  }

  #begin(segment: number, isEvicting: boolean): boolean {
    const { log } = this.#recordTable;
    log.close(segment);
    this.#extraCompactions = Math.max(0, this.#extraCompactions - 1);
    this.#victim = segment;
    this.#birth = log.birthOf(segment);
    this.#offset = FIRST_OFFSET;
    this.#isEvicting = isEvicting;
    return true;
  }

  /** Continues emptying the chosen segment, and returns the work done. */
  #empty(budget: number, policy: Policy): number {
    const { log } = this.#recordTable;
    const segment = this.#victim;
    const words = this.#pool.wordsOf(segment);
    let cost = 0;
    while (cost < budget && this.#hasVictim() && this.#offset < log.usedOf(segment)) {
      const at = log.wordAt(segment, this.#offset);
      const size = sizeAt(words, at);
      this.#offset += size;
      cost += 16;
      if ((words[at]! & DEAD) !== 0) continue;
      cost += size + RECORD_COST;
      this.#dispose(log.refOf(segment, at), words, at, policy);
    }
    return Math.max(cost, 1);
  }

  #dispose(ref: number, words: Int32Array, at: number, { usesEvicted, sparesLoads, shelters }: Policy): void {
    const { log } = this.#recordTable;
    if (this.#recordTable.isOrphan(words, at)) {
      log.kill(ref);
      return;
    }
    const queue = log.queueOf(ref);
    const mayMove = this.#mayMove();
    const isChunk = (words[at]! & CHUNK) !== 0;
    if (!this.#isEvicting) {
      if (mayMove && !isChunk) this.#handlers.onMoving(ref);
      if (mayMove) this.#recordTable.move(ref, queue, this.#victim);
      else this.#victim = NONE;
      return;
    }
    if (queue === TOMBSTONES) {
      this.#handlers.dropTombstone(ref);
      return;
    }
    const entry = isChunk ? this.#recordTable.ownerOf(ref) : ref;
    const entryWords = log.wordsOf(entry);
    const entryAt = log.wordOf(entry);
    const uses = usesAt(entryWords, entryAt);
    const maySpare = sparesLoads && queue === SMALL && uses === 0 && mayMove && !isChunk;
    const size = sizeAt(words, at);
    if (
      maySpare &&
      this.#handlers.isLoading(ref) &&
      this.#sparedBytes < SMALL_SHARE * this.#ordinaryBytes()
    ) {
      this.#sparedBytes += size;
      this.#handlers.onMoving(ref);
      this.#recordTable.move(ref, SMALL, undefined);
      return;
    }
    if (queue === SMALL) this.#sparedBytes = Math.max(0, this.#sparedBytes - size);
    // A write intent in place stays until its transaction ends.
    const isKept = this.#recordTable.isIntent(entry);
    if (isKept && !mayMove) {
      this.#victim = NONE;
      return;
    }
    if (!isKept && (uses <= usesEvicted || !mayMove)) {
      const mayShelter = shelters && mayMove && (queue === SMALL || queue === MAIN);
      if (mayShelter && this.#isSheltered(entry)) {
        if (!isChunk) this.#handlers.onMoving(ref);
        this.#recordTable.move(ref, SHELTER, undefined);
      } else this.evict(entry);
      return;
    }
    if (!isChunk) this.#handlers.onMoving(ref);
    const moved = this.#recordTable.move(
      ref,
      queue === LAST_SMALL || queue === LAST_MAIN ? LAST_MAIN : MAIN,
      undefined,
    );
    if (isChunk || isKept) return;
    setUsesAt(log.wordsOf(moved), log.wordOf(moved), uses - 1);
    if (uses === 1) this.#handlers.onIdle(moved);
  }

  #isSheltered(entry: number): boolean {
    const { log } = this.#recordTable;
    const isPacked = formatAt(log.wordsOf(entry), log.wordOf(entry)) === VALUE_FORMAT.msgpack;
    return isPacked && isSheltered(this.#recordTable.valuePrefixOf(entry));
  }

  /** Whether there is a free segment to move a record to. If not, the record cannot be kept. */
  #mayMove(): boolean {
    return this.#pool.freeCount > 0 || this.#pool.hasReserve;
  }

  evict(ref: number): void {
    const { log } = this.#recordTable;
    const queue = log.queueOf(ref);
    const hash = hashAt(log.wordsOf(ref), log.wordOf(ref));
    const bytes = this.order.evictableBytes;
    this.#handlers.onEvicted(ref);
    this.#recordTable.remove(ref);
    if (queue !== SMALL && queue !== LAST_SMALL && queue !== SHELTER) return;
    this.ghosts.resize(this.#recordTable.ledger.total);
    this.ghosts.remember(hash, { share: 1 - this.order.evictableBytes / bytes });
  }

  #ordinaryBytes(): number {
    const { log } = this.#recordTable;
    return log.liveBytes(SMALL) + log.liveBytes(MAIN);
  }
}
