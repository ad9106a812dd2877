// The deduplication table for idempotent retries: a replica records recent operations, so that it recognises
// a retried write and rejects an abandoned attempt.
//
// A client numbers its writes (client, seq) and each try of one write (attempt). A record holds:
// - the version under which the operation was stored here, and by which attempt;
// - the fence: once a retry has asked whether the write was stored, earlier attempts are refused. Otherwise
//   a delayed first attempt could be stored after the replica has answered "this write is unknown".
// A batch of writes that share one version has its own record, linked in a cycle with those of its writes.
// An operation that is stored under a further version gets a further record, and the newest one counts.
//
// The table is bounded, and the oldest operations are dropped first. A caller may retry for any length of
// time, so the table also tracks since when it is complete. A missing record proves nothing about an
// operation that began before then.
//
// Every write costs a lookup and usually a new record on every replica. For speed, the records are kept in a
// circular buffer of typed arrays. Records of one hash are chained from the newest to the oldest, as deflate
// chains its window (RFC 1951, section 4), so dropping the oldest moves nothing.
//
// Invariants:
// 1. The index points to the newest record of each hash, and each record to the previous one of its hash.
// 2. A link to a record that is not older ends the chain: the linked position has been reused.
// 3. A record is created after its operation began. So no operation that began after the creation of the last
//    dropped record has lost its record.

import { mix32 } from "../../base/hashing/hash.ts";
import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { DecidedOperation, RememberedOperation } from "../messages/replicas.ts";
import { BEGUN_UNKNOWN, NO_CLIENT } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";

/** A replica's deduplication record for one client write. */
export interface KnownOperation {
  /** The lowest attempt number that this replica still accepts for the write. */
  readonly fence: number;
  /** The version under which this replica stored the write, or 0. `attempt` says which try stored it. */
  readonly version: number;
  readonly attempt: number;
  /** The write's result, kept to answer retries: for example a counter's new value. */
  readonly number: number;
  /** Whether this replica was in sync, and not still copying data, when it stored the write. */
  readonly wasInSync: boolean;
}

const NOTHING: KnownOperation = Object.freeze({
  fence: 0,
  version: 0,
  attempt: 0,
  number: 0,
  wasInSync: false,
});

// Flags that record how a write reached this replica. A retry uses them to tell whether its unconditional
// write was overwritten by another (`quorum/detect-applied-retry.ts`).
/** An unconditional client write, not a copy or repair of one. */
export const PLAIN = 1;
/** Flag: a coordinator chose the version, higher than any it had stored. Unset if a client chose it. */
export const ABOVE_HELD = 2;
/** Flag: a proposal has built on the version, so a majority held it. */
const DECIDED = 4;

/** The values of the operation ID fields in a message that is not part of a client's write. */
export const NO_OPERATION = Object.freeze({
  opClient: NO_CLIENT,
  opSeq: 0,
  attempt: 0,
  begunAt: BEGUN_UNKNOWN,
});

/** Records are numbered from 1, so that zeroed memory means "no record". */
const NONE = 0;

// Record layout: field offsets in the array of doubles, and in the array of 32-bit words.
const DOUBLES = 4;
const CLIENT = 0;
const SEQ = 1;
/** Field offset of the write's version. It is stored negated if this replica was not in sync then. */
const VERSION = 2;
const NUMBER = 3;
const WORDS = 4;
const FENCE = 0;
const ATTEMPT = 1;
const PREVIOUS = 2;
const NEXT_IN_BATCH = 3;

/** Creation times are kept for this many blocks of records, which costs a thousandth of the table's reach. */
const BLOCKS = 1_024;

type Stored = Omit<KnownOperation, "fence">;
type Batch = Pick<Entry, "opClient" | "opSeq" | "version">;

/** A bounded table of recent writes, by client ID and sequence number. Client IDs are above 0. */
export class DeduplicationTable {
  /**
   * Keeps the hidden class of {@link record}'s argument, with doubles. If V8 began with small integers, the
   * first counter would outdate that class, and optimized code would convert the argument of every later set.
   */
  readonly storedShape: Stored = { version: 0.5, attempt: 0, number: 0.5, wasInSync: false };
  readonly #countMax: number;
  // Allocated at full size, because growing would cause a pause. The OS provides memory only on first use.
  readonly #doubles: Float64Array;
  readonly #words: Uint32Array;
  readonly #marks: Uint8Array;
  readonly #index: Uint32Array;
  readonly #recordsPerBlock: number;
  /** For each block of records: when its newest record was created. */
  readonly #createdMs = new Float64Array(BLOCKS).fill(Number.NEGATIVE_INFINITY);
  /** For each slot: operations that began up to this time may have been stored without a record. */
  readonly #unrecordedUntilMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY);
  #droppedUntilMs = Number.NEGATIVE_INFINITY;
  #nowMs = 0;
  #size = 0;
  #newest = NONE;

