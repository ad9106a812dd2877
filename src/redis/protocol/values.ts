// Conversion between the bytes of Redis clients and the cache's keys and values. A value is stored as text
// if it is valid UTF-8, so that SDK clients read a string, and as bytes otherwise. A number stored by an SDK
// client reads as its decimal text.
//
// The cache's keys are non-empty text. Any other Redis key is escaped: its longest start that is valid UTF-8,
// then `BINARY_MARK`, then one character for each remaining byte. Key prefixes and ASCII hash tags thus keep
// their meaning. Snapshots contain escaped keys, so this encoding must never change.

import { isUtf8 } from "node:buffer";
import { clientKeyOf, databaseOf, databasePrefix } from "../../base/keys/redis-key-encoding.ts";
import { collectionKindOf } from "../../core/collections/collection-format.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { VALUE_FORMAT, type ValueFormat } from "../../core/messages/values.ts";
import { LONG_KEY_BYTES_MAX } from "../../io/long-redis-keys.ts";
import { CommandError, limitError, WRONG_TYPE } from "./errors.ts";

const BINARY_MARK = "\0bin:";
/** After the mark, a zero or non-ASCII byte becomes the character with this code plus the byte. */
const ESCAPE_BASE = 0x100;

export const NO_BYTES: Uint8Array = new Uint8Array(0);

/** The reply to a read of an absent key. */
export const NOT_FOUND: GetReply = Object.freeze({
  kind: "got",
  id: 0,
  found: false,
  format: 0,
  value: NO_BYTES,
  version: 0,
  expiresAt: 0,
});

/**
 * Decodes a key sent by a client, and adds the internal prefix of its database.
 * @throws {CommandError} if the key is too long or reserved
 */
export function keyOfClient(bytes: Buffer, database: number): string {
  const text = bytes.length > LONG_KEY_BYTES_MAX ? undefined : keyText(bytes);
  const length = Buffer.byteLength(text ?? bytes);
  if (length > LONG_KEY_BYTES_MAX)
    throw limitError(`ERR keys may have at most ${LONG_KEY_BYTES_MAX} bytes, received ${length}`);
  const key = databasePrefix(database) + text;
  if (databaseOf(key) === database) return key;
  throw limitError("ERR keys that begin with \\x00db:NN: are reserved for the other databases");
}

function keyText(bytes: Buffer): string {
  const head = validStart(bytes);
  const rest = bytes.subarray(Buffer.byteLength(head));
  if (rest.length === 0 && head !== "" && !head.includes(BINARY_MARK)) return head;
  const characters = Array.from(rest, (byte) =>
    String.fromCharCode(byte === 0 || byte >= 0x80 ? ESCAPE_BASE + byte : byte),
  );
  return head + BINARY_MARK + characters.join("");
}

/** Decodes the longest start of the bytes that is valid UTF-8. */
function validStart(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString();
  // Decoding replaces the first invalid sequence, so the bytes differ within three of its start.
  const replaced = Buffer.from(bytes.toString());
  let end = 0;
  while (bytes[end] === replaced[end]) end++;
  while (!isUtf8(bytes.subarray(0, end))) end--;
  return bytes.toString("utf8", 0, end);
}

/** Converts an internal key to the bytes that a client sees, without its database prefix. */
export function keyBytes(key: string): Buffer {
  return unescapedKey(clientKeyOf(key));
}

/** The bytes of a key that has no database prefix. */
export function unescapedKey(key: string): Buffer {
  const at = key.lastIndexOf(BINARY_MARK);
  if (at === -1) return Buffer.from(key);
  // Latin-1 keeps the low byte of each character.
  return Buffer.concat([
    Buffer.from(key.slice(0, at)),
    Buffer.from(key.slice(at + BINARY_MARK.length), "latin1"),
  ]);
}

/** A key's bytes as Latin-1 text, so that patterns compare bytes as Redis does. */
export function byteText(key: string): string {
  return /^[ -~]*$/.test(key) ? key : unescapedKey(key).toString("latin1");
}

/** The text that starts every key with this prefix, which is given as one character per byte. */
export function keyPrefix(text: string): string {
  return validStart(Buffer.from(text, "latin1"));
}

/** Chooses the format in which to store a value: text if it is valid UTF-8, otherwise bytes. */
export function formatOf(bytes: Uint8Array): ValueFormat {
  return isUtf8(bytes) ? VALUE_FORMAT.text : VALUE_FORMAT.bytes;
}

/**
 * Returns a stored value, or `undefined` for a miss.
 * @throws {CommandError} WRONGTYPE if the value is stored as MessagePack, such as an SDK client's object
 */
export function stringOf(reply: GetReply): Uint8Array | undefined {
  if (!reply.found) return undefined;
  if (reply.format === VALUE_FORMAT.msgpack) throw new CommandError(WRONG_TYPE);
  return reply.value;
}

/** The TYPE command's name for a value. Objects that SDK clients stored have the type `object`. */
export function typeName(reply: GetReply): string {
  if (!reply.found) return "none";
  const kind = collectionKindOf(reply) ?? (reply.format === VALUE_FORMAT.msgpack ? "object" : "string");
  return kind === "sortedSet" ? "zset" : kind;
}
