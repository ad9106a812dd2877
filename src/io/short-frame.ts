// A short binary message of the WebSocket protocol (RFC 6455, section 5.2), header and bytes in one piece.
// ws writes the two apart, and for a lone call it shows what that costs in Node's streams.

/** The last fragment, of bytes. */
const WHOLE_AND_BINARY = 0x82;
const MASKED = 0x80;
const MASK_BYTES = 4;
/** In the place of a length: it follows, in two bytes. */
const LONGER = 126;

/** Node shares out its pool to what is smaller than 4 KiB; larger frames would need memory of their own. */
export const SHORT_FRAME_BYTES_MAX = 4_000;

/**
 * What is written to the socket for a frame of at most {@link SHORT_FRAME_BYTES_MAX} bytes.
 *
 * @param isMasked Whoever has dialled masks; with zeros, as `link-dial.ts` says.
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
