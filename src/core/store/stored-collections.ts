// Lets the store read and change part of a collection at a cost that does not depend on its size.
//
// In the log, a large collection is an encoded version followed by the patches since then. It is rewritten
// whole once a fifth of it is patches or removed members, so rewriting costs a constant amount per patch. The
// collections used last are also kept decoded. That copy is only a cache: the log alone holds the truth.
//
// A write intent in place follows the value and its patches (`write-intents.ts`). Its outcome replaces it by
// one more patch. Meanwhile the decoded copy is the old value.

import { assert } from "../../base/assert.ts";
import { Collection, capacityFor } from "../collections/collection.ts";
import { compareBytes, headerBytes, headerOf, NO_PAYLOAD } from "../collections/collection-format.ts";
import { applyPatch } from "../collections/collection-patch.ts";
import {
  type OpenCollection,
  outlineOf,
  selectedOf,
  sourceOf,
  wholeValueOf,
} from "../collections/open-collection.ts";
import { WHOLE_BYTES_MAX, WHOLE_IF_SMALL } from "../collections/selection.ts";
import type { Entry } from "../messages/values.ts";
import { bareValue, hasLongHeader, withMetadataOf } from "../shared/entry-metadata.ts";
import { type EntryVersion, isPrepared, isSameVersion } from "./entry.ts";
import type { RecordTable } from "./record-table.ts";
import type { Patch, StreamedEntry } from "./store.ts";
import { selectsHead, valueHeadOf } from "./value-head.ts";
import { isPartialIntent, outcomeBetween, readPrepared, repacked, settledEntry } from "./write-intents.ts";

/** A collection below this share of a segment (1 KiB by default) is cheaper to read and send whole. */
const SMALL_SHARE = 1 / 256;
/** Decoded collections take at most this share of the budget, on top of it. The last one always stays. */
const DECODED_SHARE = 1 / 8;
/** The objects of one decoded collection on the JavaScript heap. */
const OBJECT_BYTES = 4_096;
/** Decoded collections that were not used for this long are dropped. */
const IDLE_MS = 60_000;
/** Indexing this many members takes a few milliseconds. */
const INDEXED_PER_SWEEP = 16_384;
/** The room for new members after decoding. Without it, the first one would have all others copied. */
const SPARE_SHARE = 1 / 16;
/** How many times its own size a collection may take in the log. */
const GROWTH_MAX = 1.25;

interface Decoded extends OpenCollection, EntryVersion {
  readonly bytes: number;
  readonly usedMs: number;
}

export class StoredCollections {
  readonly #table: RecordTable;
  readonly #bytesMax: number;
  /** By key, least recently used first. */
  readonly #decoded = new Map<string, Decoded>();
  /** The keys of large ones whose index may be incomplete. A replica needs it after a failover. */
  readonly #unindexed = new Set<string>();
  #bytes = 0;
  #wallMs = 0;
  #displacedBytesTotal = 0;

  constructor(table: RecordTable, budgetBytes: number) {
    this.#table = table;
    this.#bytesMax = budgetBytes * DECODED_SHARE;
  }

  /** A copy of the record's entry. With `select`, a value that is not small yields only that part. */
  entryOf(ref: number, key: string, select?: Uint8Array): Entry {
    const table = this.#table;
    if (table.isPatched(ref) && table.isIntent(ref))
      return this.filled(ref, table.intentOf(ref, key), select);
    const part = select && this.#select(ref, key, select);
    if (part !== undefined) return table.entryWith(ref, key, part);
    if (!table.isPatched(ref)) return table.entryOf(ref, key);
    const open = this.#cached(ref, key) ?? this.#decode(ref);
    assert(open !== undefined, "a valid collection before its patches");
    return table.entryWith(ref, key, wholeValueOf(open));
  }

  /** See `Store.stream`. */
  stream(ref: number, key: string): StreamedEntry | undefined {
    const table = this.#table;
    if (table.isIntent(ref)) return undefined;
    const open = this.#cached(ref, key) ?? (table.isPatched(ref) ? this.#decode(ref) : undefined);
    return open && { ...table.entryWith(ref, key, open.placeholder), value: sourceOf(open) };
  }

