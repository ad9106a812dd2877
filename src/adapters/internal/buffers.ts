// Bytes inside a value may come back as a Uint8Array; libraries for Node.js expect a Buffer.

/** Converts a Uint8Array to a Buffer without copying. Returns any other value unchanged. */
export function asBuffer(value: unknown): unknown {
  return value instanceof Uint8Array ? Buffer.from(value.buffer, value.byteOffset, value.length) : value;
}
