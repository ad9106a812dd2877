// Mutants that each break one rule of the read lease (`src/core/leases`).

import type { MemberId } from "../../../src/base/ids.ts";
import { SlotStates } from "../../../src/core/cluster/slot-states.ts";
import { GrantedLeases } from "../../../src/core/leases/granted-leases.ts";
import { HeldLeases } from "../../../src/core/leases/held-leases.ts";
import { LiveClusterView } from "../../../src/core/liveness/live-cluster-view.ts";
import { HintedHandoff } from "../../../src/core/repair/hinted-handoff.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { STAYS_GONE } from "../callers/invalidators.ts";
import type { Control } from "./controls.ts";
import { changingMethods } from "./settings-mutants.ts";
import { WrappedNode } from "./wrapped-node.ts";

const STALE = ["no acknowledged write lost", "default reads are current", STAYS_GONE];
const { revoke, maybeGrant } = GrantedLeases.prototype;
const { granted, isHeld } = HeldLeases.prototype;
const MEMBERS = ["n1", "n2", "n3", "n4", "n5"] as MemberId[];
/** The members to which each process has itself granted a lease. */
const holders = new WeakMap<GrantedLeases, Set<MemberId>>();

/** Takes every grant of a member for one of the process that granted the first. */
class RestartIgnorer extends WrappedNode {
  readonly #generations = new Map<MemberId, number>();

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "leasePong") return super.step(input, now);
    const generation = this.#generations.get(input.from) ?? input.message.generation;
    this.#generations.set(input.from, generation);
    return super.step({ ...input, message: { ...input.message, generation } }, now);
  }
}

export const LEASE_MUTANTS: readonly Control[] = [
  {
    name: "lone-reader",
    title: "a first replica answers reads alone without a lease",
    overrides: changingMethods(HeldLeases.prototype, { isHeld: () => true }),
    scenario: "lease-cuts",
    catches: STALE,
  },
  {
    name: "unawaited-lease",
    title: "a write is acknowledged without the first replica before its lease has run out",
    overrides: changingMethods(GrantedLeases.prototype, {
      revoke(this: GrantedLeases, ...given) {
        return Math.min(0, revoke.apply(this, given));
      },
    }),
    scenario: "lease-cuts",
    catches: STALE,
  },
  {
    name: "early-lease",
    title: "a revoked lease is granted again before the member has its hints",
    overrides: changingMethods(HintedHandoff.prototype, { isOwedToOwner: () => false }),
    scenario: "lease-loss",
    catches: STALE,
  },
  {
    name: "unrevoked-removals",
    title: "a clear or an invalidation does not wait for the leases of a member that has missed it",
    overrides: changingMethods(GrantedLeases.prototype, { revokeForRemoval: () => 0 }),
    scenario: "lease-clears",
    catches: STALE,
  },
  {
    name: "unconfirmed-refusals",
    title: "a member whose port refuses one node is taken to have ended",
    overrides: changingMethods(HeldLeases.prototype, {
      granted(this: HeldLeases, from, pong, now) {
        granted.call(this, from, { ...pong, refusing: MEMBERS }, now);
      },
    }),
    scenario: "lease-firewall",
    catches: STALE,
  },
  {
    name: "forgiven-debts",
    title: "no slots are compared after a member has ended with writes that this node missed",
    overrides: changingMethods(SlotStates.prototype, { flagShared: () => {} }),
    scenario: "lease-crashes",
    catches: [...STALE, "convergence"],
  },
  {
    name: "forgotten-first",
    title: "writes under a new ring do not wait for the former first replica",
    overrides: changingMethods(GrantedLeases.prototype, { isHeldByFormer: () => false }),
    scenario: "lease-rings",
    catches: STALE,
  },
  {
    name: "forgotten-grantor",
    title: "a first replica needs no lease from a member that has just left its slots",
    overrides: changingMethods(HeldLeases.prototype, { ringChanged: () => {} }),
    scenario: "lease-former-grantor",
    catches: STALE,
  },
  {
    name: "lease-from-arrival",
    title: "a lease counts from the arrival of its grant",
    overrides: changingMethods(HeldLeases.prototype, {
      granted(this: HeldLeases, from, pong, now) {
        granted.call(this, from, { ...pong, sentMs: now.monoMs }, now);
      },
    }),
    scenario: "lease-late-grant",
    catches: STALE,
  },
  {
    name: "unleased-retries",
    title: "a retry that a majority has applied is acknowledged while the first replica's lease runs",
    overrides: changingMethods(GrantedLeases.prototype, { isHeldBy: () => false }),
    scenario: "lease-retried-write",
    catches: STALE,
  },
  {
    name: "forgotten-grants",
    title: "a new process does not wait for the leases that its predecessor has granted",
    overrides: changingMethods(GrantedLeases.prototype, {
      maybeGrant(this: GrantedLeases, member, ...given) {
        holders.set(this, (holders.get(this) ?? new Set()).add(member));
        return maybeGrant.call(this, member, ...given);
      },
      revoke(this: GrantedLeases, member, ...given) {
        const endsMs = revoke.call(this, member, ...given);
        return holders.get(this)?.has(member) === true ? endsMs : 0;
      },
    }),
    scenario: "lease-new-process",
    catches: STALE,
  },
  {
    name: "any-generation",
    title: "a restarted member's lease counts before its restart is known",
    overrides: { createNode: (...made) => new RestartIgnorer(...made) },
    scenario: "lease-unknown-restart",
    catches: STALE,
  },
  {
    name: "trusted-restarts",
    title: "a first replica answers alone after most other replicas have restarted",
    overrides: changingMethods(HeldLeases.prototype, {
      isHeld(this: HeldLeases, ...given) {
        const view = LiveClusterView.prototype;
        const { mayBeClearedElsewhere } = view;
        view.mayBeClearedElsewhere = () => false;
        const result = isHeld.apply(this, given);
        view.mayBeClearedElsewhere = mayBeClearedElsewhere;
        return result;
      },
    }),
    scenario: "lease-restarted-majority",
    catches: STALE,
  },
  {
    name: "uncounted-bypass",
    title: "a revoked lease is granted again while an acknowledged write is in flight to the member",
    overrides: changingMethods(GrantedLeases.prototype, { bypass: () => () => {} }),
    scenario: "lease-large-write",
    catches: STALE,
  },
  {
    name: "sleeping-lease",
    title: "a lease outlasts the suspension of its holder's machine",
    overrides: changingMethods(HeldLeases.prototype, { end: () => {} }),
    scenario: "lease-suspended",
    catches: STALE,
  },
  {
    name: "one-copy-reads",
    title: "a default read is answered from one copy if the others are gone",
    overrides: {
      createNode: (options, ...made) => new WrappedNode({ ...options, defaultWrite: "async" }, ...made),
    },
    scenario: "lease-survivor",
    catches: STALE,
  },
  {
    name: "lasting-lease",
    title: "a slow member keeps its lease",
    overrides: changingMethods(GrantedLeases.prototype, {
      revoke(this: GrantedLeases, member, _waitedMs, now) {
        return this.isHeldBy(member, now) ? Number.POSITIVE_INFINITY : 0;
      },
    }),
    scenario: "lease-price",
    catches: ["availability"],
  },
];
