// Combines the answers of a DNS name that returns a random sample of its addresses, as Consul and Cloud Map
// can. Samples show themselves by *swaps*: an answer of unchanged size brings back an address that the one
// before lacked. A deploy causes none, and neither does a restart.

/** One swap can be a reused address. */
const SWAPS_MIN = 2;
/** An address is forgotten when it should have been drawn this often. That is wrong once in 22,000 times. */
const DRAWS_MISSED = 10;
/** The most addresses to remember, as many as one answer may have. Those drawn longest ago are dropped. */
const ADDRESSES_MAX = 256;

/** The addresses that a name stands for. `isCombined`: they come from several answers. */
export interface Resolved {
  readonly addresses: readonly string[];
  readonly isCombined: boolean;
}

/** The recent answers of one name. */
export class SeedAnswers {
  /** For each address, the number of the last answer that had it; oldest first. */
  readonly #drawnIn = new Map<string, number>();
  /** The numbers of the recent answers that were swaps. */
  #swaps: readonly number[] = [];
  #count = 0;
  #lastSize = 0;

  /** Records an answer. Returns it, or all recent addresses if the name's answers are samples. */
  add(answer: readonly string[]): Resolved {
    const previous = this.#count++;
    const hasReturned = answer.some((address) => (this.#drawnIn.get(address) ?? previous) < previous);
    if (hasReturned && answer.length === this.#lastSize)
      this.#swaps = [...this.#swaps, this.#count].slice(-SWAPS_MIN);
    this.#lastSize = answer.length;
    for (const address of answer) {
      this.#drawnIn.delete(address);
      this.#drawnIn.set(address, this.#count);
    }
    const oldest = this.#count - (DRAWS_MISSED * this.#drawnIn.size) / answer.length;
    for (const [address, number] of this.#drawnIn)
      if (number < oldest || this.#drawnIn.size > ADDRESSES_MAX) this.#drawnIn.delete(address);
    const isCombined = this.#swaps.filter((number) => number >= oldest).length === SWAPS_MIN;
    return { addresses: isCombined ? [...this.#drawnIn.keys()] : answer, isCombined };
  }
}
