// Near cache: an in-process LRU cache of recently read values.
//
// Bounded staleness: a value is served for `staleMs` from the start of the read that fetched it, and longer
// only if its node confirms that it is unchanged (`changes.ts`). So the bound holds whatever happens to
// links, nodes and the ring: without confirmations, entries expire.
//
// Monotonic reads and read-your-writes: a key is not served while this client writes it. The order of
// overlapping calls on one key is unknown, so a read's result is cached only if the read began after the last
// of them ended, or if its version is at least the cached one.
//
// Scan resistance: once half full, the cache admits a key only on its second read.

import { LRUCache } from "lru-cache";
import { slotOfKey } from "../../base/hash.ts";
import { NumberMap } from "../../base/number-map.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { Want } from "../../core/messages/requests.ts";
import { freshUntil } from "../../core/metadata.ts";
import { PackedKeys } from "../../core/purge/packed-keys.ts";
import type { CallRequest } from "../client-machine.ts";
import type { NearStats } from "../load/load-stats.ts";
import { type Decode, decodeValue } from "../values/values.ts";
import type { CallResult, Waiter } from "../waiters.ts";
import type { Changes, Source } from "./changes.ts";
import { copyOf, isPlainTree } from "./copies.ts";

/** What an entry takes beside its key and value. */
const ENTRY_BYTES = 280;
/** Larger values are kept as bytes. */
const TEXT_BYTES_MAX = 4_096;
/** The minimum interval between LRU updates of an entry: one costs more than the rest of a hit. */
const USED_MS = 100;
/** A key that is served is reported to the cluster so often, which keeps the nodes from evicting it. */
const REPORT_MS = 1_000;
/** Keys that are reported as used at a time. A further one is reported when it is served again. */
const USED_KEYS_MAX = 16_384;
/** The size of the admission filter, a table of hashes of keys read once. A collision overwrites. */
const SEEN_MAX = 65_536;
/** Keys whose last call is tracked individually. Beyond this, one timestamp replaces the older half. */
const CALLED_MAX = 10_000;

export interface NearOptions {
  /** Of keys and values, roughly. */
  readonly bytesMax: number;
  /** The maximum staleness. */
  readonly staleMs: number;
}

/** What is needed to follow changes. */
export interface Following {
  readonly changes: Changes;
  /** The address of the first replica of the key. */
  firstOf(key: string): string | undefined;
  /** When an instant of the cluster's wall time is over, in monotonic time. */
  untilMs(wallMs: number): number;
}

interface NearEntry {
  readonly format: GetReply["format"];
  readonly version: number;
  readonly expiresAt: number;
  /** The value's bytes. Small values are Latin-1 strings, because typed arrays have a large overhead. */
  readonly content: string | Uint8Array;
  /** The node whose change log covers this entry. */
  readonly source: Source | undefined;
  /** When it expires; `undefined` for never. */
  readonly endsMs: number | undefined;
  // Whole milliseconds, rounded down: numbers with a fraction take more memory.
  /** When the read began that found it. */
  readonly begunMs: number;
  /** The value, if it can be copied: others are decoded anew for each caller. */
  value: unknown;
  /** When its LRU position was last updated. */
  usedMs: number;
}

interface Called {
  /** Writes in flight. */
  writes: number;
  /** When the last read or write of the key ended. */
  endedMs: number;
}

/** Serves and admits entries, and observes this client's calls to invalidate them. Instants are monotonic. */
export class NearCache {
  readonly #entries: LRUCache<string, NearEntry>;
  readonly #hashOf: (key: string) => number;
  readonly #following: Following | undefined;
  /** Keys of the entries by their hash: of two with the same one only the latest is kept. */
  readonly #byHash = new NumberMap<string>();
  readonly #options: NearOptions;
  readonly #nowMs: () => number;
  /** Ordered by `endedMs`. */
  readonly #called = new Map<string, Called>();
  /** For keys that are not remembered: nothing is kept of a read that began before this moment. */
  #floorMs = Number.NEGATIVE_INFINITY;
  /** Clears and invalidations in flight: nothing is cached meanwhile. */
  #sweeping = 0;
  readonly #seen = new Uint32Array(SEEN_MAX);
  /** Keys that were served since {@link takeUsed}. */
  readonly #used = new Set<string>();
  #hits = 0;
  #wasUsed = false;

