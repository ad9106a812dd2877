// Keeps the members' memory budgets, and warns as soon as a planned ring is less safe or smaller than the
// current one. A member announces its budget when a data link opens, so before any entry is copied over it. A
// quick change can end before all links are open, and is then reviewed when the last budget arrives.

import type { MemberId } from "../../base/ids.ts";
import { configuredPlace, type MemberRecord } from "../../core/messages/members.ts";
import type { PlannedChange } from "../../core/rebalance/next-step.ts";
import { type Layout, layoutOf, lostCapacity, lostTolerance } from "../../core/ring/layout.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { MemberStatus } from "../../core/status.ts";
import type { NodeLogger } from "./logger.ts";

export class LayoutMonitor {
  readonly #plannedChange: () => PlannedChange | undefined;
  readonly #logger: NodeLogger;
  readonly #memory = new Map<MemberId, number>();
  /** The planned ring that was last compared with the known budgets, and the warning that it got. */
  #reviewed: Ring | undefined;
  #warning = "";
  /** The last planned change, while the budget of one of its members is unknown. */
  #incomplete: PlannedChange | undefined;

  constructor(plannedChange: () => PlannedChange | undefined, logger: NodeLogger) {
    this.#plannedChange = plannedChange;
    this.#logger = logger;
  }

  noteMemory(member: MemberId, bytes: number): void {
    this.#memory.set(member, bytes);
    this.#review(this.#plannedChange());
  }

  /** Drops the budget of a member whose data link has closed. */
  forget(member: MemberId): void {
    this.#memory.delete(member);
  }

  /** Returns the members, each with its memory budget if that is known. */
  withMemory(members: readonly MemberStatus[]): MemberStatus[] {
    return members.map((member) => {
      const memoryBytes = this.#memory.get(member.id);
      return memoryBytes === undefined ? member : { ...member, memoryBytes };
    });
  }

  /** Logs what a newly planned ring costs. Cheap if there is none. */
  review(): void {
    const change = this.#plannedChange();
    if (change?.to !== this.#reviewed) this.#review(change);
  }

  #review(planned: PlannedChange | undefined): void {
    this.#reviewed = planned?.to;
    const change = planned ?? this.#incomplete;
    if (change !== undefined) this.#incomplete = this.#knowsBudgets(change.to) ? undefined : change;
    const cost = change === undefined ? "" : this.#costOf(change);
    if (cost !== "" && cost !== this.#warning)
      this.#logger.warn(
        { cost },
        "the planned ring makes the cluster smaller or less safe: run ringhold doctor",
      );
    this.#warning = cost;
  }

  #knowsBudgets({ members }: Ring): boolean {
    return members.every(({ id }) => this.#memory.has(id));
  }

  #costOf({ from, to, records }: PlannedChange): string {
    // A ring of two says by its verdict that it wants more nodes.
    if (to.copies < from.copies) return "";
    const layouts = { before: this.#layoutOf(from, records), after: this.#layoutOf(to, records) };
    // Fewer members are expected to hold less. And an unknown budget could be the one that sets the limit.
    const isComparable = to.members.length >= from.members.length && this.#knowsBudgets(to);
    return [lostTolerance(layouts), isComparable && lostCapacity(layouts)].filter(Boolean).join("; ");
  }

  #layoutOf(ring: Ring, records: readonly MemberRecord[]): Layout {
    const members = records
      .filter(({ id }) => ring.has(id))
      .map((record) => ({ ...record, ...configuredPlace(record), memoryBytes: this.#memory.get(record.id) }));
    return layoutOf(ring, members);
  }
}
