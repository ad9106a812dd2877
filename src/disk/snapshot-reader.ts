// Loads a snapshot into a store. The end frame is read first: it shows that the file is complete and locates
// the invalidation rules, which are applied before any entry. The hash slots are then read in one pass. A
// damaged hash slot is skipped entirely, because its lost part may hold tombstones (records of deletes).
// Without those tombstones, deleted values could come back.

import { open } from "node:fs/promises";
import type { InvalidationRules } from "../core/store/invalidation-table.ts";
import type { Store } from "../core/store/store.ts";
import { readNow } from "../io/time/clock.ts";
import { type Frame, FrameReader, readAt, type SnapshotInput } from "./frame-reader.ts";
import type { MemoryShortage } from "./memory-shortage.ts";
import {
  checkFormat,
  checkPreamble,
  DamagedSnapshot,
  END_BYTES,
  FRAME,
  FRAME_HEADER_BYTES,
  isIntact,
  PREAMBLE_BYTES,
  readEnd,
  readFrameHeader,
  readJson,
  readSlot,
  readUses,
  type SlotPiece,
  type SlotUses,
  type SnapshotEnd,
} from "./snapshot-format.ts";
import { parseHead, parseRules, type SnapshotHead } from "./snapshot-metadata.ts";
import { type DamagedPiece, SlotLoader } from "./snapshot-slot-loader.ts";

export interface Loaded {
  readonly head: SnapshotHead;
  readonly rules: readonly InvalidationRules[];
  /** The loaded keys that hold a value of a transaction that was prepared but not yet committed. */
  readonly preparedKeys: readonly string[];
  readonly entries: number;
  readonly bytes: number;
  /** Slots skipped as damaged, including all those after the point where the file becomes unreadable. */
  readonly slotsDamaged: number;
  /** Set if entries that may not be evicted were left out. */
  readonly shortage: MemoryShortage | undefined;
}

/** An open snapshot file whose header, invalidation rules and end frame have been validated. */
export class SnapshotReader {
  readonly file: string;
  readonly head: SnapshotHead;
  readonly #handle: SnapshotInput;
  readonly #opened: Opened;

  private constructor(file: string, handle: SnapshotInput, opened: Opened) {
    this.file = file;
    this.head = opened.head;
    this.#handle = handle;
    this.#opened = opened;
  }

  /** @throws {DamagedSnapshot} when the file is invalid or truncated; {NewerFormat} for a newer format */
  static async open(file: string, input?: SnapshotInput): Promise<SnapshotReader> {
    const handle = input ?? (await open(file, "r"));
    try {
      return new SnapshotReader(file, handle, await openFrames(handle));
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  get entryCount(): number {
    return this.#opened.end.entries;
  }

  /**
   * Loads the snapshot into the store, which must be empty. Expired entries are loaded too, because this
   * node's clock cannot be trusted until it has been compared with the other nodes' clocks.
   */
  async load(store: Store): Promise<Loaded> {
    const { rules, frames, end } = this.#opened;
    for (const each of rules) store.invalidate(each);
    const loader = new SlotLoader(store, { writtenMs: this.head.wallMs, loadedMs: readNow().wallMs });
    for await (const piece of this.pieces()) loader.take(piece);
    const { entries, preparedKeys, shortage } = loader;
    const bytes = (await this.#handle.stat()).size;
    const slotsDamaged = loader.finish(frames.at >= end.rulesAt);
    return { head: this.head, rules, preparedKeys, entries, bytes, slotsDamaged, shortage };
  }

  /** Yields the content of each hash slot frame in file order. Stops where the file becomes unreadable. */
  async *pieces(): AsyncGenerator<SlotPiece | SlotUses | DamagedPiece, void> {
    const { frames, end } = this.#opened;
    while (frames.at < end.rulesAt) {
      const frame = await frames.next().catch(ignoreDamage);
      if (frame === undefined) return;
      if (frame.header.kind === FRAME.slot) yield pieceOf(frame);
      else if (frame.header.kind === FRAME.uses && frame.isIntact)
        yield readUses(frame.header, frame.payload);
    }
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}

interface Opened {
  readonly head: SnapshotHead;
  readonly frames: FrameReader;
  readonly end: SnapshotEnd;
  readonly rules: readonly InvalidationRules[];
}

async function openFrames(handle: SnapshotInput): Promise<Opened> {
  const { size } = await handle.stat();
  const first = await readAt(handle, 0, PREAMBLE_BYTES);
  checkFormat(first.length === PREAMBLE_BYTES, size === 0 ? "is empty" : "is not a snapshot");
  checkPreamble(first);
  const last = await readAt(handle, Math.max(0, size - END_BYTES), END_BYTES);
  checkFormat(last.length === END_BYTES && (size & 3) === 0, "is truncated");
  const end = readEndFrame(last);
  const frames = new FrameReader(handle, PREAMBLE_BYTES);
  const head = await frames.next();
  checkFormat(head.header.kind === FRAME.head && head.isIntact);
  return { head: parseHead(readJson(head.payload)), frames, end, rules: await readRules(handle, end) };
}

function readEndFrame(bytes: Buffer): SnapshotEnd {
  try {
    const header = readFrameHeader(bytes, 0);
    checkFormat(header.kind === FRAME.end && isIntact(header, bytes, FRAME_HEADER_BYTES), "is truncated");
    return readEnd(bytes.subarray(FRAME_HEADER_BYTES));
  } catch {
    throw new DamagedSnapshot("is truncated");
  }
}

function pieceOf({ header, payload, isIntact }: Frame): SlotPiece | DamagedPiece {
  return isIntact ? readSlot(header, payload) : { slot: header.slot, isDamaged: true };
}

/** Swallows a {@link DamagedSnapshot} error, so that loading ends at the damage. Rethrows other errors. */
function ignoreDamage(error: unknown): undefined {
  if (!(error instanceof DamagedSnapshot)) throw error;
}

/** Reads the tag and prefix invalidations. Without them, loading could bring back invalidated entries. */
async function readRules(handle: SnapshotInput, end: SnapshotEnd): Promise<readonly InvalidationRules[]> {
  const rules: InvalidationRules[] = [];
  const frames = new FrameReader(handle, end.rulesAt);
  for (let frame = await frames.next(); frame.header.kind !== FRAME.end; frame = await frames.next()) {
    if (frame.header.kind !== FRAME.rules) continue;
    checkFormat(frame.isIntact);
    rules.push(parseRules(readJson(frame.payload)));
  }
  return rules;
}
