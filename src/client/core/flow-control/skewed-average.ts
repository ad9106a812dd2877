// A moving average for estimates that must follow a rise sooner than a fall.

/** An exponential moving average with separate weights for samples above and below the current value. */
export class SkewedAverage {
  value: number;
  readonly #riseWeight: number;
  readonly #fallWeight: number;

  constructor({ start, rise, fall }: Record<"start" | "rise" | "fall", number>) {
    this.value = start;
    this.#riseWeight = rise;
    this.#fallWeight = fall;
  }

  sample(value: number): void {
    this.value += (value - this.value) * (value > this.value ? this.#riseWeight : this.#fallWeight);
  }
}