  /** @param countMax Records kept; the oldest are forgotten first. */
  constructor(countMax: number) {
    this.#countMax = countMax;
    this.#recordsPerBlock = Math.ceil(countMax / BLOCKS);
    this.#doubles = new Float64Array((1 + countMax) * DOUBLES);
    this.#words = new Uint32Array((1 + countMax) * WORDS);
    this.#marks = new Uint8Array(1 + countMax);
    this.#index = new Uint32Array(2 ** Math.ceil(Math.log2(countMax)));
  }

  get size(): number {
    return this.#size;
  }

  /** Sets the monotonic time at which the following records are created. */
  setTime(nowMs: number): void {
    this.#nowMs = nowMs;
  }

  /** Whether the record of an operation that began at `begunAt` may have been dropped (invariant 3). */
  hasDroppedSince(begunAt: number): boolean {
    return begunAt <= this.#droppedUntilMs;
  }

  /** Whether every operation that began at `begunAt` or later, and was stored in the slot, has a record. */
  isCompleteSince(slot: Slot, begunAt: number): boolean {
    return !this.hasDroppedSince(begunAt) && begunAt > this.#unrecordedUntilMs[slot]!;
  }

  /** Notes that the slot has received operations that get no record. They began by `untilMs`. */
  markUnrecorded(slot: Slot, untilMs: number): void {
    this.#unrecordedUntilMs[slot] = Math.max(this.#unrecordedUntilMs[slot]!, untilMs);
  }

  /** The operation's record; all zeros if the operation is unknown. */
  find(client: number, seq: number): KnownOperation {
    const record = this.#find(client, seq);
    if (record === NONE) return NOTHING;
    const version = this.#doubles[record * DOUBLES + VERSION]!;
    return {
      fence: this.#words[record * WORDS + FENCE]!,
      version: Math.abs(version),
      attempt: this.#words[record * WORDS + ATTEMPT]!,
      number: this.#doubles[record * DOUBLES + NUMBER]!,
      wasInSync: version > 0,
    };
  }

