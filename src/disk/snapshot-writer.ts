// Writes a snapshot while the node keeps serving, by time slicing: after each slice the writer yields to the
// event loop. While clients are being served it also sleeps after each slice, so that it uses only about 2 %
// of the time and barely affects p99 latency. Its only extra memory is two 1 MiB buffers: one is filled while
// the other is written. They grow to the size of the largest value.

import type { Store } from "../core/store/store.ts";
import { monotonicMs } from "../io/time/clock.ts";
import { nextTurn, sleep } from "../io/time/real-timers.ts";
import { FRAME, FrameBuffer, preamble } from "./snapshot-format.ts";
import type { SnapshotHead } from "./snapshot-metadata.ts";
import { StoreEncoder } from "./store-encoder.ts";

const BUFFER_BYTES = 1024 * 1024;
/** A buffer is written to the file at this size. That leaves 256 KiB, so the last frame usually fits too. */
const FLUSH_BYTES = BUFFER_BYTES - 256 * 1024;
/** How long the snapshot writer runs before it yields to the event loop. */
const SLICE_MS = 0.2;
/** The snapshot writer's sleep between bursts of work while the node serves clients. */
const SLEEP_MS = 10;
/** The time in which a snapshot should finish. The writer shortens its sleeps when it falls behind. */
const TARGET_DURATION_MS = 300_000;
const SLEEP_MS_MIN = 2;

/** Where a snapshot is written: the methods of a file handle that the writer uses. */
export interface SnapshotOutput {
  write(bytes: Buffer, offset: number, length: number): Promise<{ bytesWritten: number }>;
  datasync(): Promise<void>;
}

export interface WriteOptions {
  /** Whether the writer should sleep between bursts: clients are active and the snapshot is not urgent. */
  shouldThrottle(): boolean;
  /** Aborts the write, which leaves the file unusable. */
  readonly signal?: AbortSignal;
}

export interface Written {
  readonly entries: number;
  readonly bytes: number;
}

/** Writes a snapshot to the file, which the caller must then fsync. Rejects on an I/O error or an abort. */
export async function writeSnapshot(
  handle: SnapshotOutput,
  { store, head }: { readonly store: Store; readonly head: SnapshotHead },
  { shouldThrottle, signal }: WriteOptions,
): Promise<Written> {
  const frames = new FrameBuffer(BUFFER_BYTES);
  const walk = new StoreEncoder(store, frames);
  const output = new Output(handle);
  const isFull = (): boolean => frames.length >= FLUSH_BYTES && walk.state === "ready";
  const beganMs = monotonicMs();
  await output.write(preamble());
  frames.json(FRAME.head, head);
  while (!walk.isDone) {
    signal?.throwIfAborted();
    const untilMs = monotonicMs() + SLICE_MS;
    do walk.step();
    while (!walk.isDone && !isFull() && walk.state !== "waiting" && monotonicMs() < untilMs);
    if (isFull()) await output.write(frames.take());
    const isBehind = monotonicMs() - beganMs > walk.share * TARGET_DURATION_MS;
    await (shouldThrottle() || walk.state === "waiting"
      ? sleep(isBehind ? SLEEP_MS_MIN : SLEEP_MS)
      : nextTurn());
  }
  const rulesAt = output.bytes + frames.length;
  for (const rules of walk.rules()) frames.json(FRAME.rules, rules);
  frames.end({ frames: walk.frameCount, entries: walk.entryCount, rulesAt });
  await output.write(frames.take());
  await output.end();
  return { entries: walk.entryCount, bytes: output.bytes };
}

/** Writes buffers to the file in order. Runs fdatasync in the background, so the final fsync is short. */
class Output {
  readonly #handle: SnapshotOutput;
  #writing: Promise<void> = Promise.resolve();
  #syncing: Promise<void> = Promise.resolve();
  #isSyncing = false;
  /** Total bytes passed to {@link write}, including those not yet on disk. */
  bytes = 0;

  constructor(handle: SnapshotOutput) {
    this.#handle = handle;
  }

  /**
   * Waits for the previous write, then starts this one in the background. The previous write's buffer can
   * then be reused. Rejects if the previous write failed.
   */
  async write(bytes: Buffer): Promise<void> {
    await this.#writing;
    this.bytes += bytes.length;
    this.#writing = this.#write(bytes);
    // Prevents an unhandled rejection. A write error is thrown by the next `write` or `end`.
    this.#writing.catch(() => {});
  }

  async end(): Promise<void> {
    await this.#writing;
    await this.#syncing;
  }

  async #write(bytes: Buffer): Promise<void> {
    for (let at = 0; at < bytes.length; )
      at += (await this.#handle.write(bytes, at, bytes.length - at)).bytesWritten;
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    this.#syncing = this.#syncing.then(() => this.#sync());
    this.#syncing.catch(() => {});
  }

  async #sync(): Promise<void> {
    await this.#handle.datasync();
    this.#isSyncing = false;
  }
}