  /**
   * Fills a partial write intent from the record's value: wholly, or with the parts that `select` asks for.
   */
  filled(ref: number, intent: Entry, select?: Uint8Array): Entry {
    const { before, after, patch } = readPrepared(intent.value);
    const header = headerOf(before);
    if (selectsHead(select) || (header !== undefined && selectsOutline(select, header.byteLength)))
      return { ...intent, value: repacked(intent.value, { patch: undefined }) };
    const open = header && this.#opened(ref, intent.key);
    const part = open && select?.length !== WHOLE_IF_SMALL.length ? select : undefined;
    const bytesOf = (each: OpenCollection): Uint8Array | undefined =>
      part === undefined ? wholeValueOf(each) : selectedOf(each, part);
    const value = repacked(intent.value, {
      before: { ...before, value: open === undefined ? this.#storedValueOf(ref, intent.key) : bytesOf(open) },
      after: open && patch ? { ...after, value: whilePatched(open, patch, bytesOf) } : after,
      form: part && "partial",
      patch: undefined,
    });
    return { ...intent, value };
  }

  /** Whether the partial write intent fits the record, which is then about to hold it. */
  maybePrepare(ref: number, intent: Entry, base: EntryVersion): boolean {
    const table = this.#table;
    if (ref === 0 || table.isTombstone(ref) || table.isIntent(ref) || !isPartialIntent(intent)) return false;
    if (!isSameVersion(table.versionOf(ref), base)) return false;
    const { after, patch } = readPrepared(intent.value);
    const open = patch === undefined ? this.#cached(ref, intent.key) : this.#opened(ref, intent.key);
    // Nobody could refuse the patch once the transaction has committed.
    const outline = open && patch && whilePatched(open, patch, outlineOf);
    if (patch !== undefined && (!outline || !after.value || compareBytes(outline, after.value) !== 0))
      return false;
    if (open !== undefined) this.keep(intent.key, intent, open);
    return true;
  }

  /**
   * If `outcome` is the version that ends the record's write intent, returns what to store: the entry, and
   * the patch if its value is an outline.
   */
  settled(ref: number, outcome: Entry): { readonly entry: Entry; readonly patch?: Patch } | undefined {
    const table = this.#table;
    const result =
      ref !== 0 && table.isIntent(ref) ? outcomeBetween(table.versionOf(ref), outcome) : undefined;
    if (result === undefined) return undefined;
    const intent = table.intentOf(ref, outcome.key);
    const { before, after, patch } = readPrepared(intent.value);
    const entry = settledEntry(intent, result);
    const keepsOld = result === "aborted" || (result === "committed" && after === before);
    if (!keepsOld || !isPartialIntent(intent))
      return result === "committed" && patch ? { entry, patch: { base: intent, bytes: patch } } : { entry };
    const open = headerOf(before) && this.#opened(ref, entry.key);
    if (open === undefined) return { entry: { ...entry, value: this.#storedValueOf(ref, entry.key) } };
    return { entry: { ...entry, value: outlineOf(open) }, patch: { base: intent, bytes: NO_PAYLOAD } };
  }

  get displacedBytesTotal(): number {
    return this.#displacedBytesTotal;
  }

  /** The record's decoded collection; `undefined` if it is small or the record holds none. */
  open(ref: number, key: string): OpenCollection | undefined {
    return this.#outlineOf(ref, key) && this.#opened(ref, key);
  }

  #opened(ref: number, key: string): OpenCollection | undefined {
    const open = this.#cached(ref, key) ?? this.#decode(ref);
    if (open !== undefined) this.keep(key, this.#table.versionOf(ref), open);
    return open;
  }

  /**
   * Returns the record's collection with the patch applied, and leaves the record unchanged. Returns
   * `undefined` unless the record is the patch's base and the result has the outline in `entry`.
   */
  patched(ref: number, entry: Entry, { base, bytes }: Patch): OpenCollection | undefined {
    const { key, value: outline } = entry;
    if (ref === 0 || outline === undefined || !isSameVersion(this.#table.versionOf(ref), base))
      return undefined;
    const open = this.#cached(ref, key) ?? this.#decode(ref);
    this.forget(key);
    if (open === undefined || headerOf(entry) === undefined || !applyPatch(open.collection, bytes))
      return undefined;
    const placeholder = outlineOf(open);
    const isExpected = open.collection.size > 0 && compareBytes(placeholder, outline) === 0;
    return isExpected ? { placeholder, collection: open.collection } : undefined;
  }

  /** Whether to append the patch that led to `open`, instead of rewriting the collection. */
  shouldAppend(ref: number, open: OpenCollection, patch: Uint8Array): boolean {
    if (!this.#table.canAppend(ref, open.placeholder, patch)) return false;
    const { baseBytes, storedBytes } = this.#table.lengthsOf(ref);
    return storedBytes + patch.length <= GROWTH_MAX * Math.min(baseBytes, open.collection.byteLength);
  }

  /** Caches the decoded form of one version of the key, unless replaced records have bloated it. */
  keep(key: string, { version, origin }: EntryVersion, { placeholder, collection }: OpenCollection): void {
    this.forget(key);
    if (collection.isSparse) return;
    const bytes = collection.memoryBytes + placeholder.length + OBJECT_BYTES;
    while (this.#bytes > 0 && this.#bytes + bytes > this.#bytesMax) {
      const [oldestKey, oldest] = this.#decoded.entries().next().value!; // `#bytes` is above 0
      this.#displacedBytesTotal += oldest.collection.byteLength;
      this.forget(oldestKey);
    }
    this.#decoded.set(key, { version, origin, placeholder, collection, bytes, usedMs: this.#wallMs });
    this.#bytes += bytes;
    if (collection.size > INDEXED_PER_SWEEP && collection.kind !== "list") this.#unindexed.add(key);
  }

  forget(key: string): void {
    if (this.#bytes === 0) return;
    this.#bytes -= this.#decoded.get(key)?.bytes ?? 0;
    this.#decoded.delete(key);
  }

  sweep(wallMs: number): void {
    this.#wallMs = wallMs;
    for (const key of this.#unindexed) {
      if (this.#decoded.get(key)?.collection.buildIndex(INDEXED_PER_SWEEP) === false) break;
      this.#unindexed.delete(key);
    }
    for (const [key, { usedMs }] of this.#decoded) {
      if (wallMs - usedMs < IDLE_MS) return;
      this.forget(key);
    }
  }

  #select(ref: number, key: string, select: Uint8Array): Uint8Array | undefined {
    if (selectsHead(select)) return this.#outlineOf(ref, key) ?? this.#headOf(ref, key);
    if (select.length <= WHOLE_IF_SMALL.length)
      return selectsOutline(select, this.#table.headOf(ref, key).size ?? 0)
        ? this.#outlineOf(ref, key)
        : undefined;
    const open = this.open(ref, key);
    return open && selectedOf(open, select);
  }

  /** A copy of a value that has no patches, without a write intent in place. */
  #storedValueOf(ref: number, key: string): Uint8Array | undefined {
    return this.#table.entryOf(ref, key).value?.subarray(0, this.#table.lengthsOf(ref).storedBytes);
  }

  /** A copy of the outline; `undefined` if the collection is small or the record holds none. */
  #outlineOf(ref: number, key: string): Uint8Array | undefined {
    if (!this.#isSelectable(ref, key)) return undefined;
    const prefix = this.#table.valuePrefixOf(ref);
    const header = hasLongHeader(prefix) ? undefined : headerOf(prefix);
    if (header === undefined) return undefined;
    // The metadata must state the outline's length, as in `outlineOf`: a patch is checked against its bytes.
    const { format, value } = bareValue(prefix);
    return withMetadataOf(prefix, { format, value: value!.slice(0, headerBytes(header.layout)) }).value;
  }

  #headOf(ref: number, key: string): Uint8Array | undefined {
    if (!this.#isSelectable(ref, key)) return undefined;
    return valueHeadOf(this.#table.valuePrefixOf(ref), this.#table.lengthsOf(ref).storedBytes);
  }

  #isSelectable(ref: number, key: string): boolean {
    const head = this.#table.headOf(ref, key);
    return (head.size ?? 0) >= this.#table.log.pool.segmentBytes * SMALL_SHARE && !isPrepared(head);
  }

  #cached(ref: number, key: string): OpenCollection | undefined {
    const known = this.#decoded.get(key);
    if (known === undefined || this.#table.isTombstone(ref)) return undefined;
    return isSameVersion(known, this.#table.versionOf(ref)) ? known : undefined;
  }

  #decode(ref: number): OpenCollection | undefined {
    const table = this.#table;
    if (table.isTombstone(ref)) return undefined;
    const { baseBytes, storedBytes, intentBytes } = table.lengthsOf(ref);
    if (table.isIntent(ref) && intentBytes === 0) return undefined;
    const stored = new Uint8Array(capacityFor(storedBytes + intentBytes, storedBytes * SPARE_SHARE));
    table.copyValue(ref, stored.subarray(0, storedBytes + intentBytes));
    // New members overwrite the patches.
    const [value, patches] = [stored.subarray(0, baseBytes), stored.slice(baseBytes, storedBytes)];
    const { format } = table.valuePrefixOf(ref);
    const collection = Collection.open(bareValue({ format, value }), stored.length - baseBytes);
    if (collection === undefined) return undefined;
    assert(applyPatch(collection, patches), "stored patches to be valid");
    return { placeholder: outlineOf({ placeholder: value, collection }), collection };
  }
}

function selectsOutline(select: Uint8Array | undefined, size: number): boolean {
  return select?.length === 0 || (select?.length === WHOLE_IF_SMALL.length && size > WHOLE_BYTES_MAX);
}

/** Calls `read` on the collection as the patch would leave it; `undefined` if the patch is invalid. */
function whilePatched<T>(
  open: OpenCollection,
  patch: Uint8Array,
  read: (open: OpenCollection) => T,
): T | undefined {
  open.collection.begin();
  const result = applyPatch(open.collection, patch) && open.collection.size > 0 ? read(open) : undefined;
  open.collection.rollback();
  return result;
}
