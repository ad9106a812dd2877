// Near cache: an in-process LRU cache of recently read values.
//
// Bounded staleness: a value is served for `staleMs` from the start of the read that fetched it. It is served
// longer only if its node confirms that it is unchanged (`change-log-cursors.ts`). If a node or a connection
// fails, the confirmations stop and the entries expire, so the bound still holds.
//
// Monotonic reads and read-your-writes: a key is not served while this client writes it. If another call on
// the key ended during a read, the read's result may be older than what that call saw or wrote. Such a result
// is cached only if it replaces an entry of the same or an older version.
//
// Scan resistance: once half full, the cache admits a key only on its second read.

import { LRUCache } from "lru-cache";
import { slotOfKey } from "../../../base/hashing/hash.ts";
import { NumberMap } from "../../../base/structures/number-map.ts";
import { PackedKeys } from "../../../core/eviction/packed-keys.ts";
import type { GetReply, InvalidatedNames } from "../../../core/messages/replies.ts";
import { REQUEST_KINDS } from "../../../core/requests/request-kinds.ts";
import { freshUntil } from "../../../core/shared/entry-metadata.ts";
import type { CallRequest } from "../../core/contract/state-machine-types.ts";
import type { NearOptions } from "../../driver/client-settings.ts";
import type { NearGetOptions, NearHit, NearLayer, NearSize } from "../../driver/near-layer.ts";
import type { CallResult, Waiter } from "../../driver/waiters.ts";
import { type Decode, decodeValue } from "../../values/value-codec.ts";
import type { ChangeLogCursors, Source } from "./change-log-cursors.ts";
import { copyBytesOf, copyOf } from "./deep-copy.ts";
import { RecentInvalidations } from "./recent-invalidations.ts";

/** The memory overhead of a near cache entry, in addition to its key and value. */
const ENTRY_BYTES = 280;
/**
 * Decoded values take this share of the memory limit on top of it; beyond that, each hit decodes. They can be
 * twenty times as large as their bytes, so inside the limit they would displace most entries.
 */
const DECODED_SHARE_MAX = 0.5;
/** Values up to this size are kept as Latin-1 strings, larger ones as byte arrays. */
const TEXT_BYTES_MAX = 4_096;
/** The minimum interval between updates of an entry's LRU position, which is the costliest part of a hit. */
const USED_MS = 100;
/** How often a key served from the near cache is reported as used, so that its node does not evict it. */
const REPORT_MS = 1_000;
/** The most keys in one usage report. Further keys are reported when they are next served. */
const USED_KEYS_MAX = 16_384;
/** How many key hashes are remembered, so that a half-full near cache can recognise a key's second read. */
const SEEN_MAX = 65_536;
/** The most keys whose last read or write time is tracked. At the limit, the older half is dropped. */
const CALLED_MAX = 10_000;

export interface Following {
  readonly changes: ChangeLogCursors;
  /** The address of the first replica of the key. */
  firstOf(key: string): string | undefined;
  /** Converts a time on the cluster's wall clock to the local monotonic clock. */
  untilMs(wallMs: number): number;
}

interface NearEntry {
  readonly format: GetReply["format"];
  readonly version: number;
  readonly expiresAt: number;
  /** The value's bytes. Small values are Latin-1 strings, because typed arrays have a large overhead. */
  readonly content: string | Uint8Array;
  /** The node that is polled for changes to this entry; `undefined` if there is none. */
  readonly source: Source | undefined;
  /** When the entry expires, on the monotonic clock; `undefined` for never. */
  readonly endsMs: number | undefined;
  /** When the read that fetched the value began, in whole ms: V8 stores integers more compactly. */
  readonly begunMs: number;
  /** The decoded value, kept if it is plain data that is cheap to copy. Otherwise each read decodes it. */
  value: unknown;
  /** The heap that `value` takes or would take; 0 until the first hit has decoded it. */
  valueBytes: number;
  /** The number of the latest invalidation that is known not to cover this entry. */
  checkedUpTo: number;
  /** When the entry was last moved to the front of the LRU list, in whole milliseconds. */
  usedMs: number;
}

/** What was true when a read began, and the node that answered it. */
interface Read extends Pick<NearEntry, "begunMs" | "checkedUpTo"> {
  readonly address: string | undefined;
}

interface Called {
  /** The number of this client's writes to the key that are in flight. */
  writes: number;
  /** When the last read or write of the key ended. */
  endedMs: number;
}

