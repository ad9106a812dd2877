// Allocates the copies of values that reads return. Small copies are bump-allocated from a shared buffer that
// is never overwritten. A full buffer is replaced, and the garbage collector frees it once no copy in it is
// referenced. So a returned value stays valid whatever the store does afterwards. That costs one short copy,
// and needs no pinning, epochs or rules for readers. (A buffer per value would cost several times as much.)
//
// Large values get a buffer each, from a pool, because allocating off-heap memory for every read keeps the
// garbage collector busy. A caller that has sent such a value and holds the only reference may give its
// buffer back for reuse.

/** Size of the buffer that small values share. Holding on to one value keeps the whole buffer alive. */
const SHARED_BYTES = 64 * 1024;
/** Larger values get their own buffer, so that little space is wasted at the end of a shared buffer. */
const SHARED_VALUE_BYTES_MAX = 4 * 1024;
/** The most bytes in pooled buffers. Further buffers are left to the garbage collector. */
const SPARE_BYTES_MAX = 4 * 1024 * 1024;
/** A pooled buffer is used only if it is at most this many times the size needed. */
const SPARE_EXCESS = 2;
/** A loop is faster than `TypedArray.set` up to about this many words. */
const LOOP_WORDS_MAX = 64;

/** Copies values out of the store, and pools the buffers of large ones. */
export class ValueBuffers {
  #buffer = new ArrayBuffer(0);
  #shared = new Int32Array(this.#buffer);
  /** How many 32-bit words of the buffer for small values are in use. */
  #used = 0;
  readonly #spares: ArrayBuffer[] = [];
  #spareBytes = 0;
  /** The buffers of large values that readers hold and may return to the pool. */
  readonly #lent = new WeakSet<ArrayBufferLike>();

  /** A copy of the `length` bytes at word `at`. It stays valid for as long as the caller holds it. */
  copy(source: Int32Array, at: number, length: number): Uint8Array {
    const count = (length + 3) >> 2;
    if (length > SHARED_VALUE_BYTES_MAX) {
      const room = this.room(length);
      room.set(new Uint8Array(source.buffer, source.byteOffset + at * 4, length));
      return room;
    }
    let to = this.#used;
    if (to + count > this.#shared.length) {
      this.#buffer = new ArrayBuffer(SHARED_BYTES);
      this.#shared = new Int32Array(this.#buffer);
      to = 0;
    }
    this.#used = to + count;
    copyWords({ words: source, at }, { words: this.#shared, at: to }, count);
    return new Uint8Array(this.#buffer, to * 4, length);
  }

  /** Allocates `length` bytes for a large value. They may hold old data: the caller must overwrite all. */
  room(length: number): Uint8Array {
    return new Uint8Array(this.#takeSpare(length) ?? new ArrayBuffer(length), 0, length);
  }

  /** Marks a large value's buffer as returnable to the pool. Ignores small values, which share a buffer. */
  lend(copy: Uint8Array): void {
    if (copy.length > SHARED_VALUE_BYTES_MAX) this.#lent.add(copy.buffer);
  }

  /** Returns an unreferenced value's buffer to the pool. Ignores values not marked by {@link lend}. */
  giveBack({ buffer }: Uint8Array): void {
    if (!this.#lent.delete(buffer) || this.#spareBytes + buffer.byteLength > SPARE_BYTES_MAX) return;
    this.#spareBytes += buffer.byteLength;
    // The cast is safe: every returnable buffer was allocated as an ArrayBuffer by `room`.
    this.#spares.push(buffer as ArrayBuffer);
  }

  #takeSpare(length: number): ArrayBuffer | undefined {
    const isFit = ({ byteLength }: ArrayBuffer) =>
      byteLength >= length && byteLength <= SPARE_EXCESS * length;
    const index = this.#spares.findLastIndex(isFit);
    const spare = this.#spares[index];
    if (spare === undefined) return undefined;
    this.#spares[index] = this.#spares.at(-1)!; // there is at least this one
    this.#spares.pop();
    this.#spareBytes -= spare.byteLength;
    return spare;
  }
}

export interface Place {
  readonly words: Int32Array;
  readonly at: number;
}

/** Copies `count` words between ranges that do not overlap. */
export function copyWords(source: Place, target: Place, count: number): void {
  const { words: from, at: fromAt } = source;
  const { words: to, at: toAt } = target;
  if (count > LOOP_WORDS_MAX) {
    to.set(from.subarray(fromAt, fromAt + count), toAt);
    return;
  }
  for (let word = 0; word < count; word++) to[toAt + word] = from[fromAt + word]!;
}
