// One random generator per concern, derived from the run's seed and the concern's name. Removing a fault, a
// client or a message then changes no other random choice, so a failing run can be shrunk.

import { Prng } from "../../../src/base/hashing/prng.ts";

/** Returns the random generator for one purpose (`concern`) in the run with this seed. */
export function prngFor(seed: number, concern: string): Prng {
  let mixed = (0x811c9dc5 ^ seed) >>> 0;
  for (let index = 0; index < concern.length; index++) {
    mixed = Math.imul(mixed ^ concern.charCodeAt(index), 0x01000193) >>> 0;
  }
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b) >>> 0;
  return new Prng(mixed);
}
