// Bounds the requests that a node has read from its Redis clients and not yet answered.
//
// A client may send a pipeline and exit. The first reply then resets the connection, which discards whatever
// is still in the socket. So a connection reads ahead of its commands while the node's budget has room.

/** Every connection may hold this much input. */
export const INPUT_BYTES_HIGH = 64 * 1024;
/** Limits on reading ahead, for one connection and for all. Beyond them, input waits in the socket. */
const READ_AHEAD_BYTES_MAX = 4 * 1024 * 1024;
const ALL_READ_AHEAD_BYTES_MAX = 8 * 1024 * 1024;
/** With more input than this, a connection that its client resets drops its commands. */
const ALL_BYTES_MAX = 64 * 1024 * 1024;
/** A parsed request takes about a kilobyte. Beyond so many in all, each connection keeps only a few. */
const ALL_PARSED_MAX = 8_192;
const PARSED_MIN = 16;

export class InputBudget {
  /** The requests of all connections that are parsed, and whose replies are not written yet. */
  parsedCount = 0;
  /** The connections that hold more than `INPUT_BYTES_HIGH`, or whose client has gone. */
  readonly #held = new Map<object, number>();
  #bytes = 0;

  /** Whether a connection with so many parsed requests may parse another. */
  mayParse(count: number): boolean {
    return count < PARSED_MIN || this.parsedCount < ALL_PARSED_MAX;
  }

  /** Notes the unparsed input of an open connection, and returns whether it may read more. */
  mayRead(connection: object, bytes: number): boolean {
    if (bytes <= INPUT_BYTES_HIGH) {
      this.release(connection);
      return true;
    }
    this.#hold(connection, bytes);
    return bytes < READ_AHEAD_BYTES_MAX && this.#bytes < ALL_READ_AHEAD_BYTES_MAX;
  }

  /** Notes the unparsed input of a connection whose client has gone, and returns whether it may be kept. */
  mayKeep(connection: object, bytes: number): boolean {
    // The limit on connections no longer counts this one, so the budget also bounds their number.
    this.#hold(connection, Math.max(bytes, INPUT_BYTES_HIGH));
    return this.#bytes <= ALL_BYTES_MAX;
  }

  release(connection: object): void {
    if (this.#held.size === 0) return;
    this.#bytes -= this.#held.get(connection) ?? 0;
    this.#held.delete(connection);
  }

  #hold(connection: object, bytes: number): void {
    this.#bytes += bytes - (this.#held.get(connection) ?? 0);
    this.#held.set(connection, bytes);
  }
}
