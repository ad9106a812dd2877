// Conversion between the bytes of Redis clients and the cache's keys and values. A key is UTF-8 text of
// 1 byte to 60 KiB; other keys are refused, never altered. A value may be any bytes. It is stored as text if
// it is valid UTF-8, so that SDK clients read a string, and as bytes otherwise. A number stored by an SDK
// client reads as its decimal text.

import { isUtf8 } from "node:buffer";
import { clientKeyOf, databaseOf, databasePrefix } from "../../base/redis-key-encoding.ts";
import { collectionKindOf } from "../../core/collections/collection-format.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { VALUE_FORMAT, type ValueFormat } from "../../core/messages/values.ts";
import { LONG_KEY_BYTES_MAX } from "../../io/long-redis-keys.ts";
import { CommandError, WRONG_TYPE } from "./errors.ts";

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
 * @throws {CommandError} if the key is empty, too long, not UTF-8 or reserved
 */
export function keyOfClient(bytes: Buffer, database: number): string {
  const { length } = bytes;
  if (length === 0 || length > LONG_KEY_BYTES_MAX)
    throw new CommandError(`ERR keys must have from 1 to ${LONG_KEY_BYTES_MAX} bytes, received ${length}`);
  if (!isUtf8(bytes)) throw new CommandError("ERR keys must be valid UTF-8");
  const key = databasePrefix(database) + bytes.toString("utf8");
  if (databaseOf(key) === database) return key;
  throw new CommandError("ERR keys that begin with \\x00db:NN: are reserved for the other databases");
}

/** Converts an internal key to the bytes that a client sees, by removing its database prefix. */
export function keyBytes(key: string): Buffer {
  return Buffer.from(clientKeyOf(key));
}

/** A key's bytes as Latin-1 text, so that patterns compare bytes as Redis does. */
export function byteText(key: string): string {
  for (let index = 0; index < key.length; index++)
    if (key.charCodeAt(index) >= 0x80) return Buffer.from(key).toString("latin1");
  return key;
}

/** Decodes a key prefix, given as one character per byte, as UTF-8. Drops an incomplete last character. */
export function keyPrefix(text: string): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(Buffer.from(text, "latin1"), { stream: true });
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
