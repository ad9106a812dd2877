// Building blocks of the columnar encoding (`columnar-messages.ts`): field ranges, and the columns that
// several message kinds share. A column holds one field of a run (consecutive messages of one kind). Decoding
// a column fills a scratch array, which the next run overwrites.

import type { RingId } from "../base/ids.ts";
import { filledArray } from "../base/structures/filled-array.ts";
import { interned } from "../base/text/string-interning.ts";
import type { Entry, ValueFormat } from "../core/messages/values.ts";
import type { NumberRange, PackedReader, PackedWriter, Scratch } from "./column-packing.ts";
import { type Constant, check } from "./field-codecs.ts";
import { FRAME_ITEMS_MAX, KEY_BYTES_MAX } from "./limits.ts";

/** Encodes and decodes a run (consecutive messages of one kind) as one column per field. */
export interface Columns<M> {
  /** Whether the message can be encoded in columns. Other messages are encoded one by one. */
  takes(message: M): boolean;
  /** Writes the columns of a non-empty run of messages. */
  write(run: readonly M[], out: PackedWriter): void;
  /** Decodes `count` messages from their columns. @throws {InvalidField} */
  read(bytes: PackedReader, count: number): M[];
}

export const UINT32 = range(0, 0xffff_ffff, "an integer from 0 to 2^32 - 1");
export const COUNT = range(0, Number.MAX_SAFE_INTEGER, "an integer from 0 to 2^53 - 1");
const POSITIVE = range(1, Number.MAX_SAFE_INTEGER, "an integer from 1 to 2^53 - 1");
const MILLIS = range(0, Number.MAX_SAFE_INTEGER, "milliseconds");
export const FINITE = range(-Number.MAX_VALUE, Number.MAX_VALUE, "a finite number");
const KEY = range(1, KEY_BYTES_MAX, `text of 1 to ${KEY_BYTES_MAX} bytes`);
const RING_ID = range(16, 16, "a ring id");
export const BYTES = range(0, 0xffff_ffff, "bytes");
export const BOOL = below(2);

/** The valid values of a column. They must match those of the same field in `field-codecs.ts`. */
export function range(min: number, max: number, expected: string): NumberRange {
  return { min, max, expected };
}

export function below(count: number): NumberRange {
  return range(0, count - 1, "a known constant");
}

/** Returns what an enumeration's column needs: value-to-number and number-to-value tables, and the range. */
export function choice<T extends string>({ numbers, values }: Constant<T>) {
  return { numbers, values, range: below(values.length) };
}

export const FORMAT = below(4);

/** Reusable arrays for decoding, one per column. Decoding the next batch of messages overwrites them. */
class ScratchPool {
  readonly #columns: Scratch[] = [];
  #next = 0;

  reset(): void {
    this.#next = 0;
  }

  take(count: number): Scratch {
    const index = this.#next++;
    const known = this.#columns[index];
    if (known !== undefined && known.length >= count) return known;
    const fresh = new Float64Array(Math.max(64, Math.min(FRAME_ITEMS_MAX, 2 * count)));
    this.#columns[index] = fresh;
    return fresh;
  }
}

export const scratchPool = new ScratchPool();

export function readIntegers(bytes: PackedReader, count: number, range: NumberRange): Scratch {
  return bytes.integers(scratchPool.take(count), count, range);
}

export function readMillis(bytes: PackedReader, count: number): Scratch {
  return bytes.numbers(scratchPool.take(count), count, MILLIS);
}

export function readKeys(bytes: PackedReader, count: number): string[] {
  return bytes.texts(count, scratchPool.take(count), KEY);
}

/** Converts an int32 to a V8 small integer (Smi), which needs no allocation. Returns other numbers as is. */
export function small(value: number): number {
  const integer = value | 0;
  return integer === value ? integer : value;
}

export function keysOf(run: readonly { readonly key: string }[]): string[] {
  const keys = filledArray<string>(run.length);
  for (let index = 0; index < run.length; index++) keys[index] = run[index]!.key;
  return keys;
}

export function writeIds(run: readonly { readonly id: number }[], out: PackedWriter): void {
  const scratch = out.scratch(run.length);
  for (let index = 0; index < run.length; index++) scratch[index] = run[index]!.id;
  out.numbers(scratch, run.length, 1);
}

export function writeNotAfters(run: readonly { readonly notAfter: number }[], out: PackedWriter): void {
  const scratch = out.scratch(run.length);
  for (let index = 0; index < run.length; index++) scratch[index] = run[index]!.notAfter;
  out.numbers(scratch, run.length);
}

/** Writes a numeric column: the result of `read` for each message in `run`. */
export function write<M>(run: readonly M[], out: PackedWriter, read: (message: M) => number): void {
  const scratch = out.scratch(run.length);
  for (let index = 0; index < run.length; index++) scratch[index] = read(run[index]!);
  out.numbers(scratch, run.length);
}

