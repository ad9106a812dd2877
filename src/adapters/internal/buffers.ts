// The cache returns bytes as a Uint8Array; libraries for Node.js expect a Buffer.

/** Returns a Buffer over the same memory for bytes, and any other value as it is. */
export function asBuffer(value: unknown): unknown {
  return value instanceof Uint8Array ? Buffer.from(value.buffer, value.byteOffset, value.length) : value;
}
