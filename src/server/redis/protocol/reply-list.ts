// A size-limited array reply. It is refused as soon as an element exceeds the limit, before the whole reply
// is in memory or serialized.

import { CommandError } from "./errors.ts";
import { bytesOf, REPLY_BYTES_MAX, type Reply } from "./reply.ts";

/** Collects the elements of an array reply, up to `REPLY_BYTES_MAX`. */
export class ReplyList {
  readonly #items: Reply[] = [];
  #bytes = 0;

  /** The elements in insertion order. The caller takes ownership. */
  get items(): readonly Reply[] {
    return this.#items;
  }

  /**
   * @param bytes The reply's {@link bytesOf}, if already known.
   * @throws {CommandError} when the list exceeds the size limit
   */
  add(reply: Reply, bytes: number = bytesOf(reply)): void {
    this.#bytes += bytes;
    if (this.#bytes > REPLY_BYTES_MAX)
      throw new CommandError(`ERR the reply is over ${REPLY_BYTES_MAX} bytes`);
    this.#items.push(reply);
  }
}
