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
// Grace period: while a key's replicas cannot be reached, `getOrSet` takes an entry for `graceMs` after it
// was last known to be current, unless it had lapsed while its node still answered polls. What `getOrSet`
// loads meanwhile is kept for that use alone.
//
// Scan resistance: once half full, the cache admits a key only on its second read.

import { LRUCache } from "lru-cache";
import { CacheError } from "../../../base/errors.ts";
import { slotOfKey } from "../../../base/hashing/hash.ts";
import { NumberMap } from "../../../base/structures/number-map.ts";
import { PackedKeys } from "../../../core/eviction/packed-keys.ts";
import type { GetReply, InvalidatedNames } from "../../../core/messages/replies.ts";
import { REQUEST_KINDS } from "../../../core/requests/request-kinds.ts";
import { freshUntil, isNegativeOrPlaceholder } from "../../../core/shared/entry-metadata.ts";
import type { CallRequest } from "../../core/contract/state-machine-types.ts";
import type { Subject } from "../../core/order/call-order.ts";
import type { NearOptions } from "../../driver/client-settings.ts";
import type {
  KeepLoaded,
  NearGetOptions,
  NearHit,
  NearLayer,
  NearSize,
  NearValue,
} from "../../driver/near-layer.ts";
import type { CallResult, Waiter } from "../../driver/waiters.ts";
import { isTransient } from "../../order/removal-repeater.ts";
import { type Decode, decodeValue } from "../../values/value-codec.ts";
import type { ChangeLogCursors, Source } from "./change-log-cursors.ts";
import { copyBytesOf, copyOf } from "./deep-copy.ts";
import { RecentCalls } from "./recent-calls.ts";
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
/** The most keys that wait to be read again. Further ones get no grace period once they have lapsed. */
const UNCONFIRMED_MAX = 16_384;
/** How many key hashes are remembered, so that a half-full near cache can recognise a key's second read. */
const SEEN_MAX = 65_536;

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
  /** Whether this process loaded the value in an outage, so that the cluster does not have it. */
  readonly isLocal: boolean;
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
  readonly isLocal?: boolean;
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
  readonly #calls: RecentCalls;
  readonly #seen = new Uint32Array(SEEN_MAX);
  /** Keys that were served since {@link takeUsed}. */
  readonly #used = new Set<string>();
  /** With a grace period: keys that were read before polls could confirm them. */
  readonly #unconfirmed = new Set<string>();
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
    this.#calls = new RecentCalls(nowMs);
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

  /** Returns the keys that polls of this node would confirm if they were read again now. */
  takeUnconfirmed(address: string): readonly string[] {
    const keys = [...this.#unconfirmed].filter((key) => this.#following?.firstOf(key) === address);
    for (const key of keys) this.#unconfirmed.delete(key);
    return keys.filter((key) => this.#entries.has(key));
  }

  /** Returns the cached entry as a reply; `undefined` on a miss. */
  get(key: string): NearHit | undefined {
    const entry = this.#find(key);
    return entry && this.#hitOf(key, entry);
  }

  inGrace(key: string): NearHit | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined || this.#isInvalidated(key, entry)) return undefined;
    const { staleMs, graceMs = 0 } = this.#options;
    const following = this.#following;
    const currentMs = currentMsOf(entry);
    const keptMs = entry.expiresAt === 0 ? undefined : following?.untilMs(entry.expiresAt);
    const hadLapsed = following?.changes.isCurrentAfter(following.firstOf(key), currentMs + staleMs) === true;
    const isOver = this.#nowMs() >= Math.min(currentMs + graceMs, keptMs ?? Number.POSITIVE_INFINITY);
    return hadLapsed || isOver ? undefined : this.#hitOf(key, entry);
  }

  loading(key: string): KeepLoaded {
    const begunMs = this.#nowMs();
    const load = { begunMs, checkedUpTo: this.#invalidations.count, address: undefined, isLocal: true };
    return (loaded) => {
      if (this.#calls.isWriting(key) || this.#calls.hasEndedSince(key, begunMs)) return;
      // An earlier load of the key may still be running.
      this.#calls.note(key, 0);
      if (loaded === undefined) this.#entries.delete(key);
      else this.#maybeKeep(key, loaded, load);
    };
  }

  #hitOf(key: string, entry: NearEntry): NearHit {
    const { format, version, expiresAt } = entry;
    const value = bytesOf(entry);
    const copy = (decode: Decode): unknown =>
      isNegativeOrPlaceholder({ format, value }) ? undefined : this.#decodedCopy(key, entry, decode);
    return { kind: "got", id: 0, found: true, format, value, version, expiresAt, copy };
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
    if (entry === undefined || entry.isLocal) return undefined;
    const nowMs = this.#nowMs();
    const { source, endsMs } = entry;
    const isOver = (endsMs !== undefined && nowMs >= endsMs) || this.#isInvalidated(key, entry);
    if (isOver || nowMs - currentMsOf(entry) >= this.#options.staleMs) {
      // Keep a stale entry if its node is polled, because the next poll may confirm it. An ended TTL or an
      // invalidation is final. An outage may still need any of them, or the value's stale period.
      if (!this.#hasGrace() && (isOver || source === undefined)) this.#entries.delete(key);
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

  #hasGrace(): boolean {
    return this.#options.graceMs !== undefined;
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
      case "claim":
        return this.#claiming(request.key, waiter);
      default:
        if (!("prefixes" in request))
          return REQUEST_KINDS[request.kind].changesAnyKey ? this.#clearing(waiter) : waiter;
        // The rule also covers the reads that are in flight when the invalidation ends. Until a repeat has
        // succeeded, the client hides the older entries, and those loaded since may stay.
        return follow(waiter, (result) => {
          const isTriedAgain = "isRepeat" in request && result instanceof CacheError && isTransient(result);
          if (!isTriedAgain) this.#invalidations.add(request);
        });
    }
  }

  changing({ access, key, tags }: Subject): void {
    if (!this.#hasGrace()) return;
    if (access === "invalidate") this.#invalidations.add({ tags, prefixes: [] });
    else if (access === "clear") this.#invalidations.add({ tags: [], prefixes: [key] });
    else if (access !== "none") {
      this.#entries.delete(key);
      this.#calls.note(key, 0);
    }
  }

  /** Invalidates all keys, and the reads in flight. */
  clear(): void {
    this.#entries.clear();
    this.#calls.noteAll();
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
    const isAlone = !this.#calls.hasEndedSince(key, read.begunMs);
    this.#calls.note(key, 0);
    // The version of a local value says nothing about its order among the cluster's.
    const replacesLocal = before?.isLocal === true;
    if (!reply.found || replacesLocal) this.#entries.delete(key);
    if (!reply.found || this.#calls.isWriting(key)) return;
    if (isAlone || (before !== undefined && !replacesLocal && reply.version >= before.version))
      this.#maybeKeep(key, reply, read);
  }

  #maybeKeep(key: string, reply: NearValue, { begunMs, checkedUpTo, address, isLocal = false }: Read): void {
    const hash = this.#hashOf(key);
    if (!this.#entries.has(key) && !this.#admits(hash)) return;
    const following = this.#following;
    const isFirst = address !== undefined && following?.firstOf(key) === address;
    const source = isFirst ? following?.changes.sourceOf(address, begunMs) : undefined;
    const needsConfirming = source === undefined && !isLocal && this.#hasGrace();
    if (needsConfirming && this.#unconfirmed.size < UNCONFIRMED_MAX) this.#unconfirmed.add(key);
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
      isLocal,
      value: undefined,
      valueBytes: 0,
      checkedUpTo,
      usedMs: wholeMs,
    };
    // An entry that is larger than the whole cache is not stored.
    if (this.#entries.set(key, entry).has(key)) this.#byHash.set(hash, key);
  }

  #endsMs(reply: NearValue): number {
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
    this.#calls.note(key, 1);
    return follow(waiter, () => this.#calls.note(key, -1));
  }

  /** The answer to a `claim` (from `getOrSet`) may have a newer value than the cached one. */
  #claiming(key: string, waiter: Waiter): Waiter {
    return follow(waiter, (result) => {
      if (result === undefined || result instanceof Error) return;
      this.#entries.delete(key);
      this.#calls.note(key, 0);
    });
  }

  #clearing(waiter: Waiter): Waiter {
    this.#entries.clear();
    this.#calls.clearsInFlight++;
    return follow(waiter, () => {
      this.#calls.clearsInFlight--;
      this.#calls.noteAll();
    });
  }
}

/** The last time at which the entry is known to have been current. */
function currentMsOf({ begunMs, source }: NearEntry): number {
  return source === undefined ? begunMs : Math.max(begunMs, source.currentMs);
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
