// Encodes dates as msgpack timestamps (extension type -1), choosing the 4, 8 or 12-byte form as msgpackr
// does.
// Format: https://github.com/msgpack/msgpack/blob/master/spec.md#timestamp-extension-type

export const TIMESTAMP = 0xff;
const TWO_32 = 2 ** 32;
const NANOSECONDS_PER_MS = 1_000_000;

/** Writes a valid date as a msgpack timestamp of at most 15 bytes. Returns the offset after it. */
export function writeTimestamp(view: DataView, at: number, date: Date): number {
  const seconds = Math.floor(date.getTime() / 1_000);
  const nanoseconds = (date.getTime() - 1_000 * seconds) * NANOSECONDS_PER_MS;
  if (seconds < 0 || seconds >= TWO_32) {
    view.setUint16(at, 0xc70c); // ext 8, of 12 bytes
    view.setUint8(at + 2, TIMESTAMP);
    view.setUint32(at + 3, nanoseconds);
    view.setBigInt64(at + 7, BigInt(seconds));
    return at + 15;
  }
  view.setUint8(at, nanoseconds === 0 ? 0xd6 : 0xd7); // fixext 4, 8
  view.setUint8(at + 1, TIMESTAMP);
  if (nanoseconds === 0) {
    view.setUint32(at + 2, seconds);
    return at + 6;
  }
  view.setUint32(at + 2, 4 * nanoseconds);
  view.setUint32(at + 6, seconds);
  return at + 10;
}

/** Reads the data of a timestamp of 4, 8 or 12 bytes. @throws {RangeError} when it is cut short */
export function readTimestamp(bytes: Buffer, at: number, size: number): Date {
  const first = bytes.readUInt32BE(at);
  if (size === 4) return new Date(1_000 * first);
  if (size === 8) {
    const seconds = (first & 3) * TWO_32 + bytes.readUInt32BE(at + 4);
    return new Date((first >>> 2) / NANOSECONDS_PER_MS + 1_000 * seconds);
  }
  // Read only the sign and the low 48 bits of the 64-bit seconds, as msgpackr does. That covers every Date.
  const seconds = (bytes.readInt8(at + 4) < 0 ? -(2 ** 48) : 0) + bytes.readUIntBE(at + 6, 6);
  return new Date((first | 0) / NANOSECONDS_PER_MS + 1_000 * seconds);
}
