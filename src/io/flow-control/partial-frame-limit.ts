// Limits the memory of partly received client frames (slowloris protection). The `ws` library buffers each
// frame until it is complete, and a frame may be twice the size of the largest value. So all connections of a
// server share one limit. When it is exceeded, the connection with the oldest partial frame is closed, once
// that frame is a second old. A legitimate frame takes only tens of milliseconds in a data centre.
//
// Usage is computed twice a second from each socket's byte counter, so receiving data costs nothing extra.

export const POLL_INTERVAL_MS = 500;
/** How long a frame may take to arrive while partly received frames exceed their memory limit. */
const GRACE_MS = 1_000;
/** Partly received frames below this size do not count towards the memory limit. */
const UNFINISHED_BYTES_MIN = 4 * 1024;

export interface Writer {
  /** The frame being received: `bytes` have arrived, and it starts at offset `since` of the byte stream. */
  readonly unfinished: { readonly bytes: number; readonly since: number };
  terminate(reason: string): void;
}

/** Tracks connections with a partly received frame, and closes the slowest while the limit is exceeded. */
export class PartialFrameLimit {
  readonly #bytesMax: number;
  /** Connections with a partial frame, oldest first, with the frame's stream offset and when it was seen. */
  #writers = new Map<Writer, { readonly since: number; readonly seenMs: number }>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Closes the slowest senders until partly received frames fit the memory limit. `nowMs` is monotonic. */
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
