// A size-limited array reply. It is refused as soon as the total size of its elements exceeds the limit,
// before the whole reply is in memory or serialized.

import { limitError } from "./errors.ts";
import { bytesOf, REPLY_BYTES_MAX, type Reply } from "./reply.ts";

/** Collects the elements of an array reply, up to `REPLY_BYTES_MAX`. */
export class ReplyList {
  readonly items: Reply[] = [];
  #bytes = 0;

  /** Appends an element; pass `bytes` if its size is known. @throws {CommandError} over the size limit */
  add(reply: Reply, bytes: number = bytesOf(reply)): void {
    this.#bytes += bytes;
    if (this.#bytes > REPLY_BYTES_MAX) throw limitError(`ERR the reply is over ${REPLY_BYTES_MAX} bytes`);
    this.items.push(reply);
  }
}
