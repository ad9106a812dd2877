// The journal's file format: pure functions that encode and decode it. Every release must be able to read the
// journals of all earlier releases.
//
// - File: "RINGJRNL\r\n", 0x1a, "\n"; the format number; then frames as in `snapshot-format.ts`.
// - head frame: JSON, see {@link JournalHead}.
// - rules frame: JSON with new invalidation rules, as in a snapshot.
// - changes frame: records. Each has its kind (1 byte), the key's length (3), the slot (2), a version (8), an
//   origin (4), and the key in UTF-8.
// - slot frame, only after an operator's snapshot: one stored entry, as in a snapshot. A second entry is the
//   first one's patch: it has the version of the patch's base, and the patch as its value.

import { SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { Entry } from "../core/messages/values.ts";
import { isLock } from "../core/shared/entry-metadata.ts";
import { type EntryVersion, isPrepared, isRecordKey } from "../core/store/entry.ts";
import type { InvalidationRules } from "../core/store/invalidation-table.ts";
import type { Patch } from "../core/store/store.ts";
import type { StoreJournal } from "../core/store/store-journal.ts";
import { checkFormat, FRAME, FrameBuffer, isCount, NewerFormat, readJson } from "./snapshot-format.ts";
import type { Boot } from "./system-boot.ts";

export const JOURNAL_FORMAT = 1;
const MAGIC = Buffer.from("RINGJRNL\r\n\u001a\n", "latin1");

/** Record kinds. A number is never reused. */
export const CHANGE = {
  stored: 1,
  lockStored: 2,
  removed: 3,
  cleared: 4,
  dropped: 5,
  valuesEnded: 6,
} as const;
const RECORD_HEADER_BYTES = 18;
/** About what a slot frame takes beside its key and value. */
const VALUE_FRAME_BYTES = 96;
const BUFFER_BYTES = 64 * 1024;
/** A frame ends at this size, so that a reader needs no large buffer. */
const FRAME_BYTES_MAX = 32 * 1024;

export interface JournalHead {
  /** The running system that has written the journal; missing up to 0.11.0. */
  readonly boot?: Boot;
  /** Set if the journal began with or soon after an operator's snapshot: what tells it from its copies. */
  readonly backupOf?: { readonly inode: string; readonly birthNs: string };
}

/** One record. `key` is "" for a change of the whole slot. */
export interface JournalChange extends EntryVersion {
  readonly kind: (typeof CHANGE)[keyof typeof CHANGE];
  readonly slot: Slot;
  readonly key: string;
}

/** The bytes that a journal begins with. */
export function journalStart(head: JournalHead): Buffer {
  const format = Buffer.alloc(4);
  format.writeUInt32LE(JOURNAL_FORMAT);
  const frames = new FrameBuffer(256);
  frames.json(FRAME.head, head);
  return Buffer.concat([MAGIC, format, frames.bytes]);
}

/** @throws {DamagedSnapshot} when the file is not a journal; {NewerFormat} when its format is newer */
export function checkJournalPreamble(bytes: Buffer): void {
  checkFormat(bytes.length > 0, "was given up");
  checkFormat(bytes.length >= MAGIC.length + 4 && bytes.subarray(0, MAGIC.length).equals(MAGIC));
  const format = bytes.readUInt32LE(MAGIC.length);
  if (format > JOURNAL_FORMAT)
    throw new NewerFormat(`was written by a newer release (format ${format}, here ${JOURNAL_FORMAT})`);
}

/** @throws {DamagedSnapshot} when the payload is not JSON */
export function readJournalHead(payload: Buffer): JournalHead {
  return Object(readJson(payload));
}

/** Yields the records of a frame. @throws {DamagedSnapshot} when one is malformed */
export function* readChanges(payload: Buffer): Generator<JournalChange, void> {
  for (let at = 0; at < payload.length; ) {
    const keyAt = at + RECORD_HEADER_BYTES;
    checkFormat(keyAt <= payload.length);
    const kind = payload.readUInt8(at) as JournalChange["kind"];
    const slot = payload.readUInt16LE(at + 4) as Slot;
    const version = payload.readDoubleLE(at + 6);
    const origin = payload.readUInt32LE(at + 14);
    at = keyAt + payload.readUIntLE(at + 1, 3);
    checkFormat(kind >= CHANGE.stored && kind <= CHANGE.valuesEnded);
    checkFormat(at <= payload.length && slot < SLOT_COUNT && isCount(version));
    yield { kind, slot, version, origin, key: payload.toString("utf8", keyAt, at) };
  }
}

export function storedKindOf(entry: Entry): JournalChange["kind"] {
  return isLock(entry) ? CHANGE.lockStored : CHANGE.stored;
}

/** Collects a store's changes as frames, until they are taken. */
export class JournalEncoder implements StoreJournal {
  readonly #frames = new FrameBuffer(BUFFER_BYTES);
  /** The records of the next frame. A key takes at most 86 KiB (`SegmentStoreOptions.segmentBytes`). */
  readonly #records = Buffer.alloc(FRAME_BYTES_MAX + 96 * 1024);
  readonly #view = new DataView(this.#records.buffer);
  #at = 0;
  /** How many more bytes may go to stored values. Beyond that, only their keys are recorded. */
  valueBytesLeft = 0;

  get isEmpty(): boolean {
    return this.#at === 0 && this.#frames.length === 0;
  }

  /** Returns the frames since the last call. They are valid until the next change. */
  take(): Buffer {
    this.#endFrame();
    return this.#frames.drain();
  }

  stored(slot: Slot, entry: Entry, patch?: Patch): void {
    if (this.valueBytesLeft > 0 && this.#maybeAddValue(slot, entry, patch)) return;
    this.#add(storedKindOf(entry), slot, entry);
  }

  removed(slot: Slot, key: string, { version, origin }: EntryVersion): void {
    this.#add(CHANGE.removed, slot, { key, version, origin });
  }

  cleared(slot: Slot, version: number): void {
    this.#add(CHANGE.cleared, slot, { key: "", version, origin: 0 });
  }

  dropped(slot: Slot): void {
    this.#add(CHANGE.dropped, slot, { key: "", version: 0, origin: 0 });
  }

  invalidated(rules: InvalidationRules): void {
    const { tags, prefixes, taggedVersion, checksums, retiredVersion } = rules;
    this.#frames.json(FRAME.rules, { tags, prefixes, taggedVersion, checksums, retiredVersion });
  }

  #maybeAddValue(slot: Slot, entry: Entry, patch: Patch | undefined): boolean {
    const { key, value } = entry;
    // A transaction in flight loses its keys, because its record may be lost with another node.
    // An intent in place is recorded, because its outcome is a patch. A replay drops it if none follows.
    if (value === undefined || (isPrepared(entry) && patch === undefined) || isRecordKey(key)) return false;
    this.valueBytesLeft -= VALUE_FRAME_BYTES + key.length + value.length + (patch?.bytes.length ?? 0);
    if (this.valueBytesLeft <= 0) {
      this.#add(CHANGE.valuesEnded, slot, entry);
      return false;
    }
    this.#endFrame();
    this.#frames.beginSlot();
    this.#frames.entry(entry);
    if (patch !== undefined) {
      const { version, origin } = patch.base;
      this.#frames.entry({ ...entry, version, origin, key: "", value: patch.bytes });
    }
    this.#frames.endSlot({ slot, isLast: true, floor: 0, cleared: 0 });
    return true;
  }

  #add(kind: number, slot: Slot, { key, version, origin }: Pick<Entry, "key" | "version" | "origin">): void {
    const [view, at] = [this.#view, this.#at];
    const keyBytes = this.#records.write(key, at + RECORD_HEADER_BYTES);
    view.setUint32(at, kind | (keyBytes << 8), true);
    view.setUint16(at + 4, slot, true);
    view.setFloat64(at + 6, version, true);
    view.setUint32(at + 14, origin, true);
    this.#at += RECORD_HEADER_BYTES + keyBytes;
    if (this.#at >= FRAME_BYTES_MAX) this.#endFrame();
  }

  #endFrame(): void {
    if (this.#at > 0) this.#frames.raw(FRAME.changes, this.#records.subarray(0, this.#at));
    this.#at = 0;
  }
}
