// Validates a frame's msgpack headers before it is decoded. A decoder allocates whatever a header declares,
// so this scan first checks nesting, item count, and every length against the remaining bytes. For any input
// it uses no recursion, allocates nothing, and costs a few nanoseconds per item.
//
// Only the types of this protocol pass: nil, booleans, numbers, text, bytes and arrays. Maps and extension
// types (records, dates, sets, errors, pointers) are rejected, because a decoder would build objects from
// untrusted data. Format: https://github.com/msgpack/msgpack/blob/master/spec.md

import { FRAME_DEPTH_MAX, FRAME_ITEMS_MAX } from "./limits.ts";

// Scratch space for one scan: the number of items still expected at each nesting depth.
const pending = new Float64Array(FRAME_DEPTH_MAX + 1);

// The tables below classify msgpack type bytes 0xc0 to 0xdf. This value marks a type that is not allowed.
const REFUSED = -1;
// The values of `KINDS`. `SIZES` has a scalar's size, or the size of the length field of bytes and arrays.
const KIND_SCALAR = 0;
const KIND_BYTES = 1;
const KIND_ARRAY = 2;
const KINDS = new Int8Array(32).fill(REFUSED);
const SIZES = new Uint8Array(32);
for (const [first, kind, size] of [
  [0xc0, KIND_SCALAR, 0], // nil
  [0xc2, KIND_SCALAR, 0], // false
  [0xc3, KIND_SCALAR, 0], // true
  [0xc4, KIND_BYTES, 1], // bin
  [0xc5, KIND_BYTES, 2],
  [0xc6, KIND_BYTES, 4],
  [0xca, KIND_SCALAR, 4], // float
  [0xcb, KIND_SCALAR, 8],
  [0xcc, KIND_SCALAR, 1], // uint
  [0xcd, KIND_SCALAR, 2],
  [0xce, KIND_SCALAR, 4],
  [0xcf, KIND_SCALAR, 8],
  [0xd0, KIND_SCALAR, 1], // int
  [0xd1, KIND_SCALAR, 2],
  [0xd2, KIND_SCALAR, 4],
  [0xd3, KIND_SCALAR, 8],
  [0xd9, KIND_BYTES, 1], // str
  [0xda, KIND_BYTES, 2],
  [0xdb, KIND_BYTES, 4],
  [0xdc, KIND_ARRAY, 2],
  [0xdd, KIND_ARRAY, 4],
] as const) {
  KINDS[first - 0xc0] = kind;
  SIZES[first - 0xc0] = size;
}

/**
 * Checks that `bytes` are exactly one msgpack value within the limits. Returns the reason if not, otherwise
 * `undefined`. Linear in the number of items, not in bytes.
 */
export function scanFrame(bytes: Uint8Array): string | undefined {
  const end = bytes.length;
  let items = FRAME_ITEMS_MAX;
  let position = 0;
  let depth = 0;
  pending[0] = 1;
  for (;;) {
    while (pending[depth] === 0) {
      if (depth === 0) return position === end ? undefined : "bytes after the end";
      depth--;
    }
    pending[depth]!--;
    if (position >= end) return "cut short";
    if (--items < 0) return "too many items";
    const first = bytes[position++]!;
    if (first < 0x80 || first >= 0xe0) continue;
    let count = -1;
    if (first < 0x90) return "a map";
    if (first < 0xa0) {
      count = first & 0x0f;
    } else if (first < 0xc0) {
      position += first & 0x1f;
    } else {
      const kind = KINDS[first - 0xc0]!;
      const size = SIZES[first - 0xc0]!;
      if (kind === REFUSED) return "a type this protocol does not use";
      if (size > end - position) return "cut short";
      if (kind !== KIND_SCALAR) {
        const length = readLength(bytes, position, size);
        if (kind === KIND_ARRAY) count = length;
        else position += length;
      }
      position += size;
    }
    if (position > end) return "cut short";
    if (count < 0) continue;
    // Every item takes at least one byte, so a count beyond what is left can never be satisfied.
    if (count > end - position) return "cut short";
    if (count > items) return "too many items";
    if (++depth > FRAME_DEPTH_MAX) return "nested too deeply";
    pending[depth] = count;
  }
}

/** Reads the big-endian unsigned integer of `size` bytes at `position`. The caller checks the bounds. */
function readLength(bytes: Uint8Array, position: number, size: number): number {
  let length = 0;
  for (let index = 0; index < size; index++) length = length * 256 + bytes[position + index]!;
  return length;
}
