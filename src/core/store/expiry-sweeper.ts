// Active expiry: a background sweep turns expired values into tombstones, drops old tombstones, and reclaims
// the orphaned records of dropped slots.
//
// There is no timer queue. Each segment has a lower bound on the due times of its records. When that time
// comes, the sweeper walks the whole segment and computes a new bound from the remaining records. That costs
// no bytes per entry, nothing when a TTL is overwritten, and little if values written together expire
// together. If they do not, a segment would be walked once per value, so walks are throttled to about 1 % of
// CPU time in total. The delay only costs memory: readers see a miss from the instant of expiry.
//
// Invalidated entries have no due time. A full scan of all segments finds them, the same scan that reclaims
// orphans. Invalidation rules can be retired only after such a scan, so while rules pile up, each new one
// adds to the scan's budget. That bounds their number however large the store is.

import { type InvalidationTable, RULES_MAX } from "./invalidation-table.ts";
import { CHUNK, DEAD, sizeAt, TOMBSTONE } from "./record-layout.ts";
import type { RecordTable } from "./record-table.ts";
import { FIRST_OFFSET, NONE, type SegmentLog } from "./segment-log.ts";

/** The pause between scans is this times the store's record count. It keeps scans near 1 % of CPU time. */
const REST_MS_PER_RECORD = 0.0015;
/** The same for invalidation scans, which take ten times as long because they read every key. */
const RULES_REST_MS_PER_RECORD = 0.01;
/** How many unexpired records can be visited for one unit of sweep budget. */
const VISITS_PER_UNIT = 32;
/** Beyond this many invalidation rules, a whole scan runs for every {@link RULES_PER_SCAN} new ones. */
const RULES_BACKLOG = 2 * RULES_MAX;
const RULES_PER_SCAN = RULES_MAX / 2;

export interface SweeperHandlers {
  /**
   * Called for an expired record, which it may move or remove. It may also free whole segments, but must not
   * touch other single records.
   */
  onDue(ref: number): void;
  /** Expires the value if a tag or prefix invalidation covers it. The restrictions of `onDue` apply. */
  checkInvalidated(ref: number): void;
}

/** Scans segments incrementally for expired and invalidated records, and for records of dropped slots. */
export class ExpirySweeper {
  readonly #recordTable: RecordTable;
  readonly #log: SegmentLog;
  readonly #handlers: SweeperHandlers;

  /** The segment being scanned for expired records. The fields below hold the state of that scan. */
  #segment = NONE;
  #birth = 0;
  #offset = 0;
  #walkedDueMs = Number.POSITIVE_INFINITY;
  #leftDueMs = Number.POSITIVE_INFINITY;

  /** The next segment of the full scan for invalidated values and dropped slots; `NONE` between scans. */
  #scanAt = NONE;
  #isOrphanScanDue = false;
  /** Whether invalidation rules were added since the last invalidation scan began. */
  #isInvalidationScanDue = false;
  #invalidationScanAtMs = 0;
  #isInvalidationScan = false;
  readonly #rules: InvalidationTable;
  /** {@link InvalidationTable.seq} at the last sweep. */
  #rulesSeq = 0;

  constructor(recordTable: RecordTable, rules: InvalidationTable, handlers: SweeperHandlers) {
    this.#rules = rules;
    this.#recordTable = recordTable;
    this.#log = recordTable.log;
    this.#handlers = handlers;
  }

  /** Schedules a full scan for invalidated values. */
  invalidated(): void {
    this.#isInvalidationScanDue = true;
  }

  /** Schedules a scan of all segments, to free the records of a slot that was dropped. */
  slotOrphaned(): void {
    this.#isOrphanScanDue = true;
  }

  get isScanning(): boolean {
    return this.#isOrphanScanDue || this.#scanAt !== NONE;
  }

