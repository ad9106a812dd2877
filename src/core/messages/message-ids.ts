// Request ids for messages that expect an answer: unsigned 32-bit integers that wrap around. A busy node may
// reuse an id within a day, long after the earlier request with that id has ended.
//
// The first id is random. Otherwise a restarted node would reuse its previous process's ids, and could
// mistake a late answer to that process for an acknowledgement.

import type { Prng } from "../../base/hashing/prng.ts";

const ID_MAX = 0xffff_ffff;

export class MessageIds {
  #last: number;

  constructor(prng: Prng) {
    this.#last = prng.uint32();
  }

  /** Returns the next id, from 1 to 2^32 - 1. The id 0 is never used. */
  next(): number {
    this.#last = this.#last >= ID_MAX ? 1 : this.#last + 1;
    return this.#last;
  }
}
