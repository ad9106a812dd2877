// The tracking table for client-side caching: which client has read which version of each key. When a key
// changes, each of its readers gets one invalidation, and is then not tracked until it reads the key again.
//
// Invariants:
// 1. A reader is notified only of versions newer than the one it read. The comparison is needed because each
//    replica reports a change separately, possibly after the client has read the new version.
// 2. A change that arrives during a read is remembered, and compared with the version that the read returns.
// 3. The table holds at most `READS_MAX` reads, and keys of total length `KEY_UNITS_MAX`. Beyond either
//    limit, the oldest key is invalidated as if it had changed.

/** Limit on the (client, key) pairs in the tracking table, over all clients. */
export const READS_MAX = 250_000;
/** Limit on the total length of the tracked keys, in UTF-16 code units. */
const KEY_UNITS_MAX = 16 * 1024 * 1024;

/** The tracking state of one key for one client. Only `ReadTable` changes these fields. */
export interface Read {
  /** The key's version that the client read. If its reads overlap, the lowest of their versions. */
  version: number;
  inFlight: number;
  /** The key's newest version that a change notification reported while the client's reads were in flight. */
  changed: number;
}

interface ReadResult {
  readonly read: Read;
  /** The version that the read returned; 0 for a miss. */
  readonly version: number;
  /** Whether this node is subscribed to the key's hash slot, and so will learn of later changes. */
  readonly isCovered: boolean;
}

/** Called when a reader's cached value of the key must be invalidated. */
export type OnStale = (reader: number, key: string) => void;

/** Records which clients have read each key, and reports their reads as stale when the key changes. */
export class ReadTable {
  readonly #byKey = new Map<string, Map<number, Read>>();
  /**
   * Maps the shortened form of each key over 1,024 bytes to the full key (`io/long-redis-keys.ts`).
   */
  readonly #longKeys = new Map<string, string>();
  readonly #onStale: OnStale;
  readonly #onOverflow: (() => void) | undefined;
  readonly #readsMax: number;
  #reads = 0;
  #keyUnits = 0;

  constructor(onStale: OnStale, readsMax: number = READS_MAX, onOverflow?: () => void) {
    this.#onOverflow = onOverflow;
    this.#onStale = onStale;
    this.#readsMax = readsMax;
  }

  get keys(): number {
    return this.#byKey.size;
  }

  get reads(): number {
    return this.#reads;
  }

  /** Registers the start of a read. Pass the result to {@link ReadTable.end}. */
  begin(reader: number, key: string, wholeKey: string = key): Read {
    let readers = this.#byKey.get(key);
    if (readers === undefined) {
      readers = new Map();
      this.#byKey.set(key, readers);
      if (wholeKey !== key) this.#longKeys.set(key, wholeKey);
      this.#keyUnits += wholeKey.length;
    }
    const known = readers.get(reader);
    if (known !== undefined) {
      if (known.inFlight++ === 0) known.version = Number.POSITIVE_INFINITY;
      return known;
    }
    const read: Read = { version: Number.POSITIVE_INFINITY, inFlight: 1, changed: 0 };
    readers.set(reader, read);
    this.#reads++;
    while (this.#reads > this.#readsMax || this.#keyUnits > KEY_UNITS_MAX) this.#dropOldest();
    return read;
  }

  /** Registers the end of a read, and invalidates the key if it changed while the read was in flight. */
  end(reader: number, key: string, { read, version, isCovered }: ReadResult): void {
    // Nothing to do if the key was invalidated during this read, which removed the read's record.
    if (this.#byKey.get(key)?.get(reader) !== read) return;
    read.version = Math.min(read.version, version);
    if (!isCovered) read.changed = Number.POSITIVE_INFINITY;
    if (--read.inFlight > 0) return;
    if (read.changed > read.version) this.#onStale(reader, this.#remove(key, reader));
    read.changed = 0;
  }

  /**
   * Invalidates a changed key for the clients that have read an older version of it.
   *
   * @param version The key's new version; 0 if its value was removed.
   * @param except The client that wrote the key, if it does not want to be notified (NOLOOP).
   */
  changed(key: string, version: number, except: number | undefined): void {
    const readers = this.#byKey.get(key);
    if (readers === undefined) return;
    const newest = version === 0 ? Number.POSITIVE_INFINITY : version;
    for (const [reader, read] of [...readers]) {
      if (read.inFlight > 0) read.changed = Math.max(read.changed, newest);
      else if (newest > read.version) {
        const wholeKey = this.#remove(key, reader);
        if (reader !== except) this.#onStale(reader, wholeKey);
      }
    }
  }

  /** Empties the table without notifying any reader. */
  clear(): void {
    this.#byKey.clear();
    this.#longKeys.clear();
    this.#reads = 0;
    this.#keyUnits = 0;
  }

  /** Stops tracking a key for one client. Returns the full key, even if the table holds a shortened form. */
  #remove(key: string, reader: number): string {
    const wholeKey = this.#longKeys.get(key) ?? key;
    const readers = this.#byKey.get(key);
    if (readers?.delete(reader) !== true) return wholeKey;
    this.#reads--;
    if (readers.size > 0) return wholeKey;
    this.#byKey.delete(key);
    this.#longKeys.delete(key);
    this.#keyUnits -= wholeKey.length;
    return wholeKey;
  }

  #dropOldest(): void {
    this.#onOverflow?.();
    const [key, readers] = this.#byKey.entries().next().value!; // a limit is exceeded, so there is a key
    for (const reader of [...readers.keys()]) this.#onStale(reader, this.#remove(key, reader));
  }
}
