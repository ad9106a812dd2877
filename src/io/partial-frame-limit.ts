// Limits the memory of partly received client frames (slowloris protection). A frame may be twice the largest
// value, and ws buffers it until it is complete, so all connections of a server share one limit. Above it,
// the connection with the oldest partial frame is closed, but only after one second: legitimate frames within
// a data centre take tens of milliseconds.
//
// Polled twice a second, from the bytes read since each connection's last frame; receiving does no
// accounting.

export const POLL_INTERVAL_MS = 500;
/** How long a frame may take to arrive while partly received frames exceed their memory limit. */
const GRACE_MS = 1_000;
/** Partly received frames below this size do not count towards the memory limit. */
const UNFINISHED_BYTES_MIN = 4 * 1024;

export interface Writer {
  /** The partial frame: its bytes so far, and its offset in the stream (`since`), which identifies it. */
  readonly unfinished: { readonly bytes: number; readonly since: number };
  terminate(reason: string): void;
}

/** Tracks connections with a partly received frame, and closes the slowest while the limit is exceeded. */
export class PartialFrameLimit {
  readonly #bytesMax: number;
  /** The connections that have a partial frame, oldest frame first. */
  #writers = new Map<Writer, { readonly since: number; readonly seenMs: number }>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Closes connections with overdue frames until the total is within the limit. `nowMs` is monotonic. */
  poll(writers: Iterable<Writer>, nowMs: number): void {
    const before = this.#writers;
    const unfinished = [...writers].flatMap((writer) => {
      const { bytes, since } = writer.unfinished;
      if (bytes < UNFINISHED_BYTES_MIN) return [];
      const known = before.get(writer);
      return [{ writer, bytes, since, seenMs: known?.since === since ? known.seenMs : nowMs }];
    });
    unfinished.sort((a, b) => a.seenMs - b.seenMs);
    this.#writers = new Map(unfinished.map(({ writer, since, seenMs }) => [writer, { since, seenMs }]));
    let total = unfinished.reduce((sum, { bytes }) => sum + bytes, 0);
    for (const { writer, bytes, seenMs } of unfinished) {
      if (total <= this.#bytesMax || nowMs - seenMs < GRACE_MS) return;
      total -= bytes;
      writer.terminate("slow writer");
    }
  }
}
