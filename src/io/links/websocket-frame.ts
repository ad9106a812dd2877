// Encodes binary WebSocket messages (RFC 6455, section 5.2). The `ws` library writes header and payload
// separately, which measurably adds to a small request's latency. It also needs the payload in one buffer,
// into which large values would have to be copied.

/** FIN bit and binary opcode. */
const WHOLE_AND_BINARY = 0x82;
const MASKED = 0x80;
const MASK_BYTES = 4;
/** Length markers: a length of 16 or of 64 bits follows. */
const LONGER = 126;
const LONGEST = 127;

/** The largest payload sent as one buffer. Node allocates buffers below 4 KiB cheaply, from a pool. */
export const SHORT_FRAME_BYTES_MAX = 4_000;

/** Encodes a payload of `length` bytes, at most {@link SHORT_FRAME_BYTES_MAX}, as a WebSocket frame. */
export function shortFrame(parts: readonly Uint8Array[], length: number, isMasked: boolean): Buffer {
  const bytes = frameHeader(length, isMasked, length);
  let at = bytes.length - length;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/**
 * Returns the header for a payload of `length` bytes, and `roomBytes` after it that the caller must fill.
 *
 * @param isMasked True on the side that opened the connection, which must mask its frames. The mask is zero.
 */
export function frameHeader(length: number, isMasked: boolean, roomBytes = 0): Buffer {
  const marker = length > 0xffff ? LONGEST : Math.min(length, LONGER);
  const maskAt = marker < LONGER ? 2 : marker === LONGER ? 4 : 10;
  const bytes = Buffer.allocUnsafe(maskAt + (isMasked ? MASK_BYTES : 0) + roomBytes);
  bytes[0] = WHOLE_AND_BINARY;
  bytes[1] = (isMasked ? MASKED : 0) | marker;
  if (marker === LONGER) bytes.writeUInt16BE(length, 2);
  if (marker === LONGEST) bytes.writeBigUInt64BE(BigInt(length), 2);
  if (isMasked) bytes.writeUInt32BE(0, maskAt);
  return bytes;
}
