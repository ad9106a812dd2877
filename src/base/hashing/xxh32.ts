// xxHash32 in plain JavaScript, for bytes that are already packed into 32-bit words. For short keys it is
// faster than the WebAssembly xxHash module, where passing the string costs more than hashing it. It uses
// only integer arithmetic, so all JavaScript engines give the same result. Tests compare it with the module.

const PRIME_1 = 0x9e3779b1 | 0;
const PRIME_2 = 0x85ebca77 | 0;
const PRIME_3 = 0xc2b2ae3d | 0;
const PRIME_4 = 0x27d4eb2f;
const PRIME_5 = 0x165667b1;
const STRIPE_WORDS = 4;

/** The four lanes and the word index at which a call has stopped. It is empty before the first call. */
export type Xxh32Progress = number[];

/**
 * Unsigned xxHash32 (seed 0) of the first `length` bytes of little-endian `words`. No allocation.
 *
 * @param progress Lets calls with growing lengths each hash only the new bytes.
 */
export function xxh32(words: Int32Array, length: number, progress?: Xxh32Progress): number {
  const wholeWords = length >> 2;
  let hash = PRIME_5;
  let index = 0;
  if (wholeWords >= STRIPE_WORDS) {
    let a = progress?.[0] ?? (PRIME_1 + PRIME_2) | 0;
    let b = progress?.[1] ?? PRIME_2;
    let c = progress?.[2] ?? 0;
    let d = progress?.[3] ?? -PRIME_1 | 0;
    for (index = progress?.[4] ?? 0; index + STRIPE_WORDS <= wholeWords; index += STRIPE_WORDS) {
      a = round(a, words[index]!);
      b = round(b, words[index + 1]!);
      c = round(c, words[index + 2]!);
      d = round(d, words[index + 3]!);
    }
    progress?.splice(0, 5, a, b, c, d, index);
    hash = (rotate(a, 1) + rotate(b, 7) + rotate(c, 12) + rotate(d, 18)) | 0;
  }
  hash = (hash + length) | 0;
  for (; index < wholeWords; index++) {
    hash = Math.imul(rotate((hash + Math.imul(words[index]!, PRIME_3)) | 0, 17), PRIME_4);
  }
  for (let at = wholeWords * 4; at < length; at++) {
    const byte = (words[at >> 2]! >>> ((at & 3) * 8)) & 0xff;
    hash = Math.imul(rotate((hash + Math.imul(byte, PRIME_5)) | 0, 11), PRIME_1);
  }
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2);
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3);
  return (hash ^ (hash >>> 16)) >>> 0;
}

function round(lane: number, word: number): number {
  return Math.imul(rotate((lane + Math.imul(word, PRIME_2)) | 0, 13), PRIME_1);
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}
