// The index of the off-heap store: one small hash table per slot, from a key's 32-bit hash to its record's
// reference. So listing, dropping or growing a slot costs in proportion to that slot, and there is no long
// rehash pause.
//
// Tables use open addressing with linear probing. A bucket is two words, the reference (0: empty) and the
// full hash, so that a miss, a resize or a delete reads no record. Tables are slab-allocated from pages,
// which are segments of the pool; a page holds tables of one size class. A slot that outgrows the largest
// table (keys that share a hash tag) gets a directory instead: 2^depth tables chosen by the top bits of the
// hash, split one at a time (extendible hashing, Fagin et al. 1979).
//
// Invariants:
// 1. A table has at least one empty bucket; an entry lies between its home bucket and the next empty one.
// 2. A page is in the list of its size class if and only if it has a free place for a table.

import { assert } from "../../base/assert.ts";
import { SLOT_COUNT } from "../../base/ids.ts";
import type { SegmentPool } from "./segment-pool.ts";

const NONE = -1;
const BUCKET_WORDS = 2;
const HASHES = 2 ** 32;
/** Markers used in place of a size class: the slot has no hash table, or it has a directory of several. */
const NO_TABLE = 255;
const IN_DIRECTORY = 254;
/** The most buckets in one hash table. This keeps a resize short: about 20 microseconds. */
const CAPACITY_MAX = 2048;
/** A slot has at most 2^14 hash tables. Beyond that, {@link SlotIndex.hasRoom} returns false. */
const DEPTH_MAX = 14;
const LOAD_MAX = 0.8;
const LOAD_MIN = 0.2;
/** Initial size of the per-table arrays: one table per slot, plus some for directories. */
const TABLES_AT_FIRST = SLOT_COUNT + 64;

interface Directory {
  depth: number;
  tables: Int32Array;
}

/** Maps a slot and a key hash to record references. */
export class SlotIndex {
  readonly #pool: SegmentPool;
  readonly #pageBuckets: number;
  /** Buckets per table for each size class: 4, 6, 8, 12 and so on. The largest table fits in a segment. */
  readonly #capacities: Int32Array;
  /**
   * Three arrays, indexed by hash table number, hold each table's address, size class and entry count. Table
   * n belongs to hash slot n; higher numbers are the tables of slots that need several. Every read uses the
   * first two arrays, which are small enough to stay in the CPU cache.
   */
  #addresses = new Int32Array(TABLES_AT_FIRST);
  #classes = new Uint8Array(TABLES_AT_FIRST).fill(NO_TABLE);
  #counts = new Uint16Array(TABLES_AT_FIRST);
  /** By table: how many leading hash bits its entries share (local depth in extendible hashing). */
  #depths = new Uint8Array(TABLES_AT_FIRST);
  #tableCount: number = SLOT_COUNT;
  readonly #freeTables: number[] = [];
  readonly #directories: (Directory | undefined)[] = [];
  readonly #freeDirectories: number[] = [];

  /**
   * State of the slab allocator for hash tables, indexed by page. For each page: the number of tables in use,
   * the head of its free list, its first unused position, and its neighbours in the list of pages of its size
   * class. Positions are word indexes in the page's buffer.
   */
  readonly #pageTaken: Int32Array;
  readonly #pageFree: Int32Array;
  readonly #pageUnused: Int32Array;
  readonly #pageNext: Int32Array;
  readonly #pageBefore: Int32Array;
  /** By size class: the first page that has room for another table. */
  readonly #pages: Int32Array;
  #pageCount = 0;

  /** These fields record where the last lookup stopped, so that {@link next} can continue from there. */
  #soughtTable = NONE;
  #soughtHash = 0;
  #soughtAt = 0;

  /** This and the next two fields locate the hash table that `#open` last selected. */
  #words: Int32Array = new Int32Array(0);
  #offset = 0;
  #capacity = 0;
  /** Scratch space for sorting a table: each bucket's hash and number, packed into one number. */
  readonly #ranks = new Float64Array(CAPACITY_MAX);

  constructor(pool: SegmentPool) {
    this.#pool = pool;
    this.#pageBuckets = pool.segmentBytes / (4 * BUCKET_WORDS);
    this.#capacities = capacitiesUpTo(Math.min(CAPACITY_MAX, this.#pageBuckets));
    this.#pageTaken = new Int32Array(pool.numberMax);
    this.#pageFree = new Int32Array(pool.numberMax);
    this.#pageUnused = new Int32Array(pool.numberMax);
    this.#pageNext = new Int32Array(pool.numberMax);
    this.#pageBefore = new Int32Array(pool.numberMax);
    this.#pages = new Int32Array(this.#capacities.length).fill(NONE);
  }

