// Conversions of a Lua number to C's integer types, with the results that Redis has on x86-64. C leaves the
// conversion of a number that is out of range undefined; other processors give other results there.

const INT64_MIN = -(2n ** 63n);

/** `(long) value`: truncated; the smallest integer for NaN and numbers out of range. */
export function toInt64(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : INT64_MIN;
}

/** `(unsigned long) value`: truncated; negative numbers in two's complement; 0 from 2^64. */
export function toUint64(value: number): bigint {
  if (value >= 2 ** 64) return 0n;
  return value >= 2 ** 63 ? BigInt(value) : BigInt.asUintN(64, toInt64(value));
}

/** `(int) (long) value`, which is how Lua reads an `int` argument: the low 32 bits. */
export function toInt32(value: number): number {
  return Number(BigInt.asIntN(32, toInt64(value)));
}
