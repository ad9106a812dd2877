// The cluster that serves a client, by its ID. Nodes that all restart empty found a cluster that knows
// nothing of the former one's locks, so only the clients can tell that those may still have holders.

import { rootOf } from "../../base/connection/cluster-id.ts";
import { monotonicMs } from "../../io/time/clock.ts";

export class KnownCluster {
  /**
   * When the client last met an unrelated cluster, on the monotonic clock. A cluster that was restored or
   * recovered from the former one has its locks, or withholds them itself.
   */
  replacedMs = Number.NEGATIVE_INFINITY;
  /** Called after the ID has changed. */
  onChange: (() => void) | undefined;
  #id: string | undefined;

  /** Notes the ID of a node that has a ring. */
  met(id: string): void {
    const former = this.#id ?? id;
    this.#id = id;
    if (rootOf(id) !== rootOf(former)) this.replacedMs = monotonicMs();
    if (id !== former) this.onChange?.();
  }
}
