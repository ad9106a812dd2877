// Encodes a decoded collection, in as many steps as the caller likes.

import type { RecordReader } from "./collection-format.ts";
import type { ValueSource } from "./value-source.ts";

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
