// Frame encoding and decoding. A frame is one WebSocket message and batches the messages of one event-loop
// turn: `[FRAME_VERSION, group, group, ...]` in msgpack. A group is either one message or a run: consecutive
// messages of one kind, encoded as columns.
//
// Encoding trusts its input. Decoding validates everything and never throws: first the msgpack headers
// (`msgpack-validation.ts`), then each field's type and range, and whether the sender may send that kind.
// Byte arrays are decoded without copying. Unknown kinds are skipped, for forward compatibility.

import type { Message } from "../core/messages/message.ts";
import { LARGE_COPY_BYTES } from "../core/store/patch-history.ts";
import { type Borrowed, PackedReader, PackedWriter } from "./column-packing.ts";
import { columnsOf, readRun, writeRun } from "./columnar-messages.ts";
import { check, InvalidField } from "./field-codecs.ts";
import { FRAME_ITEMS_MAX } from "./limits.ts";
import { Packr, Unpackr } from "./msgpack.ts";
import { scanFrame } from "./msgpack-validation.ts";
import { allowedFrom, codeOf, kindOf, packMessage, parseMessage, type Source } from "./schema.ts";

/** The first item of every frame: the version of its layout. Any other version is rejected. */
export const FRAME_VERSION = 1;

// Plain msgpack: none of msgpackr's record or extension types, and no state between frames. Integers above
// 2^32 are sent as doubles, which hold all safe integers. 64-bit integers from other encoders are read as
// numbers too.
const packr = new Packr({ useRecords: false });
const unpackr = new Unpackr({ useRecords: false, int64AsType: "number" });
const writer = new PackedWriter();

// msgpack type bytes, for the frame headers that this file writes and reads without the library.
const ARRAY_32 = 0xdd;
const ARRAY_OF_2 = 0x92;
const BYTES_32 = 0xc6;
const INT_8 = 0xd0;
const FIXINT_CODE_MAX = 32;
/** Bytes at the start of a frame: the msgpack array header and the frame version. */
const HEAD_BYTES = 6;
/** Header bytes of a run (column-encoded messages of one kind): array header, kind and bin header. */
const RUN_HEAD_BYTES = 7;

/** The result of {@link decodeFrame}. `reason` says what was wrong, and never quotes a cached value. */
export type Decoded =
  | { readonly ok: true; readonly messages: readonly Message[] }
  | { readonly ok: false; readonly reason: string };

/** Cached frames of the messages that a node broadcasts to all its clients. */
const sharedFrames = new WeakMap<Message, Uint8Array>();
const areShared = new WeakSet<Uint8Array>();

/**
 * Encodes the messages, in order, as one frame. The caller must not modify the result: a broadcast is encoded
 * once and shared.
 *
 * @param borrowed Receives the large values, which the result then lacks. Without it, all are copied.
 */
export function encodeFrame(messages: readonly Message[], borrowed?: Borrowed[]): Uint8Array {
  const [first] = messages;
  const isShared = messages.length === 1 && (first?.kind === "topology" || first?.kind === "topologyUpdate");
  if (first === undefined || !isShared) return encode(messages, borrowed);
  let frame = sharedFrames.get(first);
  if (frame === undefined) {
    frame = encode(messages);
    sharedFrames.set(first, frame);
    areShared.add(frame);
  }
  return frame;
}

function encode(messages: readonly Message[], borrowed?: Borrowed[]): Uint8Array {
  writer.begin(borrowed);
  writer.byte(ARRAY_32);
  const countAt = writer.reserveUint32();
  writer.byte(FRAME_VERSION);
  let groups = 0;
  for (let start = 0; start < messages.length; groups++) {
    const first = messages[start]!;
    const columns = columnsOf(first.kind);
    if (columns === undefined || !columns.takes(first)) {
      if (largestBytesOf(first) < LARGE_COPY_BYTES) writer.raw(packr.pack(packMessage(first)));
      else writeBorrowing(packMessage(first));
      start++;
      continue;
    }
    let end = start + 1;
    while (end < messages.length && messages[end]!.kind === first.kind && columns.takes(messages[end]!))
      end++;
    writer.byte(ARRAY_OF_2);
    const code = codeOf(first.kind);
    // A negated kind number marks column-encoded messages. In msgpack, numbers below -32 need a type byte.
    if (code > FIXINT_CODE_MAX) writer.byte(INT_8);
    writer.byte(0x100 - code);
    writer.byte(BYTES_32);
    const lengthAt = writer.reserveUint32();
    const runAt = writer.length + writer.borrowedBytes;
    writeRun(columns, end - start === messages.length ? messages : messages.slice(start, end), writer);
    writer.patchUint32(lengthAt, writer.length + writer.borrowedBytes - runAt);
    start = end;
  }
  writer.patchUint32(countAt, groups + 1);
  return writer.finish();
}

function largestBytesOf(message: Message): number {
  if (message.kind === "pulledSlots") return message.records.length;
  return "entry" in message ? (message.entry?.value?.length ?? 0) : 0;
}

