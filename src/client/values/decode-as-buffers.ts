// Implements the client option `buffers`: decodes binary data as Buffer instead of Uint8Array.

import type { ValueFormat } from "../../core/messages/values.ts";
import { decodeValue } from "./value-codec.ts";

/** As `decodeValue`, with a Buffer in place of every Uint8Array. */
export function decodeWithBuffers(format: ValueFormat, bytes: Uint8Array): unknown {
  return withBuffers(decodeValue(format, bytes));
}

/** Replaces each Uint8Array with a Buffer. May modify `value`. Decoding has already limited the depth. */
function withBuffers(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.length);
  if (ArrayBuffer.isView(value)) return value;
  if (Array.isArray(value)) return value.map(withBuffers);
  if (value instanceof Set) return new Set([...value].map(withBuffers));
  if (value instanceof Map)
    return new Map([...value].map(([key, one]) => [withBuffers(key), withBuffers(one)]));
  for (const [name, one] of Object.entries(value))
    if (typeof one === "object") Object.defineProperty(value, name, { value: withBuffers(one) });
  return value;
}
