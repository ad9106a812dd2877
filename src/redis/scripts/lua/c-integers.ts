// Conversions of a Lua number to C's integer types. In C, the result for an out-of-range number is undefined
// and depends on the processor. These functions give the results that Redis has on x86-64.

const INT64_MIN = -(2n ** 63n);

/** C's `(long) value`: truncates, and returns the minimum 64-bit integer for NaN or an out-of-range value. */
export function toInt64(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : INT64_MIN;
}

/** C's `(unsigned long) value`: truncates, wraps negative values, and returns 0 for 2^64 and above. */
export function toUint64(value: number): bigint {
  if (value >= 2 ** 64) return 0n;
  return value >= 2 ** 63 ? BigInt(value) : BigInt.asUintN(64, toInt64(value));
}

/** `(int) (long) value`, which is how Lua reads an `int` argument: the low 32 bits. */
export function toInt32(value: number): number {
  return Number(BigInt.asIntN(32, toInt64(value)));
}
