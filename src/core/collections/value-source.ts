// Lets a collection be encoded straight into the memory that needs it, and in steps. Most of the cost of
// copying many megabytes is the first touch of new memory, so a buffer in between doubles the node's pause.

import type { RecordReader } from "./collection-format.ts";

/** The bytes of a value, which are produced once and in order. */
export interface ValueSource {
  readonly length: number;
  /** Fills the target with the next bytes. The caller must not ask for more than `length` in all. */
  fill(target: Uint8Array): void;
}

export function sourceOfBytes(bytes: Uint8Array): ValueSource {
  let at = 0;
  return {
    length: bytes.length,
    fill(target: Uint8Array): void {
      target.set(target.length === bytes.length ? bytes : bytes.subarray(at, at + target.length));
      at += target.length;
    },
  };
}

export function bytesOfSource(source: ValueSource): Uint8Array {
  const bytes = new Uint8Array(source.length);
  source.fill(bytes);
  return bytes;
}

/** An outline, followed by the records at `starts`. */
export class RecordSource implements ValueSource {
  readonly length: number;
  readonly #reader: RecordReader;
  readonly #starts: Uint32Array;
  #index = 0;
  /** What did not fit into the last target. */
  #rest: Uint8Array;

  constructor(outline: Uint8Array, length: number, records: { reader: RecordReader; starts: Uint32Array }) {
    this.length = length;
    this.#rest = outline;
    this.#reader = records.reader;
    this.#starts = records.starts;
  }

  fill(target: Uint8Array): void {
    let run = this.#rest;
    let at = 0;
    while (run.length < target.length - at) {
      target.set(run, at);
      at += run.length;
      run = this.#nextRun(target.length - at);
    }
    target.set(run.subarray(0, target.length - at), at);
    this.#rest = run.subarray(target.length - at);
  }

  /** Records that are adjacent in the buffer are copied together. */
  #nextRun(bytesWanted: number): Uint8Array {
    const [reader, starts] = [this.#reader, this.#starts];
    let index = this.#index;
    const from = starts[index]!; // bytes are left
    let to = from;
    for (; index < starts.length && starts[index] === to && to - from < bytesWanted; index++)
      to = reader.end(to);
    this.#index = index;
    return reader.bytes.subarray(from, to);
  }
}
