// Encodes typed arrays, DataViews and ArrayBuffers in msgpackr's format: a type byte, then their bytes.
// msgpackr's own encoder is not used, because it mistakes arrays from a `vm` context for plain objects.

const CLASSES = [
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
] as const;
const BUFFER = 16;
const DATA_VIEW = 17;
const NUMBERS = new Map<string, number>([
  ...CLASSES.map(({ name }, number) => [name, number] as const),
  ["ArrayBuffer", BUFFER],
  ["DataView", DATA_VIEW],
]);

/** The type byte of the array; `undefined` for an array type that msgpackr does not know. */
export function viewNumber(view: ArrayBufferView | ArrayBuffer): number | undefined {
  return NUMBERS.get(Object.prototype.toString.call(view).slice(8, -1));
}

/** Encodes a typed array, DataView or ArrayBuffer. Its type must have a {@link viewNumber}. */
export function packView(view: ArrayBufferView | ArrayBuffer): Uint8Array {
  const bytes = ArrayBuffer.isView(view)
    ? new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
    : new Uint8Array(view);
  const packed = new Uint8Array(1 + bytes.length);
  packed[0] = viewNumber(view)!;
  packed.set(bytes, 1);
  return packed;
}

/** The inverse of {@link packView}; copies the bytes. Throws TypeError or RangeError if malformed. */
export function unpackView(packed: Uint8Array): ArrayBufferView | ArrayBuffer {
  const [number = -1] = packed;
  // Copying also aligns multi-byte elements.
  const { buffer } = new Uint8Array(packed.subarray(1));
  if (number === BUFFER) return buffer;
  if (number === DATA_VIEW) return new DataView(buffer);
  const View = CLASSES[number];
  if (View === undefined) throw new TypeError(`Unknown typed array type ${number}`);
  return new View(buffer);
}

/** Copies bytes into a Buffer outside Node's pool, so that its `buffer` holds nothing else. */
export function ownBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(new Uint8Array(bytes).buffer);
}
