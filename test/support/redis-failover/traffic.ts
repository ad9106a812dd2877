// Steady writes of one client. Like an application's requests, they do not wait for each other.

import type { Client } from "./clients.ts";

const INTERVAL_MS = 50;
/** Enough keys to reach every node. */
export const KEY_COUNT = 40;

export class Traffic {
  readonly errors: string[] = [];
  /** Whether each call since {@link restart} has succeeded, in the order sent. */
  #successes: boolean[] = [];
  readonly #timer: NodeJS.Timeout;

  constructor(client: Client, prefix: string) {
    this.#timer = setInterval(() => {
      const successes = this.#successes;
      const index = successes.push(false) - 1;
      client.set(`${prefix}${index % KEY_COUNT}`).then(
        () => {
          successes[index] = true;
        },
        (error) => this.errors.push(String(error)),
      );
    }, INTERVAL_MS);
  }

  /** Whether calls in a row have written all keys since {@link restart}. */
  get isServed(): boolean {
    return this.#successes.map(Number).join("").includes("1".repeat(KEY_COUNT));
  }

  restart(): void {
    this.#successes = [];
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