  /** @param following Without it, entries expire after `staleMs` and are never confirmed. */
  constructor(
    options: NearOptions,
    hashOf: (key: string) => number,
    nowMs: () => number,
    following?: Following,
  ) {
    this.#options = options;
    this.#hashOf = hashOf;
    this.#following = following;
    this.#nowMs = nowMs;
    this.#entries = new LRUCache({
      maxSize: options.bytesMax,
      sizeCalculation: ({ content }, key) => ENTRY_BYTES + key.length + content.length,
      dispose: (_, key, reason) => {
        if (reason === "set") return;
        const hash = this.#hashOf(key);
        if (this.#byHash.get(hash) === key) this.#byHash.delete(hash);
      },
    });
  }

  get stats(): NearStats {
    const { size, calculatedSize } = this.#entries;
    return { hits: this.#hits, entries: size, bytes: calculatedSize };
  }

  /** Whether any value was read or kept since this was called before. */
  wasUsed(): boolean {
    const wasUsed = this.#wasUsed;
    this.#wasUsed = false;
    return wasUsed;
  }

  /**
   * The keys that were served since the last call, packed, by the address of their first replica: it counts
   * them as read.
   */
  takeUsed(): ReadonlyMap<string, PackedKeys> {
    const byAddress = new Map<string, PackedKeys>();
    for (const key of this.#used) {
      const address = this.#following?.firstOf(key);
      if (address === undefined) continue;
      const keys = byAddress.get(address) ?? new PackedKeys();
      keys.add(slotOfKey(key), this.#hashOf(key));
      byAddress.set(address, keys);
    }
    this.#used.clear();
    return byAddress;
  }

  /** Returns the cached entry as a reply; `undefined` on a miss. */
  get(key: string): GetReply | undefined {
    const entry = this.#find(key);
    if (entry === undefined) return undefined;
    const { format, version, expiresAt } = entry;
    return { kind: "got", id: 0, found: true, format, value: bytesOf(entry), version, expiresAt };
  }

  /**
   * Returns only the value; `undefined` on a miss.
   *
   * @throws {CacheError} ERR_PROTOCOL when the bytes are no value
   */
  value(key: string, decode: Decode = decodeValue): unknown {
    const entry = this.#find(key);
    if (entry === undefined) return undefined;
    if (entry.value !== undefined) return copyOf(entry.value);
    const value = decode(entry.format, bytesOf(entry));
    // The same text is not kept twice.
    if (isPlainTree(value)) entry.value = value === entry.content ? entry.content : copyOf(value);
    return value;
  }

  #find(key: string): NearEntry | undefined {
    const entry = this.#entries.peek(key);
    if (entry === undefined) return undefined;
    const nowMs = this.#nowMs();
    const { begunMs, source, endsMs } = entry;
    const currentMs = source === undefined ? begunMs : Math.max(begunMs, source.currentMs);
    const isOver = endsMs !== undefined && nowMs >= endsMs;
    if (isOver || nowMs - currentMs >= this.#options.staleMs) {
      // Keep an entry with a source: the next poll may confirm it.
      if (isOver || source === undefined) this.#entries.delete(key);
      return undefined;
    }
    if (nowMs - entry.usedMs > USED_MS) {
      // A value that is not followed is read from the cluster again soon.
      const isNewPeriod = Math.floor(nowMs / REPORT_MS) !== Math.floor(entry.usedMs / REPORT_MS);
      if (isNewPeriod && source !== undefined && this.#used.size < USED_KEYS_MAX) this.#used.add(key);
      entry.usedMs = Math.floor(nowMs);
      this.#entries.get(key);
    }
    this.#hits++;
    this.#wasUsed = true;
    return entry;
  }

  /** Wraps the waiter of a read that starts now, to cache its result. Only whole entries are cached. */
  reading(key: string, want: Want, waiter: Waiter): Waiter {
    const begunMs = this.#nowMs();
    return follow(waiter, (result, address) => {
      if (result !== undefined && !(result instanceof Error) && result.kind === "got")
        this.#read(key, want === "entry" ? result : { ...result, found: false }, begunMs, address);
    });
  }

  /** Wraps the waiter of any call that starts now, to invalidate the keys that it may change. */
  calling(request: CallRequest, waiter: Waiter): Waiter {
    switch (request.kind) {
      case "get":
        return this.reading(request.key, request.want, waiter);
      case "write": {
        const { change, key } = request;
        const keys = change.type === "commit" ? change.items.map((item) => item.key) : [key];
        return keys.reduce((outer, each) => this.#writing(each, outer), waiter);
      }
      // A claim may return a newer value than a concurrent read does.
      case "claim":
        return this.#writing(request.key, waiter);
      case "clear":
      case "invalidateAll":
      case "invalidateUpTo":
        return this.#clearing(waiter);
      default:
        return waiter;
    }
  }

  /** Invalidates the keys with these hashes. */
  changed(hashes: readonly number[]): void {
    for (const hash of hashes) {
      const key = this.#byHash.get(hash);
      if (key !== undefined) this.#entries.delete(key);
    }
  }

  #read(key: string, reply: GetReply, begunMs: number, address: string | undefined): void {
    const before = this.#entries.peek(key);
    const called = this.#called.get(key);
    const isAlone = begunMs > Math.max(this.#floorMs, called?.endedMs ?? Number.NEGATIVE_INFINITY);
    const isWriting = this.#sweeping > 0 || (called !== undefined && called.writes > 0);
    this.#ended(key, 0);
    if (!reply.found) this.#entries.delete(key);
    if (!reply.found || isWriting) return;
    if (!isAlone && (before === undefined || reply.version < before.version)) return;
    const hash = this.#hashOf(key);
    if (before !== undefined || this.#admits(hash)) this.#keep(key, hash, reply, { begunMs, address });
  }

  #keep(
    key: string,
    hash: number,
    reply: GetReply,
    { begunMs, address }: { readonly begunMs: number; readonly address: string | undefined },
  ): void {
    const following = this.#following;
    const isFirst = address !== undefined && following?.firstOf(key) === address;
    const source = isFirst ? following?.changes.sourceOf(address, begunMs) : undefined;
    const other = this.#byHash.get(hash);
    if (other !== undefined && other !== key) this.#entries.delete(other);
    this.#byHash.set(hash, key);
    this.#wasUsed = true;
    const { format, version, expiresAt } = reply;
    const wholeMs = Math.floor(begunMs);
    const entry: NearEntry = {
      format,
      version,
      expiresAt,
      content: contentOf(reply.value),
      source,
      endsMs: expiresAt === 0 ? undefined : this.#endsMs(reply),
      begunMs: wholeMs,
      value: undefined,
      usedMs: wholeMs,
    };
    this.#entries.set(key, entry);
  }

  #endsMs(reply: GetReply): number {
    return this.#following?.untilMs(freshUntil(reply)) ?? Number.POSITIVE_INFINITY;
  }

  #admits(hash: number): boolean {
    if (this.#entries.calculatedSize < this.#options.bytesMax / 2) return true;
    const place = hash % SEEN_MAX;
    if (this.#seen[place] === hash) return true;
    this.#seen[place] = hash;
    return false;
  }

  #writing(key: string, waiter: Waiter): Waiter {
    this.#entries.delete(key);
    this.#ended(key, 1);
    return follow(waiter, () => this.#ended(key, -1));
  }

  /** A call of the key ended, or a write of it begins. */
  #ended(key: string, writes: -1 | 0 | 1): void {
    const called = this.#called.get(key) ?? { writes: 0, endedMs: 0 };
    called.writes += writes;
    called.endedMs = this.#nowMs();
    this.#called.delete(key);
    this.#called.set(key, called);
    if (this.#called.size <= CALLED_MAX) return;
    let left = CALLED_MAX / 2;
    for (const [other, { writes: open, endedMs }] of this.#called) {
      if (left-- === 0) return;
      if (open > 0) continue;
      this.#called.delete(other);
      this.#floorMs = Math.max(this.#floorMs, endedMs);
    }
  }

  #clearing(waiter: Waiter): Waiter {
    this.#entries.clear();
    this.#sweeping++;
    return follow(waiter, () => {
      this.#sweeping--;
      this.#floorMs = this.#nowMs();
    });
  }
}

/** A copy: the bytes may be a view of a whole frame. */
function contentOf(bytes: Uint8Array): NearEntry["content"] {
  if (bytes.length > TEXT_BYTES_MAX) return bytes.slice();
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

function bytesOf({ content }: NearEntry): Uint8Array {
  return typeof content === "string" ? Buffer.from(content, "latin1") : content;
}

/** Wraps a waiter so that `onEnd` runs first. `onEnd` gets no result when the call is cancelled. */
function follow(
  waiter: Waiter,
  onEnd: (result: CallResult | undefined, address: string | undefined) => void,
): Waiter {
  return {
    isPatient: waiter.isPatient === true,
    isPart: waiter.isPart === true,
    settle(result, address) {
      onEnd(result, address);
      waiter.settle(result, address);
    },
    cancelled() {
      onEnd(undefined, undefined);
      waiter.cancelled?.();
    },
  };
}