  /** Does at most `budget` units of work, unless rules pile up. Expiring one record costs one unit. */
  sweep(wallMs: number, budget: number, versionMax: number): void {
    let units = budget;
    this.#reduceRuleBacklog(wallMs, versionMax);
    if (this.#isInvalidationScanDue && wallMs >= this.#invalidationScanAtMs && !this.isScanning)
      this.#beginInvalidationScan(wallMs);
    while (units > 0 && this.isScanning) units -= this.#scanNext(versionMax);
    while (units > 0 && (this.#isWalking() || this.#choose(wallMs))) units -= this.#walk(wallMs, units);
  }

  #reduceRuleBacklog(wallMs: number, versionMax: number): void {
    // Two scans apply every rule: the rest of the current one, and a new one.
    const scans = Math.min(2, (this.#rules.seq - this.#rulesSeq) / RULES_PER_SCAN);
    this.#rulesSeq = this.#rules.seq;
    for (
      let left = scans * (this.#log.pool.numberEnd + 1);
      left > 0 && this.#rules.size > RULES_BACKLOG;
      left--
    ) {
      if (this.#scanAt === NONE) this.#beginInvalidationScan(wallMs);
      this.#scanNext(versionMax);
    }
  }

  #beginInvalidationScan(wallMs: number): void {
    this.#isInvalidationScanDue = false;
    this.#isInvalidationScan = true;
    this.#scanAt = 0;
    this.#isOrphanScanDue = false;
    this.#invalidationScanAtMs =
      wallMs + Math.floor(this.#recordTable.ledger.total * RULES_REST_MS_PER_RECORD);
    this.#rules.scanBegan();
  }

  /** The earliest time at which the sweeper may have work; `Infinity` for never. Visits every segment. */
  nextDueMs(): number {
    if (this.isScanning) return 0;
    const { dueMs, pool } = this.#log;
    let next = this.#isWalking() ? this.#walkedDueMs : Number.POSITIVE_INFINITY;
    if (this.#isInvalidationScanDue) next = Math.min(next, this.#invalidationScanAtMs);
    for (let segment = 0; segment < pool.numberEnd; segment++) {
      if (dueMs[segment]! < next) next = dueMs[segment]!;
    }
    return next;
  }

  /** Scans the next segment for invalidated values and dropped slots' records. Returns the work done. */
  #scanNext(versionMax: number): number {
    if (this.#scanAt === NONE) {
      this.#scanAt = 0;
      this.#isOrphanScanDue = false;
    }
    const { pool } = this.#log;
    while (this.#scanAt < pool.numberEnd && this.#log.queueOfSegment(this.#scanAt) === 0) this.#scanAt++;
    if (this.#scanAt >= pool.numberEnd) {
      this.#scanAt = NONE;
      if (this.#isInvalidationScan) this.#rules.scanEnded(versionMax);
      this.#isInvalidationScan = false;
      if (!this.#isOrphanScanDue) this.#recordTable.ledger.orphansReclaimed();
      return 1;
    }
    return this.#scanSegment(this.#scanAt++);
  }

  #scanSegment(segment: number): number {
    const words = this.#log.pool.wordsOf(segment);
    const birth = this.#log.birthOf(segment);
    let visits = 0;
    for (let offset = FIRST_OFFSET; offset < this.#log.usedOf(segment); visits++) {
      const at = this.#log.wordAt(segment, offset);
      offset += sizeAt(words, at);
      if ((words[at]! & DEAD) !== 0) continue;
      if (this.#recordTable.isOrphan(words, at)) this.#log.kill(this.#log.refOf(segment, at));
      else if (this.#isInvalidationScan && (words[at]! & (CHUNK | TOMBSTONE)) === 0)
        this.#handlers.checkInvalidated(this.#log.refOf(segment, at));
      else continue;
      if (!this.#log.isCurrent(segment, birth)) break;
    }
    return 1 + visits / VISITS_PER_UNIT;
  }

  #isWalking(): boolean {
    return this.#log.isCurrent(this.#segment, this.#birth);
  }

  /** Starts scanning the segment with the earliest expiry time, if that time has come. */
  #choose(wallMs: number): boolean {
    const { dueMs, pool } = this.#log;
    let first = NONE;
    let firstMs = wallMs + 1;
    for (let segment = 0; segment < pool.numberEnd; segment++) {
      if (dueMs[segment]! >= firstMs) continue;
      first = segment;
      firstMs = dueMs[segment]!;
    }
    this.#segment = first;
    if (first === NONE) return false;
    this.#birth = this.#log.birthOf(first);
    this.#offset = FIRST_OFFSET;
    this.#walkedDueMs = firstMs;
    this.#leftDueMs = Number.POSITIVE_INFINITY;
    // Reset the segment's earliest expiry time. The scan recomputes it, and concurrent writes may lower it.
    dueMs[first] = Number.POSITIVE_INFINITY;
    return true;
  }

  /** Continues the expiry scan of the current segment. Returns the units of budget used. */
  #walk(wallMs: number, budget: number): number {
    const log = this.#log;
    const segment = this.#segment;
    const words = log.pool.wordsOf(segment);
    let units = 0;
    while (this.#isWalking() && this.#offset < log.usedOf(segment)) {
      if (units >= budget) return units;
      const at = log.wordAt(segment, this.#offset);
      const isLive = (words[at]! & (DEAD | CHUNK)) === 0 && !this.#recordTable.isOrphan(words, at);
      const dueMs = isLive ? this.#recordTable.removalDueOf(log.refOf(segment, at)) : 0;
      this.#offset += sizeAt(words, at);
      if (dueMs !== 0 && dueMs <= wallMs) {
        units++;
        this.#handlers.onDue(log.refOf(segment, at));
      } else {
        units += 1 / VISITS_PER_UNIT;
        if (dueMs !== 0 && dueMs < this.#leftDueMs) this.#leftDueMs = dueMs;
      }
    }
    if (this.#isWalking()) this.#finish(wallMs);
    this.#segment = NONE;
    return units;
  }

  #finish(wallMs: number): void {
    const restMs = Math.floor(this.#recordTable.ledger.total * REST_MS_PER_RECORD);
    const { dueMs } = this.#log;
    const next = Math.min(this.#leftDueMs, dueMs[this.#segment]!);
    if (next !== Number.POSITIVE_INFINITY) dueMs[this.#segment] = Math.max(next, wallMs + restMs);
  }
}
