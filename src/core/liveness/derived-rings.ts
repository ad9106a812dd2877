// The rings that follow from the member records: the current one, its predecessors and the planned next one.
// The same records give the same rings on every node.

import type { Hashes } from "../../base/hashing/hash.ts";
import type { MemberId, RingId, Slot } from "../../base/ids.ts";
import { isInRing, type MemberRecord } from "../messages/members.ts";
import type { NodeCoreOptions } from "../options.ts";
import { withNextStep } from "../rebalance/next-step.ts";
import { planOf, type RingPlan } from "../rebalance/ring-change.ts";
import { rememberByLists } from "../ring/memoize-list-pairs.ts";
import { RING_MEMBERS_MAX, Ring, ringParameters } from "../ring/ring.ts";

const NO_MEMBERS: readonly MemberId[] = Object.freeze([]);

export interface DerivedRingsParts {
  readonly options: NodeCoreOptions;
  readonly hashes: Hashes;
}

/** Builds and keeps this node's rings. Only its own methods change the fields. */
export class DerivedRings {
  readonly #parts: DerivedRingsParts;
  current: Ring | undefined;
  previous: Ring | undefined;
  /** The ID of the ring before `previous`. */
  olderId: RingId | undefined;
  plan: RingPlan | undefined;
  /** The plan's ring, for which members pre-copy, and the next ring: that one, or a step towards it. */
  target: Ring | undefined;
  planned: Ring | undefined;
  /** Set by {@link resumeJoin}, until the next ring. */
  #ringBeforeJoin: Ring | undefined;
  #newcomers = newcomersUnder(undefined);

  constructor(parts: DerivedRingsParts) {
    this.#parts = parts;
  }

  /** Makes the ring of these records the current one. Returns it, or `undefined` if nothing has changed. */
  adopt(records: readonly MemberRecord[]): Ring | undefined {
    const ring = this.#ringOf(records.filter(({ ringState }) => isInRing(ringState)));
    if (ring === undefined || ring.id === this.current?.id) return undefined;
    this.olderId = this.previous?.id === ring.id ? undefined : this.previous?.id;
    this.previous = this.current ?? (ring.has(this.#parts.options.id) ? this.#ringBeforeJoin : undefined);
    this.#ringBeforeJoin = undefined;
    this.current = ring;
    return ring;
  }

  /** Plans the change that the records call for, and builds the rings that it will produce. */
  replan(records: readonly MemberRecord[], outdated: readonly MemberId[]): void {
    const from = this.current;
    const plan = from && planOf(records, from.replicas, from.id, outdated.length > 0);
    const to = plan && this.#ringOf(plan.members);
    // An outdated node that appears during steps waits outside the ring.
    const mayStep = from?.ends !== undefined || outdated.length === 0;
    this.plan = from && plan && to && mayStep ? withNextStep(plan, { from, to, records }) : plan;
    this.planned = this.plan?.step === undefined ? to : this.#ringOf(this.plan.step.members, to);
    this.target = to;
    this.#newcomers = newcomersUnder(plan);
  }

  /** Makes `ring` the predecessor of the next ring, if that has this node and is its first. */
  resumeJoin(ring: Ring | undefined): void {
    this.#ringBeforeJoin = ring;
  }

  /** Forgets the current ring and its predecessors. */
  reset(): void {
    this.current = undefined;
    this.previous = undefined;
    this.olderId = undefined;
    this.#ringBeforeJoin = undefined;
  }

  /** The members that pre-copy the slot for the planned ring. */
  newcomers(slot: Slot): readonly MemberId[] {
    const planned = this.target?.preferenceList(slot);
    if (planned === undefined) return NO_MEMBERS;
    return this.#newcomers(planned, this.current?.preferenceList(slot) ?? NO_MEMBERS);
  }

  memberIds(): readonly MemberId[] {
    return this.current?.members.map(({ id }) => id) ?? NO_MEMBERS;
  }

  /** Builds or reuses the ring of these members; `undefined` if there are none or more than the limit. */
  #ringOf(records: readonly MemberRecord[], target = this.target): Ring | undefined {
    if (records.length === 0 || records.length > RING_MEMBERS_MAX) return undefined;
    const { hashes, options } = this.#parts;
    return Ring.build(records, ringParameters(options.replicas), hashes, [
      this.current,
      this.planned,
      target,
    ]);
  }
}

/** Returns a memoized function from a slot's planned and present replicas to the members that pre-copy it. */
function newcomersUnder(
  plan: RingPlan | undefined,
): (planned: readonly MemberId[], present: readonly MemberId[]) => readonly MemberId[] {
  return rememberByLists((planned, present) =>
    planned.filter((member) => !present.includes(member)).concat(plan?.following ?? NO_MEMBERS),
  );
}