  /** How many segments the index uses for its hash tables. */
  get pageCount(): number {
    return this.#pageCount;
  }

  /** The address of the first record with this key hash, or 0. {@link next} finds further ones. */
  seek(slot: number, hash: number): number {
    const table = this.#tableOf(slot, hash);
    if (table === NONE) return 0;
    return this.#scan(table, hash, homeOf(hash, this.#capacityOf(table)));
  }

  /** The next record address for the hash of the last {@link seek}, or 0. The index must be unchanged. */
  next(): number {
    return this.#scan(this.#soughtTable, this.#soughtHash, this.#soughtAt);
  }

  #scan(table: number, hash: number, from: number): number {
    const address = this.#addresses[table]!;
    const words = this.#pool.wordsAt(address);
    const offset = this.#pool.wordOf(address);
    const capacity = this.#capacityOf(table);
    for (let at = from; ; ) {
      const bucket = offset + at * BUCKET_WORDS;
      const ref = words[bucket]!;
      if (ref === 0) return 0;
      at = at + 1 === capacity ? 0 : at + 1;
      if (words[bucket + 1] !== hash) continue;
      this.#soughtTable = table;
      this.#soughtHash = hash;
      this.#soughtAt = at;
      return ref;
    }
  }

  /** Whether {@link insert} would succeed. False only with millions of keys in a slot, or many collisions. */
  hasRoom(slot: number, hash: number): boolean {
    const table = this.#tableOf(slot, hash);
    if (table === NONE) return true;
    const { length } = this.#capacities;
    if (this.#classes[table]! < length - 1) return true;
    if (this.#counts[table]! + 1 <= this.#limitOf(table)) return true;
    return this.#canSplit(table);
  }

  /** Presizes an empty slot's hash table for `count` entries. The pool must have two free segments. */
  maybeBegin(slot: number, count: number): void {
    if (this.#classes[slot] !== NO_TABLE) return;
    const cls = this.#capacities.findIndex((capacity) => Math.floor(capacity * LOAD_MAX) >= count);
    this.#begin(slot, cls === NONE ? this.#capacities.length - 1 : cls, 0);
  }

  /** Adds a record address. The caller has checked {@link hasRoom}, and keeps two pool segments free. */
  insert(slot: number, hash: number, ref: number): void {
    let table = this.#tableOf(slot, hash);
    if (table === NONE) {
      table = slot;
      this.#begin(table, 0, 0);
    }
    while (this.#counts[table]! + 1 > this.#limitOf(table)) {
      const cls = this.#classes[table]!;
      if (cls + 1 < this.#capacities.length) this.#resize(table, cls + 1);
      else {
        assert(this.#canSplit(table), "room in the index");
        this.#split(slot, hash, table);
        table = this.#tableOf(slot, hash);
      }
    }
    this.#put(table, hash, ref);
  }

  /** Updates the index after a record moved from address `before` to `ref`. */
  replace(slot: number, hash: number, before: number, ref: number): void {
    const bucket = this.#bucketOf(slot, hash, before);
    this.#words[bucket] = ref;
  }

  remove(slot: number, hash: number, ref: number): void {
    const table = this.#tableOf(slot, hash);
    const bucket = this.#bucketOf(slot, hash, ref);
    this.#closeGap((bucket - this.#offset) / BUCKET_WORDS);
    const count = this.#counts[table]! - 1;
    this.#counts[table] = count;
    if (count === 0 && table === slot) this.#freeTable(table);
    else this.#maybeShrink(table, count);
  }

  /** Removes all references of a slot. The cost depends on its tables, not its entries. */
  dropSlot(slot: number): void {
    for (const table of this.#tablesOf(slot)) this.#freeTable(table);
    if (this.#classes[slot] !== IN_DIRECTORY) return;
    const directory = this.#addresses[slot]!;
    this.#directories[directory] = undefined;
    this.#freeDirectories.push(directory);
    this.#classes[slot] = NO_TABLE;
  }

  /** All references of a slot, in no particular order. The index must not change during the iteration. */
  *refs(slot: number): Generator<number, void> {
    for (const refs of this.refsByTable(slot)) for (const ref of refs) yield ref;
  }

  /** Like {@link refs}, in one batch per table: at most about 1,600 references each. */
  *refsByTable(slot: number): Generator<readonly number[], void> {
    for (const table of this.#tablesOf(slot)) {
      this.#open(table);
      const words = this.#words;
      const start = this.#offset;
      const end = start + this.#capacity * BUCKET_WORDS;
      const refs: number[] = [];
      for (let bucket = start; bucket < end; bucket += BUCKET_WORDS) {
        if (words[bucket] !== 0) refs.push(words[bucket]!);
      }
      yield refs;
    }
  }

  /**
   * The slot's references from the unsigned hash `from` on, by ascending hash, in one batch per table.
   * `compare` orders the references of equal hashes. The index must not change during the iteration.
   */
  *sortedRefsByTable(
    slot: number,
    from: number,
    compare: (ref: number, other: number) => number,
  ): Generator<readonly number[], void> {
    for (let hash = from; hash < HASHES; ) {
      const table = this.#tableOf(slot, hash);
      if (table === NONE) return;
      yield this.#sortedRefs(table, hash, compare);
      const span = HASHES / (1 << this.#depths[table]!);
      hash = (Math.floor(hash / span) + 1) * span;
    }
  }

  #sortedRefs(table: number, from: number, compare: (ref: number, other: number) => number): number[] {
    this.#open(table);
    const words = this.#words;
    const ranks = this.#ranks;
    let count = 0;
    for (let at = 0; at < this.#capacity; at++) {
      const bucket = this.#offset + at * BUCKET_WORDS;
      const hash = words[bucket + 1]! >>> 0;
      if (words[bucket] !== 0 && hash >= from) ranks[count++] = hash * CAPACITY_MAX + at;
    }
    if (count > 1) ranks.subarray(0, count).sort();
    const refs: number[] = [];
    let first = 0;
    for (let index = 0; index < count; index++) {
      refs.push(words[this.#offset + (ranks[index]! & (CAPACITY_MAX - 1)) * BUCKET_WORDS]!);
      const hash = Math.floor(ranks[index]! / CAPACITY_MAX);
      if (index + 1 < count && Math.floor(ranks[index + 1]! / CAPACITY_MAX) === hash) continue;
      if (index > first) refs.push(...refs.splice(first).sort(compare));
      first = index + 1;
    }
    return refs;
  }

  #capacityOf(table: number): number {
    return this.#capacities[this.#classes[table]!]!;
  }

  #limitOf(table: number): number {
    return Math.floor(this.#capacityOf(table) * LOAD_MAX);
  }

  #tableOf(slot: number, hash: number): number {
    const cls = this.#classes[slot]!;
    if (cls < IN_DIRECTORY) return slot;
    if (cls === NO_TABLE) return NONE;
    const { depth, tables } = this.#directories[this.#addresses[slot]!]!; // the address is a directory number
    return tables[hash >>> (32 - depth)]!;
  }

  #tablesOf(slot: number): readonly number[] {
    const cls = this.#classes[slot]!;
    if (cls === NO_TABLE) return [];
    if (cls < IN_DIRECTORY) return [slot];
    // Remove duplicates: in extendible hashing, several directory entries may point to the same table.
    return [...new Set(this.#directories[this.#addresses[slot]!]!.tables)];
  }

  /** Points `#words`, `#offset` and `#capacity` at the table. */
  #open(table: number): void {
    const address = this.#addresses[table]!;
    this.#words = this.#pool.wordsAt(address);
    this.#offset = this.#pool.wordOf(address);
    this.#capacity = this.#capacityOf(table);
  }

  /** Returns the word index of the bucket that holds `ref`, and makes its hash table the current one. */
  #bucketOf(slot: number, hash: number, ref: number): number {
    const table = this.#tableOf(slot, hash);
    assert(table !== NONE, "an index table for the record's slot");
    this.#open(table);
    const words = this.#words;
    for (let at = homeOf(hash, this.#capacity); ; at = at + 1 === this.#capacity ? 0 : at + 1) {
      const bucket = this.#offset + at * BUCKET_WORDS;
      if (words[bucket] === ref) return bucket;
      assert(words[bucket] !== 0, "the record in the index");
    }
  }

  #put(table: number, hash: number, ref: number): void {
    this.#open(table);
    this.#place(hash, ref);
    this.#counts[table]!++;
  }

  /** Writes into the first empty bucket of the probe sequence in the current table. */
  #place(hash: number, ref: number): void {
    const words = this.#words;
    const capacity = this.#capacity;
    let at = homeOf(hash, capacity);
    while (words[this.#offset + at * BUCKET_WORDS] !== 0) at = at + 1 === capacity ? 0 : at + 1;
    words[this.#offset + at * BUCKET_WORDS] = ref;
    words[this.#offset + at * BUCKET_WORDS + 1] = hash;
  }

  /** Backward-shift deletion: empties a bucket and closes the gap (Knuth, volume 3, 6.4, algorithm R). */
  #closeGap(gapAt: number): void {
    const words = this.#words;
    const capacity = this.#capacity;
    let gap = gapAt;
    let at = gap;
    for (;;) {
      at = at + 1 === capacity ? 0 : at + 1;
      const bucket = this.#offset + at * BUCKET_WORDS;
      if (words[bucket] === 0) break;
      const home = homeOf(words[bucket + 1]!, capacity);
      const isBehind = gap <= at ? gap < home && home <= at : gap < home || home <= at;
      if (isBehind) continue;
      words[this.#offset + gap * BUCKET_WORDS] = words[bucket]!;
      words[this.#offset + gap * BUCKET_WORDS + 1] = words[bucket + 1]!;
      gap = at;
    }
    words[this.#offset + gap * BUCKET_WORDS] = 0;
  }

  /** Shrinks a mostly empty hash table. Skips that if it needs a new segment while memory is short. */
  #maybeShrink(table: number, count: number): void {
    const cls = this.#classes[table]!;
    if (cls < 2 || count > this.#capacities[cls]! * LOAD_MIN) return;
    if (this.#pages[cls - 2] === NONE && this.#pool.freeCount < 4) return;
    this.#resize(table, cls - 2);
  }

  #resize(table: number, cls: number): void {
    const [address, before] = [this.#addresses[table]!, this.#classes[table]!];
    this.#allocate(table, cls);
    this.#open(table);
    const words = this.#pool.wordsAt(address);
    const start = this.#pool.wordOf(address);
    const end = start + this.#capacities[before]! * BUCKET_WORDS;
    for (let bucket = start; bucket < end; bucket += BUCKET_WORDS) {
      if (words[bucket] !== 0) this.#place(words[bucket + 1]!, words[bucket]!);
    }
    this.#freePlace(address, before);
  }

  #canSplit(table: number): boolean {
    const depth = this.#depths[table]!;
    if (depth >= DEPTH_MAX) return false;
    // Scan the table's hashes. A split divides them by their high bits, so it helps only if those differ.
    this.#open(table);
    const mask = (-1 << (32 - DEPTH_MAX)) & (depth === 0 ? -1 : (1 << (32 - depth)) - 1);
    let [common, seen] = [-1, 0];
    for (let at = 0; at < this.#capacity; at++) {
      const bucket = this.#offset + at * BUCKET_WORDS;
      if (this.#words[bucket] === 0) continue;
      common &= this.#words[bucket + 1]!;
      seen |= this.#words[bucket + 1]!;
    }
    return ((common ^ seen) & mask) !== 0;
  }

  /** Divides a table in two by the next bit of the hashes. */
  #split(slot: number, hash: number, table: number): void {
    const depth = this.#depths[table]! + 1;
    const [address, cls] = [this.#addresses[table]!, this.#classes[table]!];
    const directory = this.#directoryOf(slot, depth);
    const halves: [number, number] = [NONE, NONE];
    const words = this.#pool.wordsAt(address);
    const start = this.#pool.wordOf(address);
    const end = start + this.#capacities[cls]! * BUCKET_WORDS;
    for (let bucket = start; bucket < end; bucket += BUCKET_WORDS) {
      if (words[bucket] === 0) continue;
      const bit = ((words[bucket + 1]! >>> (32 - depth)) & 1) as 0 | 1;
      if (halves[bit] === NONE) halves[bit] = this.#newTable(cls, depth);
      this.#put(halves[bit], words[bucket + 1]!, words[bucket]!);
    }
    // When keys arrive in hash order, one insert splits many times. Empty halves must not take a page each.
    if (halves.includes(NONE)) halves[halves.indexOf(NONE)] = this.#newTable(0, depth);
    const run = 2 ** (directory.depth - depth);
    const first = (depth === 1 ? 0 : hash >>> (33 - depth)) * 2 * run;
    directory.tables.fill(halves[0], first, first + run);
    directory.tables.fill(halves[1], first + run, first + 2 * run);
    this.#freePlace(address, cls);
    if (table !== slot) this.#freeTables.push(table);
  }

  /**
   * Returns the slot's directory of tables, first creating or doubling it if needed to reach `depth`. The
   * caller must fill in the entries of a newly created directory.
   */
  #directoryOf(slot: number, depth: number): Directory {
    if (this.#classes[slot] !== IN_DIRECTORY) {
      const directory = { depth, tables: new Int32Array(2 ** depth) };
      const number = this.#freeDirectories.pop() ?? this.#directories.length;
      this.#directories[number] = directory;
      this.#addresses[slot] = number;
      this.#classes[slot] = IN_DIRECTORY;
      return directory;
    }
    const directory = this.#directories[this.#addresses[slot]!]!; // the address is a directory number
    if (directory.depth < depth) {
      const { tables } = directory;
      directory.tables = new Int32Array(2 * tables.length).map((_, index) => tables[index >> 1]!);
      directory.depth++;
    }
    return directory;
  }

  #newTable(cls: number, depth: number): number {
    const table = this.#freeTables.pop() ?? this.#tableCount++;
    if (table >= this.#addresses.length) {
      const count = 2 * table;
      this.#addresses = enlarged(this.#addresses, new Int32Array(count));
      this.#classes = enlarged(this.#classes, new Uint8Array(count));
      this.#counts = enlarged(this.#counts, new Uint16Array(count));
      this.#depths = enlarged(this.#depths, new Uint8Array(count));
    }
    this.#begin(table, cls, depth);
    return table;
  }

  #begin(table: number, cls: number, depth: number): void {
    this.#counts[table] = 0;
    this.#depths[table] = depth;
    this.#allocate(table, cls);
  }

  #freeTable(table: number): void {
    this.#freePlace(this.#addresses[table]!, this.#classes[table]!);
    this.#classes[table] = NO_TABLE;
    if (table >= SLOT_COUNT) this.#freeTables.push(table);
  }

  /**
   * Allocates a zeroed hash table of size class `cls` from the slab allocator. Freed tables form a linked
   * list through their first word. A new slab page is not zeroed as a whole. That would often be wasted work:
   * a growing slot may take a page of each size class in turn, and use only one table in it.
   */
  #allocate(table: number, cls: number): void {
    if (this.#pages[cls] === NONE) this.#addPage(cls);
    const page = this.#pages[cls]!;
    const words = this.#pool.wordsOf(page);
    const size = this.#capacities[cls]! * BUCKET_WORDS;
    let offset = this.#pageFree[page]!;
    if (offset !== NONE) this.#pageFree[page] = words[offset]!;
    else {
      offset = this.#pageUnused[page]!;
      this.#pageUnused[page] = offset + size;
    }
    this.#pageTaken[page]!++;
    if (this.#isFull(page, cls)) this.#unlist(page, cls);
    words.fill(0, offset, offset + size);
    this.#addresses[table] = this.#pool.addressOf(page, offset);
    this.#classes[table] = cls;
  }

  #freePlace(address: number, cls: number): void {
    const page = this.#pool.segmentOf(address);
    const offset = this.#pool.wordOf(address);
    if (this.#isFull(page, cls)) this.#list(page, cls);
    this.#pool.wordsOf(page)[offset] = this.#pageFree[page]!;
    this.#pageFree[page] = offset;
    this.#pageTaken[page]!--;
    if (this.#pageTaken[page] !== 0) return;
    this.#unlist(page, cls);
    this.#pageCount--;
    this.#pool.give(page);
  }

  #isFull(page: number, cls: number): boolean {
    return this.#pageTaken[page] === Math.floor(this.#pageBuckets / this.#capacities[cls]!);
  }

  #addPage(cls: number): void {
    const page = this.#pool.take();
    this.#pageCount++;
    this.#pageFree[page] = NONE;
    this.#pageUnused[page] = this.#pool.startOf(page);
    this.#pageTaken[page] = 0;
    this.#list(page, cls);
  }

  #list(page: number, cls: number): void {
    const next = this.#pages[cls]!;
    this.#pageNext[page] = next;
    this.#pageBefore[page] = NONE;
    if (next !== NONE) this.#pageBefore[next] = page;
    this.#pages[cls] = page;
  }

  #unlist(page: number, cls: number): void {
    const next = this.#pageNext[page]!;
    const before = this.#pageBefore[page]!;
    if (before === NONE) this.#pages[cls] = next;
    else this.#pageNext[before] = next;
    if (next !== NONE) this.#pageBefore[next] = before;
  }
}

function enlarged<T extends Int32Array | Uint16Array | Uint8Array>(before: T, after: T): T {
  after.set(before);
  return after;
}

/** The bucket where probing for a hash begins. Uses the low bits, because the high bits select the table. */
function homeOf(hash: number, capacity: number): number {
  return ((hash & 0xffff) * capacity) >>> 16;
}

/** The table capacities of the size classes: 4, 6, 8, 12, 16, 24 and so on, up to `max`. */
function capacitiesUpTo(max: number): Int32Array {
  const capacities: number[] = [];
  for (let power = 4; power <= max; power *= 2) {
    capacities.push(power);
    if (power * 1.5 <= max) capacities.push(power * 1.5);
  }
  return Int32Array.from(capacities);
}
