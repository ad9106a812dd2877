// The forms in which the store lists the records that a `SlotCursor` visits. `store.ts` describes each.

import { emptyAtOf } from "../collections/collection-format.ts";
import { type Entry, VALUE_FORMAT } from "../messages/values.ts";
import { freshUntil, hasMetadata, isNegativeOrPlaceholder } from "../shared/entry-metadata.ts";
import { invalidatedEntryOf } from "./entry.ts";
import { FINGERPRINT_BYTES, Fingerprints } from "./fingerprints.ts";
import { mayStartWith } from "./key-buffer.ts";
import { PackedEntry } from "./packed-entry.ts";
import type { RecordCutoffs } from "./record-cutoffs.ts";
import { dueAt, hashAt, keyAt, originAt, TOMBSTONE, usesAt, versionAt } from "./record-layout.ts";
import type { RecordTable } from "./record-table.ts";
import { SlotCursor } from "./slot-cursor.ts";
import { type EntryHead, type EntrySink, headOf, type SlotPart, type WalkPosition } from "./store.ts";
import type { StoredCollections } from "./stored-collections.ts";

export class SlotListing {
  readonly #table: RecordTable;
  readonly #collections: StoredCollections;
  readonly #cutoffs: RecordCutoffs;
  readonly #packed = new PackedEntry();
  /** Reused for each batch, because V8 lets tens of megabytes of dead buffers pile up. */
  #fingerprintBytes = new Uint8Array(0);

  constructor(table: RecordTable, collections: StoredCollections, cutoffs: RecordCutoffs) {
    this.#table = table;
    this.#collections = collections;
    this.#cutoffs = cutoffs;
  }

  *entries(slot: number, part?: SlotPart): Generator<Entry, void> {
    const cursor = new SlotCursor(this.#table, slot, part);
    for (let ref = cursor.next(); ref !== 0; ref = cursor.next()) {
      const key = this.#table.keyOf(ref);
      yield this.#cutoffs.covers(ref, key) ? this.#invalidated(ref) : this.#collections.entryOf(ref, key);
    }
  }

  *heads(slot: number, part?: SlotPart, prefix = ""): Generator<EntryHead, void> {
    const cursor = new SlotCursor(this.#table, slot, part);
    for (let ref = cursor.next(); ref !== 0; ref = cursor.next()) {
      const words = this.#table.log.wordsOf(ref);
      if (mayStartWith(words, keyAt(words, this.#table.log.wordOf(ref)), prefix)) yield this.headOf(ref);
    }
  }

  /** The record's head as a reader sees it. */
  headOf(ref: number): EntryHead {
    const key = this.#table.keyOf(ref);
    if (this.#cutoffs.covers(ref, key)) return headOf(this.#invalidated(ref));
    const head = this.#table.headOf(ref, key);
    if (head.size === undefined || head.format !== VALUE_FORMAT.msgpack) return head;
    const { format, value } = this.#table.valuePrefixOf(ref);
    const emptyAt = emptyAtOf({ format, value });
    if (emptyAt < (head.expiresAt || Number.POSITIVE_INFINITY)) return { ...head, expiresAt: emptyAt };
    if (!hasMetadata(format, value)) return head;
    const expiresAt = freshUntil({ expiresAt: head.expiresAt, format, value });
    return { ...head, expiresAt, size: isNegativeOrPlaceholder({ format, value }) ? undefined : head.size };
  }

  pack(slot: number, taker: EntrySink): number {
    const cursor = new SlotCursor(this.#table, slot);
    let count = 0;
    for (let ref = cursor.next(); ref !== 0 && !taker.isFull; ref = cursor.next(), count++)
      this.#pass(ref, taker);
    return count;
  }

  packAfter(slot: number, after: WalkPosition, taker: EntrySink): string {
    const cursor = new SlotCursor(this.#table, slot, after);
    const hasRules = this.#cutoffs.rules.seq > 0;
    for (let last = 0, ref = cursor.next(); ref !== 0; last = ref, ref = cursor.next()) {
      if (taker.isFull) return this.#table.keyOf(last);
      if (hasRules && this.#cutoffs.covers(ref, this.#table.keyOf(ref))) taker.entry(this.#invalidated(ref));
      else this.#pass(ref, taker);
    }
    return "";
  }

  *fingerprints(slot: number, after: WalkPosition, wallMs: number): Generator<Fingerprints, void> {
    const cursor = new SlotCursor(this.#table, slot, after);
    for (let ref = cursor.next(); ref !== 0; ref = cursor.next())
      yield this.#fingerprintsFrom(ref, cursor, wallMs);
  }

  /** The fingerprints of `first` and of the rest of its batch. */
  #fingerprintsFrom(first: number, cursor: SlotCursor, wallMs: number): Fingerprints {
    const count = 1 + cursor.leftInBatch;
    const size = count * FINGERPRINT_BYTES;
    if (this.#fingerprintBytes.length < size) this.#fingerprintBytes = new Uint8Array(2 * size);
    const fingerprints = new Fingerprints(this.#fingerprintBytes.subarray(0, size));
    for (let index = 0; index < count; index++) {
      const ref = index === 0 ? first : cursor.next();
      const words = this.#table.log.wordsOf(ref);
      const at = this.#table.log.wordOf(ref);
      const dueMs = dueAt(words, at);
      fingerprints.set(index, {
        hash: hashAt(words, at),
        version: versionAt(words, at),
        origin: originAt(words, at),
        isValue: (words[at]! & TOMBSTONE) === 0 && (dueMs === 0 || wallMs < dueMs),
        uses: usesAt(words, at),
      });
    }
    return fingerprints;
  }

  usedHashes(slot: number, after?: WalkPosition, last?: WalkPosition): readonly number[] {
    const cursor = new SlotCursor(this.#table, slot, after);
    const hashes: number[] = [];
    for (let ref = cursor.next(); ref !== 0 && !(last && cursor.isAfter(ref, last)); ref = cursor.next()) {
      const words = this.#table.log.wordsOf(ref);
      const at = this.#table.log.wordOf(ref);
      for (let uses = usesAt(words, at); uses > 0; uses--) hashes.push(hashAt(words, at));
    }
    return hashes;
  }

  *versionsAbove(slot: number, above: number): Generator<readonly [string, number], void> {
    const cursor = new SlotCursor(this.#table, slot);
    for (let ref = cursor.next(); ref !== 0; ref = cursor.next()) {
      const { version } = this.#table.versionOf(ref);
      if (version > above) yield [this.#table.keyOf(ref), version];
    }
  }

  #pass(ref: number, taker: EntrySink): void {
    if (this.#table.showPacked(ref, this.#packed)) {
      taker.packed(this.#packed);
      return;
    }
    const key = this.#table.keyOf(ref);
    const streamed = taker.streamed && this.#collections.stream(ref, key);
    if (streamed === undefined) taker.entry(this.#collections.entryOf(ref, key));
    else taker.streamed?.(streamed);
  }

  #invalidated(ref: number): Entry {
    return invalidatedEntryOf(this.#table.tombstoneOf(ref));
  }
}
