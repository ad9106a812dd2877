// Mutants that each break one rule of the read lease (`src/core/leases`).

import type { MemberId } from "../../../src/base/ids.ts";
import { SlotStates } from "../../../src/core/cluster/slot-states.ts";
import { GrantedLeases } from "../../../src/core/leases/granted-leases.ts";
import { HeldLeases } from "../../../src/core/leases/held-leases.ts";
import { HintedHandoff } from "../../../src/core/repair/hinted-handoff.ts";
import { STAYS_GONE } from "../callers/invalidators.ts";
import type { Control } from "./controls.ts";
import { changingMethods } from "./settings-mutants.ts";
import { WrappedNode } from "./wrapped-node.ts";

const STALE = ["no acknowledged write lost", "default reads are current", STAYS_GONE];
const { revoke } = GrantedLeases.prototype;
const { granted } = HeldLeases.prototype;
const MEMBERS = ["n1", "n2", "n3", "n4", "n5"] as MemberId[];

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
