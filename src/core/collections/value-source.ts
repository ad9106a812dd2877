// Lets a collection be encoded straight into the memory that needs it, and in steps. Most of the cost of
// copying many megabytes is the first touch of new memory, so a buffer in between doubles the node's pause.

/** The bytes of a value, which are produced once and in order. */
export interface ValueSource {
  readonly length: number;
  /** Fills the target with the next bytes. The caller must not ask for more than `length` in all. */
  fill(target: Uint8Array): void;
}

export function sourceOfBytes(bytes: Uint8Array): ValueSource {
  let at = 0;
  return {
    length: bytes.length,
    fill(target: Uint8Array): void {
      target.set(target.length === bytes.length ? bytes : bytes.subarray(at, at + target.length));
      at += target.length;
    },
  };
}

export function bytesOfSource(source: ValueSource): Uint8Array {
  const bytes = new Uint8Array(source.length);
  source.fill(bytes);
  return bytes;
}
