// Scores for rendezvous (highest random weight) hashing, stratified to reduce variance.
//
// Slots form 128 blocks of 128 neighbours. Within a block a member's scores are spread evenly: the top 7 bits
// are a permutation of 0 to 127, drawn per member and block, and the other 25 bits are a hash. So in every
// block each member has exactly one score in each 128th of the range, and wins nearly the same number of
// slots everywhere on the ring. A member's slot count has half the variance that independent scores would
// give. Fewer members exceed their slot limit, and a join moves less (`bench/ring.ts` measures both).
//
// A member of weight w draws w scores per slot and keeps the best. (The usual -ln(u)/w needs a logarithm,
// which engines may round differently; two members must never disagree on a slot.) Source: Thaler and
// Ravishankar 1998; the blocks are ours.

import { mix32 } from "../../base/hashing/hash.ts";
import { SLOT_COUNT } from "../../base/ids.ts";

/** Scores are spread evenly within blocks of this many slots. 64 or 256 would balance equally well. */
export const BLOCK_SIZE = 128;
const BLOCK_BITS = 7;
const BLOCK_MASK = BLOCK_SIZE - 1;
/** How many low bits of a 32-bit score come from a hash. The top 7 bits come from a permutation. */
const HASH_BITS = 32 - BLOCK_BITS;
const BLOCK_COUNT = SLOT_COUNT / BLOCK_SIZE;

/** 2^32 / golden ratio. Its multiples are well spread over 32 bits, which makes them good hash seeds. */
const GOLDEN = 0x9e3779b1;
/** The distance between a member's hash seeds. A member has one seed per unit of weight. */
const COPY_STEP = 0x61c88647;

/** Undoes `place ^= place >>> 3` on 7 bits. */
const UNSHIFTED = Array.from({ length: BLOCK_SIZE }, (_, place) => place ^ (place >>> 3) ^ (place >>> 6));

/** The inputs of a member's rendezvous hashing score. */
export interface Scorer {
  /** Any 32-bit integer that depends on the member's id alone. */
  readonly seed: number;
  readonly weight: number;
}

/** The score of one slot for one member: an unsigned 32-bit integer. Costs four hashes per unit of weight. */
export function score(slot: number, { seed, weight }: Scorer): number {
  let best = 0;
  for (let copy = 0; copy < weight; copy++) {
    const seedOfCopy = copySeed(seed, copy);
    const stratum = permuteInBlock(slot, blockKey(slot >>> BLOCK_BITS, seedOfCopy));
    const value = ((stratum << HASH_BITS) | lowBits(slot, seedOfCopy)) >>> 0;
    if (value > best) best = value;
  }
  return best;
}

/**
 * One unit of a member's weight, with the inverse of its {@link permuteInBlock} in the current block: two
 * affine maps modulo 128.
 */
interface Claimant {
  readonly member: number;
  readonly seed: number;
  innerFactor: number;
  innerOffset: number;
  outerFactor: number;
  outerOffset: number;
}

/** Returns the index of each slot's highest-scoring member, and the lower index on a tie. */
export function computeFirstChoices(members: readonly Scorer[]): Uint16Array {
  const claimants: Claimant[] = [];
  members.forEach(({ seed: memberSeed, weight }, member) => {
    for (let copy = 0; copy < weight; copy++) {
      const seed = copySeed(memberSeed, copy);
      claimants.push({ member, seed, innerFactor: 0, innerOffset: 0, outerFactor: 0, outerOffset: 0 });
    }
  });
  const owners = new Uint16Array(SLOT_COUNT);
  for (let block = 0; block < BLOCK_COUNT; block++) {
    for (const claimant of claimants) invertPermutation(claimant, blockKey(block, claimant.seed));
    claimBlock(block * BLOCK_SIZE, claimants, owners);
  }
  return owners;
}

/**
 * Goes through the strata (the top 7 bits) from the highest down, and lets each claimant take its slot of
 * that stratum if it is free. Only two claims in one stratum need hashes. All slots are taken after about
 * five claims each (the coupon collector's problem), where comparing all scores would cost one per member.
 */
function claimBlock(first: number, claimants: readonly Claimant[], owners: Uint16Array): void {
  const strata = new Array<number>(BLOCK_SIZE).fill(-1);
  const seeds = strata.slice();
  const count = claimants.length;
  for (let stratum = BLOCK_MASK, free = BLOCK_SIZE; free > 0; stratum--) {
    const unshifted = stratum ^ (stratum >> 4);
    for (let index = 0; index < count; index++) {
      const claimant = claimants[index]!;
      const inner = UNSHIFTED[(unshifted * claimant.innerFactor + claimant.innerOffset) & BLOCK_MASK]!;
      const place = (inner * claimant.outerFactor + claimant.outerOffset) & BLOCK_MASK;
      const held = strata[place]!;
      if (held > stratum) continue;
      const slot = first + place;
      if (held < stratum) free--;
      else if (lowBits(slot, claimant.seed) <= lowBits(slot, seeds[place]!)) continue;
      strata[place] = stratum;
      seeds[place] = claimant.seed;
      owners[slot] = claimant.member;
    }
  }
}

function invertPermutation(claimant: Claimant, key: number): void {
  claimant.innerFactor = inverseOf((key >>> 14) | 1);
  claimant.innerOffset = Math.imul(-claimant.innerFactor, key >>> 21) & BLOCK_MASK;
  claimant.outerFactor = inverseOf(key | 1);
  claimant.outerOffset = Math.imul(-claimant.outerFactor, key >>> 7) & BLOCK_MASK;
}

/** The inverse modulo 128. An odd number is its own inverse in 3 bits, and a Newton step doubles the bits. */
function inverseOf(odd: number): number {
  const inSixBits = Math.imul(odd, 2 - (Math.imul(odd, odd) & BLOCK_MASK));
  return Math.imul(inSixBits, 2 - (Math.imul(odd, inSixBits) & BLOCK_MASK)) & BLOCK_MASK;
}

function copySeed(seed: number, copy: number): number {
  return (seed + Math.imul(copy, COPY_STEP)) | 0;
}

function blockKey(block: number, seed: number): number {
  return hashAt(SLOT_COUNT + block, seed);
}

function lowBits(slot: number, seed: number): number {
  return hashAt(slot, seed) >>> BLOCK_BITS;
}

function hashAt(position: number, seed: number): number {
  return mix32(mix32(Math.imul(position + 1, GOLDEN)) ^ seed);
}

/** Maps a slot to a pseudo-random position from 0 to 127. Slots of one block get distinct positions. */
function permuteInBlock(slot: number, key: number): number {
  let place = slot & BLOCK_MASK;
  place = (Math.imul(place, key | 1) + (key >>> 7)) & BLOCK_MASK;
  place ^= place >>> 3;
  place = (Math.imul(place, (key >>> 14) | 1) + (key >>> 21)) & BLOCK_MASK;
  return place ^ (place >>> 4);
}
