// Orders this node's transactions by key, so that they do not conflict with each other.

/** A per-key FIFO lock for read-modify-writes. The connections' limits on in-flight calls bound its size. */
export class EditQueue {
  /** Queued transactions and scripts, grouped by the keys they write. Used by `atomic/group-commit.ts`. */
  readonly groups = new Map<string, unknown[]>();
  readonly #queues = new Map<string, (() => void)[]>();

  /** Resolves after the key's earlier edits have ended. Each edit must call `leave` exactly once. */
  async enter(key: string): Promise<void> {
    const queue = this.#queues.get(key);
    if (queue === undefined) this.#queues.set(key, []);
    else await new Promise<void>((resolve) => queue.push(resolve));
  }

  leave(key: string): void {
    const next = this.#queues.get(key)?.shift();
    if (next === undefined) this.#queues.delete(key);
    else next();
  }
}
