// Writes msgpack's numbers and headers in the forms that msgpackr chooses. Each function takes the offset at
// which to write, and returns the offset after what it wrote. The caller provides room for nine bytes.

/** Writes a type byte, and then a big-endian integer of `size` bytes. */
export function writeHead(
  view: DataView,
  at: number,
  type: number,
  size: 0 | 1 | 2 | 4 = 0,
  integer = 0,
): number {
  view.setUint8(at, type);
  if (size === 1) view.setUint8(at + 1, integer);
  else if (size === 2) view.setUint16(at + 1, integer);
  else if (size === 4) view.setUint32(at + 1, integer);
  return at + 1 + size;
}

export function writeArrayHeader(view: DataView, at: number, count: number): number {
  if (count < 0x10) return writeHead(view, at, 0x90 | count);
  return count < 0x1_0000 ? writeHead(view, at, 0xdc, 2, count) : writeHead(view, at, 0xdd, 4, count);
}

export function writeMapHeader(view: DataView, at: number, count: number): number {
  if (count < 0x10) return writeHead(view, at, 0x80 | count);
  return count < 0x1_0000 ? writeHead(view, at, 0xde, 2, count) : writeHead(view, at, 0xdf, 4, count);
}

export function writeTextHeader(view: DataView, at: number, size: number): number {
  if (size < 0x20) return writeHead(view, at, 0xa0 | size);
  if (size < 0x100) return writeHead(view, at, 0xd9, 1, size);
  return size < 0x1_0000 ? writeHead(view, at, 0xda, 2, size) : writeHead(view, at, 0xdb, 4, size);
}

export function textHeaderSize(size: number): number {
  if (size < 0x100) return size < 0x20 ? 1 : 2;
  return size < 0x1_0000 ? 3 : 5;
}

/** Writes a number other than -0. @param fixintEnd Whole numbers from 0 up to this one take one byte. */
export function writeNumber(view: DataView, at: number, value: number, fixintEnd: number): number {
  if (value >>> 0 === value) {
    if (value < fixintEnd) return writeHead(view, at, value);
    if (value < 0x100) return writeHead(view, at, 0xcc, 1, value);
    return value < 0x1_0000 ? writeHead(view, at, 0xcd, 2, value) : writeHead(view, at, 0xce, 4, value);
  }
  if (value >> 0 === value) {
    if (value >= -0x20) return writeHead(view, at, 0x100 + value);
    if (value >= -0x80) return writeHead(view, at, 0xd0, 1, value);
    return value >= -0x8000 ? writeHead(view, at, 0xd1, 2, value) : writeHead(view, at, 0xd2, 4, value);
  }
  view.setUint8(at, 0xcb);
  view.setFloat64(at + 1, value);
  return at + 9;
}

/** Returns `undefined` for a BigInt of more than 64 bits. */
export function writeBigint(view: DataView, at: number, value: bigint): number | undefined {
  const isSigned = BigInt.asIntN(64, value) === value;
  if (!isSigned && BigInt.asUintN(64, value) !== value) return undefined;
  view.setUint8(at, isSigned ? 0xd3 : 0xcf);
  view.setBigUint64(at + 1, value);
  return at + 9;
}
