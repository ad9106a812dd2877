// The one-line replies of scripts: status, error and big number. A script chooses their bytes, so line ends
// become spaces: otherwise the client would read the rest as the reply to its next request.

import { RawReply } from "../protocol/reply.ts";

/** Builds a simple string reply from Latin-1 text. As in Redis, the text ends at the first NUL byte. */
export function statusLine(text: string): RawReply {
  return line("+", untilZero(text));
}

/** Builds an error reply from Latin-1 text, up to the first NUL byte and without trailing CR or LF. */
export function errorLine(text: string): RawReply {
  const message = untilZero(text);
  let end = message.length;
  while (message[end - 1] === "\r" || message[end - 1] === "\n") end--;
  return line("-", message.slice(0, end));
}

/** A big number in RESP3, a bulk string in RESP2. As in Redis, the digits are not checked. */
export function bigNumberLine(digits: string, protocol: 2 | 3): RawReply {
  return line(protocol === 3 ? "(" : `$${digits.length}\r\n`, digits);
}

/** Returns the text up to its first NUL byte, as C would read it. */
export function untilZero(text: string): string {
  const end = text.indexOf("\0");
  return end < 0 ? text : text.slice(0, end);
}

function line(start: string, text: string): RawReply {
  return new RawReply(Buffer.from(`${start}${text.replace(/[\r\n]/g, " ")}\r\n`, "latin1"));
}
