// Chooses the replicas for a key scan or count of the SDK, the Redis server or the dashboard.
//
// A replica may briefly lack an acknowledged write, so the choice matters. A slot is scanned on its first
// replica, which answers only if it is up to date and holds its read leases. Otherwise the slot
// is scanned on enough in-sync replicas to overlap every write quorum, and the caller drops duplicate keys.
//
// Counts cannot be merged in that way, so a slot is always counted on one replica.

import type { MemberId, Slot } from "../../base/ids.ts";
import { batchesOf } from "../../base/structures/batch-by-destination.ts";
import { type ClusterView, sourcesNeeded } from "../cluster/cluster-view.ts";
import { SLOTS_MAX } from "../messages/limits.ts";

/** The replica with the lowest cost is asked. Each of its failed requests adds `FAILURE_COST`. */
const COSTS = { ready: 0, warming: 1, indirect: 3, unreachable: 1e9 } as const;
const FAILURE_COST = 2;
/** Without a ring, requests go to this member and fail, so that no slot is silently skipped. */
const NO_MEMBER = "" as MemberId;

export interface ScanRouting {
  /** Empty while no ring is known. */
  preferenceList(slot: Slot): readonly MemberId[];
  /** A `warming` member is still copying its data. An `indirect` one is reached through another node. */
  stateOf(member: MemberId): keyof typeof COSTS;
}

/** Slots to request from one member. */
export interface ScanBatch {
  readonly member: MemberId;
  /** In ascending order. */
  readonly slots: readonly Slot[];
  /** Whether the member is asked as the first replica, in place of all others. */
  readonly isAlone: boolean;
}

/** Plans the requests of one scan or count, and remembers which members have failed. */
export class ScanPlanner {
  readonly #routing: ScanRouting;
  readonly #isCount: boolean;
  readonly #failures = new Map<MemberId, number>();
  /** For each slot that its first replica did not answer alone, the replicas picked instead. */
  readonly #chosen = new Map<Slot, readonly MemberId[]>();

  constructor(routing: ScanRouting, purpose: "scan" | "count") {
    this.#routing = routing;
    this.#isCount = purpose === "count";
  }

  /** Returns the first requests for the slots. */
  plan(slots: readonly Slot[]): ScanBatch[] {
    return this.divide(slots).flatMap((batch) => this.route(batch));
  }

  /** Groups the slots by first replica. The batches are ordered by their first slots. */
  divide(slots: readonly Slot[]): ScanBatch[] {
    const routing = this.#routing;
    const batches = batchesOf(slots, (slot) => routing.preferenceList(slot)[0] ?? NO_MEMBER, SLOTS_MAX);
    return batches.map(({ to, items }) => ({ member: to, slots: items, isAlone: true }));
  }

  /** Returns the requests for a batch of {@link divide}: itself, unless its member is unlikely to answer. */
  route(batch: ScanBatch): ScanBatch[] {
    const state = this.#routing.stateOf(batch.member);
    const isFit = (state === "ready" || state === "indirect") && !this.#failures.has(batch.member);
    return isFit ? [batch] : this.#replace(batch);
  }

  /** Returns the requests that take the place of a failed one. */
  failed(batch: ScanBatch): ScanBatch[] {
    this.#failures.set(batch.member, (this.#failures.get(batch.member) ?? 0) + 1);
    return this.#replace(batch);
  }

  #replace({ member, slots, isAlone }: ScanBatch): ScanBatch[] {
    const picks: { readonly id: MemberId; readonly slot: Slot }[] = [];
    // Slots with the same replicas share one array, so each list is sorted once.
    const ranked = new Map<readonly MemberId[], readonly MemberId[]>();
    for (const slot of slots) {
      const list = this.#routing.preferenceList(slot);
      const candidates = ranked.get(list) ?? [...list].sort((a, b) => this.#costOf(a) - this.#costOf(b));
      ranked.set(list, candidates);
      const chosen = isAlone ? [] : (this.#chosen.get(slot) ?? []).filter((id) => id !== member);
      const needed = this.#isCount ? 1 : Math.max(1, sourcesNeeded(list.length));
      while (chosen.length < needed) {
        const id = candidates.find((each) => !chosen.includes(each)) ?? NO_MEMBER;
        chosen.push(id);
        picks.push({ id, slot });
      }
      this.#chosen.set(slot, chosen);
    }
    const batches = batchesOf(picks, ({ id }) => id, SLOTS_MAX);
    return batches.map(({ to, items }) => ({
      member: to,
      slots: items.map(({ slot }) => slot),
      isAlone: false,
    }));
  }

  #costOf(member: MemberId): number {
    return COSTS[this.#routing.stateOf(member)] + FAILURE_COST * (this.#failures.get(member) ?? 0);
  }
}

/** The routing of a scan that a node runs. */
export function nodeRouting(view: Pick<ClusterView, "ring" | "isUsable" | "mayBeInSync">): ScanRouting {
  return {
    preferenceList: (slot) => view.ring?.preferenceList(slot) ?? [],
    stateOf(member) {
      if (!view.isUsable(member)) return "unreachable";
      return view.mayBeInSync(member) ? "ready" : "warming";
    },
  };
}