/** Writes msgpack without copying byte arrays. The library copies them twice, and keeps its buffer. */
function writeBorrowing(item: unknown): void {
  const isBytes = item instanceof Uint8Array;
  if (!isBytes && !Array.isArray(item)) {
    writer.raw(packr.pack(item));
    return;
  }
  writer.byte(isBytes ? BYTES_32 : ARRAY_32);
  writer.patchUint32(writer.reserveUint32(), item.length);
  if (isBytes) writer.maybeBorrow(item);
  else for (const each of item) writeBorrowing(each);
}

/** Lets later frames reuse the memory of `frame`, which must not be used again. The call is optional. */
export function releaseFrame(frame: Uint8Array): void {
  if (!areShared.has(frame)) writer.release(frame);
}

/**
 * Decodes a frame from `source`. For any input it returns either messages whose fields all have their
 * declared type and range, or the reason for rejection. Byte arrays in the messages are views of `frame`.
 */
export function decodeFrame(frame: Uint8Array, source: Source): Decoded {
  try {
    const allowed = allowedFrom(source);
    const run = onlyRun(frame);
    if (run !== undefined) {
      return { ok: true, messages: parseRun(run.code, run.bytes, { allowed, countMax: FRAME_ITEMS_MAX }) };
    }
    const unpacked = unpackValue(frame);
    return unpacked.ok ? { ok: true, messages: parseFrame(unpacked.value, allowed) } : unpacked;
  } catch (error) {
    if (error instanceof InvalidField) return { ok: false, reason: error.message };
    throw error;
  }
}

/** Fast path for a frame whose messages are all in one set of columns; `undefined` for any other frame. */
function onlyRun(frame: Uint8Array): { readonly code: number; readonly bytes: Uint8Array } | undefined {
  const start = HEAD_BYTES + RUN_HEAD_BYTES;
  if (frame.length < start || frame[0] !== ARRAY_32 || readUint32(frame, 1) !== 2) return undefined;
  if (frame[5] !== FRAME_VERSION || frame[6] !== ARRAY_OF_2 || frame[7]! < 0xe0) return undefined;
  if (frame[8] !== BYTES_32 || readUint32(frame, 9) !== frame.length - start) return undefined;
  const bytes = new Uint8Array(frame.buffer, frame.byteOffset + start, frame.length - start);
  return { code: frame[7]! - 0x100, bytes };
}

function readUint32(bytes: Uint8Array, at: number): number {
  return bytes[at]! * 0x100_0000 + (bytes[at + 1]! << 16) + (bytes[at + 2]! << 8) + bytes[at + 3]!;
}

/** @throws {InvalidField} */
function parseFrame(frame: unknown, allowed: ReadonlySet<string>): readonly Message[] {
  check(Array.isArray(frame), "a frame");
  check(frame[0] === FRAME_VERSION, `a frame of version ${FRAME_VERSION}`);
  const messages: Message[] = [];
  for (let index = 1; index < frame.length; index++) {
    const group: unknown = frame[index];
    check(Array.isArray(group), "a message");
    const code: unknown = group[0];
    check(typeof code === "number" && Number.isSafeInteger(code) && code !== 0, "a message kind number");
    if (code > 0) {
      if (kindOf(code) !== undefined) messages.push(parseMessage(group, allowed));
      continue;
    }
    check(group[1] instanceof Uint8Array, "column data as bytes");
    const countMax = FRAME_ITEMS_MAX - messages.length;
    for (const message of parseRun(code, group[1], { allowed, countMax })) messages.push(message);
  }
  return messages;
}

/** Decodes column-encoded messages of one kind; none if the kind is unknown. @throws {InvalidField} */
function parseRun(
  code: number,
  bytes: Uint8Array,
  { allowed, countMax }: { readonly allowed: ReadonlySet<string>; readonly countMax: number },
): Message[] {
  const kind = kindOf(-code);
  if (kind === undefined) return [];
  const columns = columnsOf(kind);
  check(columns !== undefined, "a message kind with a columnar encoding");
  if (!allowed.has(kind)) throw new InvalidField(`${kind} is not allowed on this link`);
  return readRun(columns, new PackedReader(bytes), countMax);
}

/** Encodes one value as msgpack. The caller owns the result. */
export function packValue(value: unknown): Uint8Array {
  return plain(packr.pack(value));
}

/** Views the bytes as a plain Uint8Array, because `slice` on a Buffer or its subarrays does not copy. */
function plain(bytes: Uint8Array): Uint8Array {
  if (bytes.constructor === Uint8Array) return bytes;
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Validates and decodes one msgpack value. Byte arrays in the result are views of `bytes`. Never throws. */
export function unpackValue(
  bytes: Uint8Array,
): { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly reason: string } {
  const reason = scanFrame(bytes);
  if (reason !== undefined) return { ok: false, reason };
  try {
    return { ok: true, value: unpackr.unpack(plain(bytes)) };
  } catch {
    // A safeguard: no known input passes `scanFrame` and then fails to decode.
    return { ok: false, reason: "not msgpack" };
  }
}
