// The size of a read's reply, before the read starts. A server must reserve room for it then: by the time
// that replies show their size, hundreds of reads may have started (`output-buffer-limit.ts`).
//
// A replica looks at its copy. Another node can only estimate, from its recent replies and from its own
// entries, which are a random sample of the cluster's.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import { liveBytesOf, type Store } from "../store/store.ts";

/** Smaller replies need no reservation, because the limits on the number of reads bound them. */
export const RESERVED_REPLY_BYTES_MIN = 16 * 1024;
/** Each reply multiplies the recent size by this, so that a megabyte is forgotten after 80 small replies. */
const DECAY = 0.95;

export class ReplySize {
  readonly #store: Store;
  readonly #view: Pick<ClusterView, "ring" | "self">;
  #recentBytes = 0;

  constructor(store: Store, view: Pick<ClusterView, "ring" | "self">) {
    this.#store = store;
    this.#view = view;
  }

  /** Notes the size of a value that a read has returned. */
  note(bytes: number): void {
    this.#recentBytes = Math.max(bytes, DECAY * this.#recentBytes);
  }

  /**
   * The bytes to reserve for a read; 0 for a small reply.
   *
   * @param select The part of a collection that the read asks for.
   */
  expect(key: string, select?: Uint8Array): number {
    const store = this.#store;
    if (store.hadLargeValues === false && this.#recentBytes < RESERVED_REPLY_BYTES_MIN) return 0;
    const bytes = this.#estimate(store, key, select);
    return bytes < RESERVED_REPLY_BYTES_MIN ? 0 : Math.round(bytes);
  }

  #estimate(store: Store, key: string, select: Uint8Array | undefined): number {
    const slot = slotOfKey(key);
    if (this.#view.ring?.isReplica(slot, this.#view.self) === false)
      return Math.max(this.#recentBytes, select === undefined ? meanBytesOf(store) : 0);
    const size = store.head(slot, key)?.size ?? 0;
    if (select === undefined || size < RESERVED_REPLY_BYTES_MIN) return size;
    return store.peek(slot, key, select)?.value?.length ?? 0;
  }
}

function meanBytesOf(store: Store): number {
  const stats = store.stats();
  return stats.entries === 0 ? 0 : liveBytesOf(stats) / stats.entries;
}