/** Writes the messages' ring IDs. Usually all have the same one, which is then written once. */
export function writeRingIds(run: readonly { readonly ringId: RingId }[], out: PackedWriter): void {
  const first = run[0]!.ringId;
  const isOne = run.every(({ ringId }) => ringId === first);
  out.byte(isOne ? 1 : 0);
  out.texts(isOne ? [first] : run.map(({ ringId }) => ringId));
}

const RING_ID_PATTERN = /^[0-9a-f]{16}$/;

/** The last decoded ring ID (which identifies a slot assignment) and its bytes. It rarely changes. */
let lastRing: { readonly id: RingId; readonly column: Uint8Array } | undefined;

export function readRingIds(bytes: PackedReader, count: number): readonly RingId[] {
  if (lastRing !== undefined && bytes.maybeSkip(lastRing.column)) return repeated(lastRing.id, count);
  const leftBefore = bytes.left;
  const mode = bytes.byte();
  check(mode <= 1, "a ring id column mode of 0 or 1");
  const texts = bytes.texts(mode === 1 ? 1 : count, scratchPool.take(count), RING_ID);
  for (const text of texts) check(RING_ID_PATTERN.test(text), "a ring id");
  if (mode === 0) return texts as RingId[];
  lastRing = { id: interned(texts[0] as RingId), column: bytes.copyLast(leftBefore - bytes.left) };
  return repeated(lastRing.id, count);
}

/** Returns `count` copies of `id`. Uses a loop, because `Array.prototype.fill` is slow for short arrays. */
function repeated(id: RingId, count: number): readonly RingId[] {
  const ids = filledArray<RingId>(count);
  for (let index = 0; index < count; index++) ids[index] = id;
  return ids;
}

/** The last entries encoded, and their bytes. Reused when the same entries go to several replicas. */
let last: { readonly entries: readonly Entry[]; readonly bytes: Uint8Array } = {
  entries: [],
  bytes: new Uint8Array(0),
};

/** Writes cache entries as ten columns, one per field. A tombstone is an entry flagged as having no value. */
export function writeEntries(entries: readonly Entry[], out: PackedWriter): void {
  if (last.entries.length === entries.length && last.entries.every((entry, at) => entry === entries[at])) {
    out.raw(last.bytes);
    return;
  }
  const start = out.length;
  writeColumns(entries, out);
  const bytes = out.writtenSince(start);
  if (bytes !== undefined) last = { entries, bytes };
}

function writeColumns(entries: readonly Entry[], out: PackedWriter): void {
  const count = entries.length;
  out.texts(keysOf(entries));
  const scratch = out.scratch(count);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.version;
  out.numbers(scratch, count);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.origin;
  out.numbers(scratch, count);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.expiresAt;
  out.numbers(scratch, count);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.format;
  out.numbers(scratch, count);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.value === undefined ? 0 : 1;
  out.numbers(scratch, count);
  const values = filledArray<Uint8Array>(count);
  for (let index = 0; index < count; index++) values[index] = entries[index]!.value ?? NO_BYTES;
  out.bytes(values);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.opClient;
  out.numbers(scratch, count);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.opSeq;
  out.numbers(scratch, count);
  for (let index = 0; index < count; index++) scratch[index] = entries[index]!.opAttempt;
  out.numbers(scratch, count);
}

const NO_BYTES = new Uint8Array(0);

export function readEntries(bytes: PackedReader, count: number): Entry[] {
  const keys = readKeys(bytes, count);
  const versions = readIntegers(bytes, count, POSITIVE);
  const origins = readIntegers(bytes, count, UINT32);
  const expiries = readMillis(bytes, count);
  const formats = readIntegers(bytes, count, FORMAT);
  const haveValues = readIntegers(bytes, count, BOOL);
  const values = bytes.bytes(count, scratchPool.take(count), BYTES);
  const opClients = readIntegers(bytes, count, COUNT);
  const opSeqs = readIntegers(bytes, count, COUNT);
  const opAttempts = readIntegers(bytes, count, UINT32);
  const entries = filledArray<Entry>(count);
  for (let index = 0; index < count; index++) {
    const value = values[index]!;
    check(haveValues[index] === 1 || value.length === 0, "no value bytes in a tombstone");
    entries[index] = {
      key: keys[index]!,
      version: versions[index]!,
      origin: origins[index]! >>> 0,
      expiresAt: small(expiries[index]!),
      format: (formats[index]! | 0) as ValueFormat,
      value: haveValues[index] === 1 ? value : undefined,
      opClient: small(opClients[index]!),
      opSeq: small(opSeqs[index]!),
      opAttempt: opAttempts[index]! >>> 0,
    };
  }
  return entries;
}
