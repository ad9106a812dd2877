// Encodes a short binary WebSocket message (RFC 6455, section 5.2) with header and payload in one buffer. The
// `ws` library writes header and payload separately, which measurably adds to a request's latency.

/** FIN bit and binary opcode. */
const WHOLE_AND_BINARY = 0x82;
const MASKED = 0x80;
const MASK_BYTES = 4;
/** Length marker: a 16-bit length follows. */
const LONGER = 126;

/** The largest payload sent as one buffer. Node allocates buffers below 4 KiB cheaply, from a pool. */
export const SHORT_FRAME_BYTES_MAX = 4_000;

/**
 * Encodes a payload of at most {@link SHORT_FRAME_BYTES_MAX} bytes as a WebSocket frame.
 *
 * @param isMasked True on the side that opened the connection, which must mask its frames. The mask is zero.
 */
export function shortFrame(frame: Uint8Array, isMasked: boolean): Buffer {
  const { length } = frame;
  const maskAt = length < LONGER ? 2 : 4;
  const start = isMasked ? maskAt + MASK_BYTES : maskAt;
  const bytes = Buffer.allocUnsafe(start + length);
  bytes[0] = WHOLE_AND_BINARY;
  bytes[1] = (isMasked ? MASKED : 0) | Math.min(length, LONGER);
  if (length >= LONGER) bytes.writeUInt16BE(length, 2);
  if (isMasked) bytes.writeUInt32BE(0, maskAt);
  bytes.set(frame, start);
  return bytes;
}
