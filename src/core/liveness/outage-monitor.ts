// Detects an outage: slots that cannot be written because too many of their replicas are missing.

import { SLOT_COUNT } from "../../base/ids.ts";
import { majorityOf } from "../cluster/cluster-view.ts";
import type { Outbox } from "../cluster/outbox.ts";
import { countSlots } from "../ring/count-slots.ts";
import type { Now } from "../state-machine.ts";
import type { LiveClusterView } from "./live-cluster-view.ts";

/** An outage is reported only after this long, so that a brief false suspicion does not count. */
const OUTAGE_MS_MIN = 2_000;

/** Counts the unavailable slots, and emits an event when an outage begins or ends. */
export class OutageMonitor {
  readonly #cluster: LiveClusterView;
  readonly #outbox: Outbox;
  #cached = { key: "", count: 0 };
  #sinceMs = Number.POSITIVE_INFINITY;
  /** How many hash slots lack a write quorum. Stays 0 until the outage has lasted two seconds. */
  slotsUnavailable = 0;

  constructor(cluster: LiveClusterView, outbox: Outbox) {
    this.#cluster = cluster;
    this.#outbox = outbox;
  }

  /** Recounts the slots without a write quorum, and reports an outage's start or end. Call every 50 ms. */
  review({ monoMs }: Now): void {
    const count = this.#count();
    this.#sinceMs = count === 0 ? Number.POSITIVE_INFINITY : Math.min(this.#sinceMs, monoMs);
    const slots = monoMs - this.#sinceMs >= OUTAGE_MS_MIN ? count : 0;
    if (slots > 0 !== this.slotsUnavailable > 0)
      this.#outbox.event({ type: "availability", isAvailable: slots === 0, slots });
    this.slotsUnavailable = slots;
  }

  #count(): number {
    const cluster = this.#cluster;
    const { ring } = cluster;
    const missing = cluster.ringMemberIds().filter((id) => cluster.isMissing(id));
    if (ring === undefined || missing.length === 0) return 0;
    // With more than half of the members missing, no node may coordinate quorum writes (membership-lease.ts).
    if (2 * missing.length > ring.members.length) return SLOT_COUNT;
    const key = `${cluster.viewVersion} ${missing.join()}`;
    if (key !== this.#cached.key) {
      // Count only in-sync replicas. A replica that is still copying the slot needs the missing replicas as
      // sources, so it cannot finish.
      const count = countSlots(ring, (list) => {
        const able = list.filter((id) => !missing.includes(id) && cluster.mayBeInSync(id));
        return able.length < majorityOf(list.length) && list.some((id) => missing.includes(id));
      });
      this.#cached = { key, count };
    }
    return this.#cached.count;
  }
}
