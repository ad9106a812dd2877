// First-in, first-out queues by key. Lock calls and transactions of one process wait here instead of
// competing in the cluster. A caller joins the queues of all its keys at once, which rules out deadlock.

/** A caller's place in the queues of its keys. */
export interface Ticket {
  /** Resolves when the caller is first in the queues of all its keys. */
  readonly turn: Promise<void>;
  /** Removes the caller from its queues, whether or not its turn has come. Idempotent. */
  leave(): void;
}

/** One element of a key's queue, which is a doubly linked list. */
interface Place {
  readonly key: string;
  readonly onFirst: () => void;
  before: Place | undefined;
  after: Place | undefined;
}

export class PerKeyWaitQueues {
  readonly #last = new Map<string, Place>();

  /** Whether the key's queue has any caller in it. */
  has(key: string): boolean {
    return this.#last.has(key);
  }

  /** Appends a caller to the queue of each key. `keys` must not contain duplicates. */
  join(keys: readonly string[]): Ticket {
    const places: Place[] = [];
    const turn = new Promise<void>((resolve) => {
      let waits = keys.length + 1;
      const onFirst = (): void => {
        if (--waits === 0) resolve();
      };
      for (const key of keys) places.push(this.#append(key, onFirst));
      onFirst();
    });
    const leave = (): void => {
      for (const place of places.splice(0)) this.#remove(place);
    };
    return { turn, leave };
  }

  #append(key: string, onFirst: () => void): Place {
    const before = this.#last.get(key);
    const place = { key, onFirst, before, after: undefined };
    this.#last.set(key, place);
    if (before === undefined) onFirst();
    else before.after = place;
    return place;
  }

  #remove({ key, before, after }: Place): void {
    if (before !== undefined) before.after = after;
    if (after !== undefined) {
      after.before = before;
      if (before === undefined) after.onFirst();
    } else if (before !== undefined) {
      this.#last.set(key, before);
    } else {
      this.#last.delete(key);
    }
  }
}
