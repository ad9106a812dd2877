// Snapshots of simulated nodes. They have the real file format, are written a few slots at a time while the
// node runs, and survive a crash.

import type { StopKind, WarmStart } from "../../../src/core/shared/warm-start.ts";
import type { Store } from "../../../src/core/store/store.ts";
import {
  FRAME,
  FRAME_HEADER_BYTES,
  FrameBuffer,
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
    const { clusterId, members, beganMs, wallMs } = this.#about;
    const rules = this.#walk.rules();
    return {
      warm: { clusterId, wallMs, members, rules },
      bytes: Buffer.from(this.#frames.bytes),
      beganMs,
      wallMs,
    };
  }
}

/** Puts the entries of a file into an empty store. Returns the keys that are prepared for transactions. */
export function load({ bytes, wallMs }: Snapshot, store: Store, loadedMs: number): readonly string[] {
  const loader = new SlotLoader(store, { writtenMs: wallMs, loadedMs });
  for (let at = 0; at < bytes.length; ) {
    const header = readFrameHeader(bytes, at);
    const start = at + FRAME_HEADER_BYTES;
    const read = header.kind === FRAME.slot ? readSlot : readUses;
    loader.take(read(header, bytes.subarray(start, start + header.length)));
    at = start + paddedLength(header.length);
  }
  if (loader.shortage !== undefined)
    throw new Violation("a node loads its own snapshot", JSON.stringify(loader.shortage));
  return loader.preparedKeys;
}
