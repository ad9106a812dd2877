// Snapshots of simulated nodes. They have the real file format, are written a few slots at a time while the
// node runs, and survive a crash. So do their journals, of which only the files are not simulated.

import type { StopKind, WarmStart } from "../../../src/core/shared/warm-start.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { JournalReplay } from "../../../src/disk/journal-replay.ts";
import {
  FRAME,
  FRAME_HEADER_BYTES,
  FrameBuffer,
  type FrameHeader,
  paddedLength,
  readFrameHeader,
  readSlot,
  readUses,
} from "../../../src/disk/snapshot-format.ts";
import { SlotLoader } from "../../../src/disk/snapshot-slot-loader.ts";
import { StoreEncoder } from "../../../src/disk/store-encoder.ts";
import { Violation } from "../checkers/violation.ts";

/** The number of slots written per step. With the real slot count, a snapshot takes about 17 steps. */
const SLOTS_PER_STEP = 1_000;

/** A file on a simulated disk. */
export interface Snapshot {
  /** The snapshot's cluster metadata and invalidation rules. */
  readonly warm: WarmStart;
  /** The encoded entries of all slots. */
  readonly bytes: Buffer;
  /** When writing began: in virtual time, and by the node's wall clock. */
  readonly beganMs: number;
  readonly wallMs: number;
  /** What the data folder records about the stop that followed. */
  readonly stop?: StopKind | undefined;
  /** The node's journal, and its length when writing began. A backup has none. */
  readonly journal?: { readonly chunks: Buffer[]; readonly from: number } | undefined;
}

/** The snapshot metadata that is known when writing begins. */
type About = Omit<Snapshot, "warm" | "bytes"> & Pick<WarmStart, "clusterId" | "members">;

/** A snapshot that is being written. */
export class SnapshotWriting {
  readonly #about: About;
  readonly #frames = new FrameBuffer(64 * 1024);
  readonly #walk: StoreEncoder;

  constructor(store: Store, about: About) {
    this.#about = about;
    this.#walk = new StoreEncoder(store, this.#frames);
  }

  /** Writes the next batch of slots. Returns the snapshot once it is complete. */
  step(): Snapshot | undefined {
    for (let count = 0; count < SLOTS_PER_STEP && !this.#walk.isDone; count++) this.#walk.step();
    return this.#walk.isDone ? this.#file() : undefined;
  }

  /** Writes all that is left. */
  finish(): Snapshot {
    while (!this.#walk.isDone) this.#walk.step();
    return this.#file();
  }

  #file(): Snapshot {
    const { clusterId, members, beganMs, wallMs, journal } = this.#about;
    const rules = this.#walk.rules();
    return {
      warm: { clusterId, wallMs, members, rules },
      bytes: Buffer.from(this.#frames.bytes),
      beganMs,
      wallMs,
      journal,
    };
  }
}

/**
 * Puts the entries of a file into an empty store. `newStore` creates the store of the journal's tombstones.
 */
export function load(file: Snapshot, store: Store, loadedMs: number, newStore: () => Store): WarmStart {
  const { warm, stop, journal } = file;
  const loader = new SlotLoader(store, { writtenMs: file.wallMs, loadedMs });
  for (const [header, payload] of framesOf(file.bytes))
    loader.take((header.kind === FRAME.slot ? readSlot : readUses)(header, payload));
  if (loader.shortage !== undefined)
    throw new Violation("a node loads its own snapshot", JSON.stringify(loader.shortage));
  const { preparedKeys } = loader;
  if (journal === undefined || stop === "clean") return { ...warm, stop, preparedKeys };
  const crash = new JournalReplay(store, newStore(), file.wallMs);
  for (const frame of framesOf(Buffer.concat(journal.chunks.slice(journal.from)))) crash.take(...frame);
  crash.forgetIntents(preparedKeys);
  return { ...warm, stop, preparedKeys, crash };
}

function* framesOf(bytes: Buffer): Generator<[FrameHeader, Buffer], void> {
  for (let at = 0; at < bytes.length; ) {
    const header = readFrameHeader(bytes, at);
    const start = at + FRAME_HEADER_BYTES;
    yield [header, bytes.subarray(start, start + header.length)];
    at = start + paddedLength(header.length);
  }
}
