// Conversion between the bytes of Redis clients and the core's keys and values. A cache key is UTF-8 text of
// 1 to 1,024 bytes; other keys are refused, never altered. A value may be any bytes. It is stored as text if
// it is valid UTF-8, so that SDK clients read a string, and as bytes otherwise. A number stored by an SDK
// client reads as its decimal text.

import { isUtf8 } from "node:buffer";
import type { GetReply } from "../../../core/messages/replies.ts";
import { VALUE_FORMAT, type ValueFormat } from "../../../core/messages/values.ts";
import { KEY_BYTES_MAX } from "../../../wire/limits.ts";
import { CommandError, WRONG_TYPE } from "./errors.ts";

/**
 * The key in an argument.
 *
 * @throws {CommandError} when it cannot be a key
 */
export function keyOf(bytes: Buffer): string {
  const { length } = bytes;
  if (length === 0 || length > KEY_BYTES_MAX) {
    throw new CommandError(`ERR keys must have from 1 to ${KEY_BYTES_MAX} bytes, received ${length}`);
  }
  for (let index = 0; index < length; index++) {
    if (bytes[index]! < 0x80) continue;
    if (!isUtf8(bytes)) throw new CommandError("ERR keys must be valid UTF-8");
    return bytes.toString("utf8");
  }
  return bytes.toString("latin1");
}

/** The key in an argument; `undefined` when it cannot be one. */
export function keyIn(bytes: Buffer): string | undefined {
  try {
    return keyOf(bytes);
  } catch {
    return undefined;
  }
}

/** The bytes of a key. */
export function keyBytes(key: string): Buffer {
  return Buffer.from(key);
}

/** A key's bytes as Latin-1 text, so that patterns compare bytes as Redis does. */
export function byteText(key: string): string {
  for (let index = 0; index < key.length; index++)
    if (key.charCodeAt(index) >= 0x80) return keyBytes(key).toString("latin1");
  return key;
}

/** Decodes the bytes of a Latin-1 text as UTF-8, dropping an incomplete last character. */
export function keyPrefix(text: string): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(Buffer.from(text, "latin1"), { stream: true });
}

/** The storage format for these bytes. */
export function formatOf(bytes: Uint8Array): ValueFormat {
  return isUtf8(bytes) ? VALUE_FORMAT.text : VALUE_FORMAT.bytes;
}

/**
 * The value as a Redis string; `undefined` for a miss.
 *
 * @throws {CommandError} WRONGTYPE for a value that is neither text, bytes nor number
 */
export function stringOf(reply: GetReply): Uint8Array | undefined {
  if (!reply.found) return undefined;
  if (reply.format === VALUE_FORMAT.msgpack) throw new CommandError(WRONG_TYPE);
  return reply.value;
}

/** What TYPE says of a format. */
export function typeName(format: ValueFormat): string {
  return format === VALUE_FORMAT.msgpack ? "object" : "string";
}
