// Ends the waits of all keys of one `getOrSetMany`. An AbortSignal would take quadratic time for that,
// because it compares each new listener with the others.

export class ListSignal {
  readonly #listeners: (() => void)[] = [];
  #isAborted = false;
  reason: unknown;

  onAbort(listener: () => void): void {
    this.#listeners.push(listener);
  }

  abort(reason: unknown): void {
    this.#isAborted = true;
    this.reason = reason;
    for (const listener of this.#listeners.splice(0)) listener();
  }

  throwIfAborted(): void {
    if (this.#isAborted) throw this.reason;
  }
}