  /** The versions under which the operation was stored here, with their results, from last to first. */
  recordsOf(client: number, seq: number, { withFlag = true } = {}): readonly RememberedOperation[] {
    const records: RememberedOperation[] = [];
    let record = this.#find(client, seq);
    while (record !== NONE) {
      const version = Math.abs(this.#doubles[record * DOUBLES + VERSION]!);
      const number = this.#doubles[record * DOUBLES + NUMBER]!;
      const isDecided = withFlag && (this.#marks[record]! & DECIDED) !== 0;
      if (version > 0) records.push({ version, number, ...(isDecided && { isDecided }) });
      record = this.#find(client, seq, this.#previousOf(record));
    }
    return records;
  }

  /** The flags that record how the write reached this replica; 0 unless it was stored under `version`. */
  flagsOf(client: number, seq: number, version: number): number {
    const record = this.#find(client, seq);
    return this.#isStoredAs(record, version) ? this.#marks[record]! : 0;
  }

  /** Refuses attempts below `attempt` from now on. */
  fence(client: number, seq: number, attempt: number): void {
    if (attempt === 0) return;
    this.#raise(this.#findOrAdd(client, seq) * WORDS + FENCE, attempt);
  }

  /**
   * Records that an attempt of a client's write is stored here under a version. If several attempts stored
   * the same version, the highest attempt number is kept.
   */
  record(client: number, seq: number, stored: Stored, marks = 0): void {
    if (client === 0) return;
    let record = this.#findOrAdd(client, seq);
    const fence = Math.max(this.#words[record * WORDS + FENCE]!, stored.attempt);
    if (!this.#isStoredAs(record, 0) && !this.#isStoredAs(record, stored.version)) {
      this.#words[record * WORDS + NEXT_IN_BATCH] = NONE;
      record = this.#add(client, seq);
    }
    this.#words[record * WORDS + FENCE] = fence;
    this.#raise(record * WORDS + ATTEMPT, stored.attempt);
    this.#doubles[record * DOUBLES + VERSION] = stored.wasInSync ? stored.version : -stored.version;
    this.#marks[record]! |= marks;
    // Keep a recorded result if the new one is 0. An expired counter may be resent as a tombstone, giving 0.
    if (stored.number !== 0) this.#doubles[record * DOUBLES + NUMBER] = stored.number;
  }

  /** Notes that a majority has held this version of a write, or of a batch and its writes. */
  markDecided({ opClient, opSeq, version }: Batch): void {
    let record = this.#find(opClient, opSeq);
    while (record !== NONE && this.#isStoredAs(record, version) && (this.#marks[record]! & DECIDED) === 0) {
      this.#marks[record]! |= DECIDED;
      record = this.#words[record * WORDS + NEXT_IN_BATCH]!;
    }
  }

  /** Notes which writes make up a batch. The batch and the writes must just have been recorded. */
  link(batch: Batch, operations: readonly DecidedOperation[]): void {
    const first = this.#find(batch.opClient, batch.opSeq);
    let last = first;
    for (const { opClient, opSeq } of operations) {
      const record = this.#find(opClient, opSeq);
      this.#words[last * WORDS + NEXT_IN_BATCH] = record;
      last = record;
    }
    this.#words[last * WORDS + NEXT_IN_BATCH] = first;
  }

  /** The writes that make up this version of a batch, in order. Empty unless all are still recorded. */
  operationsOf({ opClient, opSeq, version }: Batch): readonly DecidedOperation[] {
    const first = this.#find(opClient, opSeq);
    const operations: DecidedOperation[] = [];
    let record = first;
    while (record !== NONE && this.#isStoredAs(record, version) && operations.length < this.#size) {
      record = this.#words[record * WORDS + NEXT_IN_BATCH]!;
      if (record === first) return operations;
      operations.push({
        opClient: this.#doubles[record * DOUBLES + CLIENT]!,
        opSeq: this.#doubles[record * DOUBLES + SEQ]!,
        attempt: this.#words[record * WORDS + ATTEMPT]!,
        number: this.#doubles[record * DOUBLES + NUMBER]!,
      });
    }
    return [];
  }

  /** Forgets that the write was stored, after no majority accepted it. Its old attempts are still refused. */
  retract(client: number, seq: number, version: number): void {
    const record = this.#find(client, seq);
    if (record !== NONE && this.#isStoredAs(record, version)) this.#clearVersion(record);
  }

  #isStoredAs(record: number, version: number): boolean {
    return Math.abs(this.#doubles[record * DOUBLES + VERSION]!) === version;
  }

  #clearVersion(record: number): void {
    this.#doubles[record * DOUBLES + VERSION] = 0;
    this.#doubles[record * DOUBLES + NUMBER] = 0;
    this.#words[record * WORDS + ATTEMPT] = 0;
    this.#words[record * WORDS + NEXT_IN_BATCH] = NONE;
    this.#marks[record] = 0;
  }

  #raise(word: number, attempt: number): void {
    if (attempt > this.#words[word]!) this.#words[word] = attempt;
  }

  /** The position of the operation's newest record, or `NONE`. Searches the hash chain from `start`. */
  #find(client: number, seq: number, start: number = this.#index[this.#bucketOf(client, seq)]!): number {
    let record = start;
    while (record !== NONE) {
      const at = record * DOUBLES;
      if (this.#doubles[at + SEQ] === seq && this.#doubles[at + CLIENT] === client) break;
      record = this.#previousOf(record);
    }
    return record;
  }

  #previousOf(record: number): number {
    const before = this.#words[record * WORDS + PREVIOUS]!;
    return this.#ageOf(before) > this.#ageOf(record) ? before : NONE;
  }

  /** How many records were added after this record. */
  #ageOf(record: number): number {
    return this.#newest - record + (record > this.#newest ? this.#countMax : 0);
  }

  #findOrAdd(client: number, seq: number): number {
    const known = this.#find(client, seq);
    return known === NONE ? this.#add(client, seq) : known;
  }

  #add(client: number, seq: number): number {
    const record = this.#newest === this.#countMax ? 1 : this.#newest + 1;
    if (this.#size === this.#countMax) this.#forget(record);
    const block = Math.floor((record - 1) / this.#recordsPerBlock);
    if (block * this.#recordsPerBlock === record - 1) this.#droppedUntilMs = this.#createdMs[block]!;
    this.#createdMs[block] = this.#nowMs;
    const bucket = this.#bucketOf(client, seq);
    this.#doubles[record * DOUBLES + CLIENT] = client;
    this.#doubles[record * DOUBLES + SEQ] = seq;
    this.#words[record * WORDS + PREVIOUS] = this.#index[bucket]!;
    this.#index[bucket] = record;
    this.#newest = record;
    this.#size++;
    return record;
  }

  /** Drops the oldest record. It is the last of its hash chain, so no other record must be relinked. */
  #forget(record: number): void {
    const at = record * DOUBLES;
    const bucket = this.#bucketOf(this.#doubles[at + CLIENT]!, this.#doubles[at + SEQ]!);
    if (this.#index[bucket] === record) this.#index[bucket] = NONE;
    this.#clearVersion(record);
    this.#words[record * WORDS + FENCE] = 0;
    this.#size--;
  }

  #bucketOf(client: number, seq: number): number {
    return hashOf(client, seq) & (this.#index.length - 1);
  }
}

/**
 * Hashes an operation ID. Runs of 256 sequence numbers from one client get adjacent buckets, which is good
 * for the CPU cache. The other bits are mixed, so that clients at the same sequence number do not collide.
 */
function hashOf(client: number, seq: number): number {
  const group = (seq >>> 8) ^ Math.imul(client >>> 0, 0x9e3779b1) ^ Math.floor(client / 0x1_0000_0000);
  return (mix32(group) + (seq & 0xff)) | 0;
}
