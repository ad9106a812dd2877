// Combines the answers of a DNS name that returns a random sample of its addresses, as Consul and Cloud Map
// can. Samples show themselves by *swaps*: an answer of unchanged size brings back an address that the one
// before lacked. A deploy causes none, and neither does a restart. Two DNS caches of which one is outdated
// cause swaps too, but only ever give two different answers.

/** One swap can be a reused address. */
const SWAPS_MIN = 2;
/** Samples of two or more addresses have at least this many combinations. */
const VARIANTS_MIN = 3;
/** The most different answers to remember. The oldest is dropped. */
const VARIANTS_MAX = 16;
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
  /** The latest different answers, each with the number of its last occurrence; oldest first. */
  #variants: readonly { readonly text: string; readonly size: number; readonly number: number }[] = [];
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
    const variants = this.#noteVariant(answer, oldest);
    const hasSwaps = this.#swaps.filter((number) => number >= oldest).length === SWAPS_MIN;
    const isCombined = hasSwaps && (answer.length <= 1 || variants >= VARIANTS_MIN);
    return { addresses: isCombined ? [...this.#drawnIn.keys()] : answer, isCombined };
  }

  /** Returns how many different answers of this size the name has given since answer number `oldest`. */
  #noteVariant(answer: readonly string[], oldest: number): number {
    const latest = { text: answer.toSorted().join(), size: answer.length, number: this.#count };
    const others = this.#variants.filter(({ text, number }) => text !== latest.text && number >= oldest);
    this.#variants = [...others, latest].slice(-VARIANTS_MAX);
    return this.#variants.filter(({ size }) => size === latest.size).length;
  }
}
