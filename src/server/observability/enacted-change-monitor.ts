// Remembers the last ring change until the cluster has settled. Once a change is enacted, member records no
// longer tell a node that has joined from one that has restarted without its data.

import type { MemberId, RingId } from "../../base/ids.ts";
import type { NodeEvent } from "../../core/events.ts";
import type { ChangeStatus } from "../../core/rebalance/ring-change-status.ts";
import type { Ring } from "../../core/ring/ring.ts";

/** After the new replicas are in sync, they compare copies for a few seconds. That is part of the change. */
const COMPARISON_MS = 10_000;

/** Follows a node's events, and adds `enacted` to its change status. */
export class EnactedChangeMonitor {
  readonly #ring: () => Ring | undefined;
  #ringId: RingId | undefined;
  #members = new Set<MemberId>();
  #enacted: ChangeStatus["enacted"];
  #advancedMs = 0;

  constructor(ring: () => Ring | undefined) {
    this.#ring = ring;
  }

  note(event: NodeEvent, nowMs: number): void {
    if (event.type === "ringChanged") this.#compareRings();
    if (event.type === "ringChanged" || event.type === "settled") this.#advancedMs = nowMs;
    if (this.#isFailure(event)) this.#enacted = undefined;
  }

  annotate(change: ChangeStatus, nowMs: number): ChangeStatus {
    const isCurrent = change.phase === "settling" || nowMs - this.#advancedMs < COMPARISON_MS;
    return isCurrent && this.#enacted !== undefined ? { ...change, enacted: this.#enacted } : change;
  }

  #compareRings(): void {
    // All steps belong to the change that the first has announced.
    const current = this.#ring();
    const ring = current?.ends?.last ?? current;
    if (ring?.id === this.#ringId) return;
    this.#ringId = ring?.id;
    const before = this.#members;
    this.#members = new Set(ring?.members.map(({ id }) => id));
    const entering = [...this.#members].filter((id) => !before.has(id));
    const going = [...before].filter((id) => !this.#members.has(id));
    this.#enacted = before.size === 0 ? undefined : { entering, going };
  }

  /** Whether a ring member has died, or has restarted so quickly that nobody saw it die. */
  #isFailure(event: NodeEvent): boolean {
    if (event.type === "memberLiveness") return event.liveness === "dead" && this.#members.has(event.member);
    return (
      event.type === "memberRingState" && event.ringState === "warming" && this.#members.has(event.member)
    );
  }
}
