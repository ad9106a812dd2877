// Assigns each node a distinct colour. Red is reserved for lost service or data.

/** Stepping by the golden ratio spreads the hues evenly for any number of nodes. */
const GOLDEN = 0.618034;
const HUE_MIN = 40;
const HUE_SPAN = 270;

export class Colours {
  readonly #indexes = new Map<string, number>();

  /** Returns the member's colour, which stays the same for as long as the page is open. */
  of(member: string): string {
    const index = this.#indexes.get(member) ?? this.#indexes.size;
    this.#indexes.set(member, index);
    const hue = HUE_MIN + HUE_SPAN * ((0.45 + index * GOLDEN) % 1);
    return `hsl(${hue.toFixed(0)} ${index % 2 === 0 ? 62 : 48}% ${index % 3 === 0 ? 52 : 60}%)`;
  }
}
