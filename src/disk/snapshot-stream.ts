// Loads a snapshot into a store while its bytes arrive, and holds only one frame at a time. Unlike a file, a
// stream has its invalidation rules last, and they apply as later invalidations do. Any damage is an error,
// because the sender still has the entries.

import type { Store } from "../core/store/store.ts";
import { readNow } from "../io/time/clock.ts";
import type { MemoryShortage } from "./memory-shortage.ts";
import {
  checkFormat,
  checkPreamble,
  FRAME,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  isIntact,
  PREAMBLE_BYTES,
  paddedLength,
  readFrameHeader,
  readJson,
  readSlot,
  readUses,
} from "./snapshot-format.ts";
import { parseHead, parseRules, type SnapshotHead } from "./snapshot-metadata.ts";
import { SlotLoader } from "./snapshot-slot-loader.ts";

export class SnapshotStream {
  readonly #store: Store;
  #buffer = Buffer.alloc(0);
  /** What the next bytes are: the preamble, a frame's header, or the payload of this header. */
  #next: "preamble" | "header" | FrameHeader = "preamble";
  #filled = 0;
  #open: { readonly head: SnapshotHead; readonly loader: SlotLoader } | undefined;
  #isComplete = false;

  /** @param store Must be empty. */
  constructor(store: Store) {
    this.#store = store;
  }

  /** Set if entries that may not be evicted were left out. */
  get shortage(): MemoryShortage | undefined {
    return this.#open?.loader.shortage;
  }

  /** @throws {DamagedSnapshot} for invalid bytes; {NewerFormat} for a newer format */
  write(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; ) {
      const size = this.#nextSize();
      if (this.#buffer.length < size) this.#buffer = Buffer.alloc(size);
      const copied = bytes.copy(this.#buffer, this.#filled, at, at + size - this.#filled);
      at += copied;
      this.#filled += copied;
      if (this.#filled === size) this.#take(this.#buffer.subarray(0, size));
    }
  }

  /** @throws {DamagedSnapshot} if the snapshot is incomplete */
  end(): SnapshotHead {
    checkFormat(this.#isComplete && this.#open !== undefined, "is truncated");
    checkFormat(this.#open.loader.finish(true) === 0);
    return this.#open.head;
  }

  #nextSize(): number {
    if (this.#next === "preamble") return PREAMBLE_BYTES;
    return this.#next === "header" ? FRAME_HEADER_BYTES : paddedLength(this.#next.length);
  }

  #take(bytes: Buffer): void {
    const part = this.#next;
    this.#filled = 0;
    this.#next = part === "header" ? readFrameHeader(bytes, 0) : "header";
    if (part === "preamble") checkPreamble(bytes);
    else if (part !== "header") this.#load(part, bytes);
  }

  #load(header: FrameHeader, bytes: Buffer): void {
    checkFormat(isIntact(header, bytes, 0));
    const payload = bytes.subarray(0, header.length);
    if (this.#open === undefined) {
      const head = parseHead(readJson(payload));
      const times = { writtenMs: head.wallMs, loadedMs: readNow().wallMs };
      this.#open = { head, loader: new SlotLoader(this.#store, times) };
    } else if (header.kind === FRAME.slot) this.#open.loader.take(readSlot(header, payload));
    else if (header.kind === FRAME.uses) this.#open.loader.take(readUses(header, payload));
    else if (header.kind === FRAME.rules) this.#store.invalidate(parseRules(readJson(payload)));
    else if (header.kind === FRAME.end) this.#isComplete = true;
  }
}