/** The in-process cache of recently read values. Its client's writes invalidate it. Times are monotonic. */
export class NearCache implements NearLayer {
  readonly #entries: LRUCache<string, NearEntry>;
  readonly #hashOf: (key: string) => number;
  readonly #following: Following | undefined;
  /** Cached keys by their hash, because nodes report changed keys as hashes. A collision evicts a key. */
  readonly #byHash = new NumberMap<string>();
  readonly #options: NearOptions;
  readonly #nowMs: () => number;
  /** The recent calls of each key, ordered by `endedMs`. */
  readonly #called = new Map<string, Called>();
  /** Reads that began before this time are not cached: they may have overlapped a write or a clear. */
  #floorMs = Number.NEGATIVE_INFINITY;
  /** The number of `clear` requests in flight. Nothing is cached while there are any. */
  #clearsInFlight = 0;
  readonly #seen = new Uint32Array(SEEN_MAX);
  /** Keys that were served since {@link takeUsed}. */
  readonly #used = new Set<string>();
  readonly #invalidations = new RecentInvalidations();
  #decodedBytes = 0;
  #wasUsed = false;

  /** @param following Tracks the nodes' change logs. Without it, every entry expires after `staleMs`. */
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
      sizeCalculation: entryBytes,
      dispose: (entry, key, reason) => {
        if (entry.value !== undefined) this.#decodedBytes -= entry.valueBytes;
        if (reason === "set") return;
        const hash = this.#hashOf(key);
        if (this.#byHash.get(hash) === key) this.#byHash.delete(hash);
      },
    });
  }

  sizeOf(prefix: string): NearSize {
    if (prefix === "") return { entries: this.#entries.size, bytes: this.#entries.calculatedSize };
    const size = { entries: 0, bytes: 0 };
    this.#entries.forEach((entry, key) => {
      if (!key.startsWith(prefix)) return;
      size.entries++;
      size.bytes += entryBytes(entry, key);
    });
    return size;
  }

  /** Whether the near cache has served or stored a value since this method was last called. */
  wasUsed(): boolean {
    const wasUsed = this.#wasUsed;
    this.#wasUsed = false;
    return wasUsed;
  }

  /** Returns the keys served since the last call, by node. Each node is told, so it does not evict them. */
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
  get(key: string): NearHit | undefined {
    const entry = this.#find(key);
    if (entry === undefined) return undefined;
    const { format, version, expiresAt } = entry;
    const copy = (decode: Decode): unknown => this.#decodedCopy(key, entry, decode);
    return { kind: "got", id: 0, found: true, format, value: bytesOf(entry), version, expiresAt, copy };
  }

  /** Returns the decoded value, or `undefined` on a miss. Throws ERR_PROTOCOL for undecodable bytes. */
  value(key: string, decode: Decode = decodeValue): unknown {
    const entry = this.#find(key);
    return entry && this.#decodedCopy(key, entry, decode);
  }

  #decodedCopy(key: string, entry: NearEntry, decode: Decode): unknown {
    if (entry.value !== undefined) return copyOf(entry.value);
    const { format, content } = entry;
    const value = decode(format, bytesOf(entry));
    // ASCII text equals its bytes, and shares their string.
    if (value === content) {
      entry.value = content;
      return value;
    }
    const { bytesMax } = this.#options;
    entry.valueBytes ||= Math.min(copyBytesOf(value), bytesMax);
    const hasRoom = this.#decodedBytes + entry.valueBytes <= bytesMax * DECODED_SHARE_MAX;
    if (hasRoom && value !== undefined && this.#entries.peek(key) === entry) {
      entry.value = copyOf(value);
      this.#decodedBytes += entry.valueBytes;
    }
    return value;
  }

  #find(key: string): NearEntry | undefined {
    const entry = this.#entries.peek(key);
    if (entry === undefined) return undefined;
    const nowMs = this.#nowMs();
    const { begunMs, source, endsMs } = entry;
    const currentMs = source === undefined ? begunMs : Math.max(begunMs, source.currentMs);
    const isOver = (endsMs !== undefined && nowMs >= endsMs) || this.#isInvalidated(key, entry);
    if (isOver || nowMs - currentMs >= this.#options.staleMs) {
      // Keep a stale entry if its node is polled, because the next poll may confirm it. An ended TTL or an
      // invalidation is final.
      if (isOver || source === undefined) this.#entries.delete(key);
      return undefined;
    }
    if (nowMs - entry.usedMs > USED_MS) {
      // The node does not see near cache hits and might evict the key as unused, so note the key for a
      // report. An entry whose node is not polled needs no report: the key is soon read from the node again.
      const isNewPeriod = Math.floor(nowMs / REPORT_MS) !== Math.floor(entry.usedMs / REPORT_MS);
      if (isNewPeriod && source !== undefined && this.#used.size < USED_KEYS_MAX) this.#used.add(key);
      entry.usedMs = Math.floor(nowMs);
      this.#entries.get(key);
    }
    this.#wasUsed = true;
    return entry;
  }

  #isInvalidated(key: string, entry: NearEntry): boolean {
    const { count } = this.#invalidations;
    if (entry.checkedUpTo === count) return false;
    if (this.#invalidations.latestFor(key, entry.format, bytesOf(entry)) > entry.checkedUpTo) return true;
    entry.checkedUpTo = count;
    return false;
  }

  /** Wraps a read's result callback to cache the result, if it includes the version and expiry. */
  reading(key: string, { want, skipsNear }: NearGetOptions, waiter: Waiter): Waiter {
    const begunMs = this.#nowMs();
    const checkedUpTo = this.#invalidations.count;
    return follow(waiter, (result, address) => {
      if (result !== undefined && !(result instanceof Error) && result.kind === "got")
        this.#read(key, want === "entry" && skipsNear !== true ? result : { ...result, found: false }, {
          begunMs,
          checkedUpTo,
          address,
        });
    });
  }

  /** Wraps a call's result callback, to invalidate the cached keys that the call may change. */
  calling(request: CallRequest, waiter: Waiter): Waiter {
    switch (request.kind) {
      case "get":
        return this.reading(request.key, request, waiter);
      case "write": {
        const { change, key } = request;
        const keys = change.type === "commit" ? change.items.map((item) => item.key) : [key];
        return keys.reduce((outer, each) => this.#writing(each, outer), waiter);
      }
      // A `claim` (from `getOrSet`) may see a newer value than the cached one, so treat it like a write.
      case "claim":
        return this.#writing(request.key, waiter);
      default:
        // The rule also covers the reads that are in flight when the invalidation ends.
        if ("prefixes" in request) return follow(waiter, () => this.#invalidations.add(request));
        return REQUEST_KINDS[request.kind].changesAnyKey ? this.#clearing(waiter) : waiter;
    }
  }

  /** Invalidates all keys, and the reads in flight. */
  clear(): void {
    this.#entries.clear();
    this.#floorMs = this.#nowMs();
  }

  /** Invalidates the keys with these hashes, and the entries with these tags or prefixes. */
  changed(hashes: readonly number[], invalidated?: InvalidatedNames): void {
    if (invalidated !== undefined) this.#invalidations.add(invalidated);
    for (const hash of hashes) {
      const key = this.#byHash.get(hash);
      if (key !== undefined) this.#entries.delete(key);
    }
  }

  #read(key: string, reply: GetReply, read: Read): void {
    const before = this.#entries.peek(key);
    const called = this.#called.get(key);
    const isAlone = read.begunMs > Math.max(this.#floorMs, called?.endedMs ?? Number.NEGATIVE_INFINITY);
    const isWriting = this.#clearsInFlight > 0 || (called !== undefined && called.writes > 0);
    this.#ended(key, 0);
    if (!reply.found) this.#entries.delete(key);
    if (!reply.found || isWriting) return;
    if (!isAlone && (before === undefined || reply.version < before.version)) return;
    const hash = this.#hashOf(key);
    if (before !== undefined || this.#admits(hash)) this.#keep(key, hash, reply, read);
  }

  #keep(key: string, hash: number, reply: GetReply, { begunMs, checkedUpTo, address }: Read): void {
    const following = this.#following;
    const isFirst = address !== undefined && following?.firstOf(key) === address;
    const source = isFirst ? following?.changes.sourceOf(address, begunMs) : undefined;
    const other = this.#byHash.get(hash);
    if (other !== undefined && other !== key) this.#entries.delete(other);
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
      valueBytes: 0,
      checkedUpTo,
      usedMs: wholeMs,
    };
    // An entry that is larger than the whole cache is not stored.
    if (this.#entries.set(key, entry).has(key)) this.#byHash.set(hash, key);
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

  /** Records that a read of the key ended (`writes` is 0), or that a write began (1) or ended (-1). */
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
    this.#clearsInFlight++;
    return follow(waiter, () => {
      this.#clearsInFlight--;
      this.#floorMs = this.#nowMs();
    });
  }
}

/** Copies a value for storage, because the bytes may be a view that keeps a whole frame alive. */
function contentOf(bytes: Uint8Array): NearEntry["content"] {
  if (bytes.length > TEXT_BYTES_MAX) return new Uint8Array(bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

function entryBytes({ content }: NearEntry, key: string): number {
  return ENTRY_BYTES + key.length + content.length;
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
    isSubCall: waiter.isSubCall === true,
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
