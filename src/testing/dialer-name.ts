// Tells which node has opened a connection. All nodes dial from 127.0.0.1, so the name has to come from the
// handshake's hello, which is the first WebSocket frame after the HTTP request (RFC 6455, section 5.2).

import { decodeHandshake } from "../wire/handshake.ts";
import { HANDSHAKE_BYTES_MAX } from "../wire/limits.ts";

/** A connection that has sent this much without a hello is not a node's. */
const OPENING_BYTES_MAX = 2 * HANDSHAKE_BYTES_MAX;
const HEADERS_END = "\r\n\r\n";
/** A frame with this length has its real length in the next two bytes. */
const EXTENDED_LENGTH = 126;
const MASK_BYTES = 4;

/**
 * Returns the name in a connection's first bytes: "" if no node sent them, `undefined` if more are needed.
 */
export function dialerName(opening: Buffer): string | undefined {
  if (isPlainHttp(opening)) return "";
  const hello = firstPayload(opening);
  if (hello === undefined) return opening.length > OPENING_BYTES_MAX ? "" : undefined;
  const message = decodeHandshake(hello);
  return message?.type === "hello" ? message.identity.id : "";
}

function isPlainHttp(opening: Buffer): boolean {
  const end = opening.indexOf(HEADERS_END);
  return end !== -1 && !/^upgrade:/im.test(opening.toString("latin1", 0, end));
}

function firstPayload(opening: Buffer): Buffer | undefined {
  const end = opening.indexOf(HEADERS_END);
  const frame = opening.subarray(end + HEADERS_END.length);
  if (end === -1 || frame.length < 4) return undefined;
  const short = frame.readUInt8(1) & 0x7f;
  const [headerSize, size] = short === EXTENDED_LENGTH ? [4, frame.readUInt16BE(2)] : [2, short];
  // Nodes use a mask of zeros (io/links/link-dial.ts).
  const payload = frame.subarray(headerSize + MASK_BYTES);
  return payload.length < size ? undefined : payload.subarray(0, size);
}
