// Scores for rendezvous (highest random weight) hashing, stratified to reduce variance.
//
// Slots form 128 blocks of 128 neighbours. Within a block a member's scores are spread evenly: the top 7 bits
// are a permutation of 0 to 127, drawn per member and block, and the other 25 bits are a hash. So in every
// block each member has exactly one score in each 128th of the range, and wins nearly the same number of
// slots everywhere on the ring. A member's slot count has half the variance that independent scores would
// give. Fewer members exceed their slot limit, and a join moves less (`bench/micro/ring.ts` measures both).
//
// A member of weight w draws w scores per slot and keeps the best. (The usual -ln(u)/w needs a logarithm,
// which engines may round differently; two members must never disagree on a slot.) Source: Thaler and
// Ravishankar 1998; the blocks are ours.

import { mix32 } from "../../base/hash.ts";
import { SLOT_COUNT } from "../../base/ids.ts";

/** Scores are spread evenly within blocks of this many slots. 64 or 256 would balance equally well. */
export const BLOCK_SIZE = 128;
const BLOCK_BITS = 7;
/** How many low bits of a 32-bit score come from a hash. The top 7 bits come from a permutation. */
const HASH_BITS = 32 - BLOCK_BITS;
const BLOCK_COUNT = SLOT_COUNT / BLOCK_SIZE;

/** 2^32 / golden ratio. Its multiples are well spread over 32 bits, which makes them good hash seeds. */
const GOLDEN = 0x9e3779b1;
/** The distance between a member's hash seeds. A member has one seed per unit of weight. */
const COPY_STEP = 0x61c88647;

const SLOT_SEEDS = seeds(0, SLOT_COUNT);
const BLOCK_SEEDS = seeds(SLOT_COUNT, BLOCK_COUNT);

function seeds(first: number, count: number): Uint32Array {
  return Uint32Array.from({ length: count }, (_, index) => mix32(Math.imul(first + index + 1, GOLDEN)));
}

/** The inputs of a member's rendezvous hashing score. */
export interface Scorer {
  /** Any 32-bit integer that depends on the member's id alone. */
  readonly seed: number;
  readonly weight: number;
}

/** The score of one slot for one member: an unsigned 32-bit integer. Costs two hashes per unit of weight. */
export function score(slot: number, { seed, weight }: Scorer): number {
  let best = 0;
  for (let copy = 0; copy < weight; copy++) {
    const seedOfCopy = copySeed(seed, copy);
    const stratum = permuteInBlock(slot, blockKey(slot >>> BLOCK_BITS, seedOfCopy));
    const value = join(stratum, slot, seedOfCopy);
    if (value > best) best = value;
  }
  return best;
}

/** The highest score of each slot so far, and the member that has that score. */
export interface BestScores {
  readonly scores: Uint32Array;
  /** For each slot, the index of the highest-scoring member. */
  readonly owners: Uint16Array;
}

/**
 * Makes member `index` the owner of every slot for which it beats the best score so far. Most slots are ruled
 * out by the score's top 7 bits, which need no hash. That at least halves the cost of building a ring.
 */
export function claimSlots(index: number, { seed, weight }: Scorer, best: BestScores): void {
  const { scores, owners } = best;
  for (let copy = 0; copy < weight; copy++) {
    const seedOfCopy = copySeed(seed, copy);
    for (let block = 0; block < BLOCK_COUNT; block++) {
      const key = blockKey(block, seedOfCopy);
      const end = (block + 1) * BLOCK_SIZE;
      for (let slot = block * BLOCK_SIZE; slot < end; slot++) {
        const stratum = permuteInBlock(slot, key);
        if (stratum < scores[slot]! >>> HASH_BITS) continue;
        const value = join(stratum, slot, seedOfCopy);
        if (value <= scores[slot]!) continue;
        scores[slot] = value;
        owners[slot] = index;
      }
    }
  }
}

function copySeed(seed: number, copy: number): number {
  return (seed + Math.imul(copy, COPY_STEP)) | 0;
}

function blockKey(block: number, seed: number): number {
  return mix32(BLOCK_SEEDS[block]! ^ seed);
}

function join(stratum: number, slot: number, seed: number): number {
  return ((stratum << HASH_BITS) | (mix32(SLOT_SEEDS[slot]! ^ seed) >>> BLOCK_BITS)) >>> 0;
}

/** Maps a slot to a pseudo-random position from 0 to 127. Slots of one block get distinct positions. */
function permuteInBlock(slot: number, key: number): number {
  let place = slot & (BLOCK_SIZE - 1);
  place = (Math.imul(place, key | 1) + (key >>> 7)) & (BLOCK_SIZE - 1);
  place ^= place >>> 3;
  place = (Math.imul(place, (key >>> 14) | 1) + (key >>> 21)) & (BLOCK_SIZE - 1);
  return place ^ (place >>> 4);
}
