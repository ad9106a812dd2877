// The decisions that the model delegates. `CURRENT` calls the product's own functions. `RELEASE_0_3` restates
// the rules of that release, to show that the search finds their faults.

import { sourcesNeeded } from "../../src/core/cluster/cluster-view.ts";
import { probationersAdmitted } from "../../src/core/rebalance/probation.ts";
import { canOthersGoOn, canVouch, isSnapshotTrusted } from "../../src/core/recovery/copy-trust-rules.ts";
import { hasSeedMajority } from "../../src/core/recovery/founding-rules.ts";
import { type Evidence, recoveryDelayMs } from "../../src/core/recovery/majority-loss-rules.ts";
import { mustYield } from "../../src/core/recovery/merge-rules.ts";
import { SeedListing } from "../../src/core/recovery/seed-listing.ts";
import type { DiscoveryResult, ListedAddress } from "../../src/core/state-machine.ts";
import { canReach, type Group, listedMachines, type Node, type State } from "./state.ts";

export interface Rules {
  mayRecover(group: Group): boolean;
  mayFound(state: State, node: Node): boolean;
  mustYield(own: Group, other: Group): boolean;
  probationersAdmitted: typeof probationersAdmitted;
  canOthersGoOn: typeof canOthersGoOn;
  /** Whether the slot keeps its entries although too few in-sync copies are left. */
  keepsSlot(group: Group, replicas: number): boolean;
  /** Whether a survivor meets the clusters at its seeds before it recovers. */
  readonly asksSeeds: boolean;
}

export const CURRENT: Rules = {
  mayRecover(group) {
    const { state, first, joiners } = group;
    const listing = new SeedListing();
    listing.looked(look({ ...state, unlisted: [] }, first));
    listing.looked(look(state, first));
    const missing = group.missing.map((node): Evidence => {
      if (group.isRefusing(node) && joiners.some(({ machine }) => machine === node.machine)) return "ended";
      return listing.isUnlisted(addressOf(node.machine)) ? "unlisted" : "none";
    });
    return Number.isFinite(recoveryDelayMs({ survivors: group.members.length, missing }, "replaced", 1));
  },
  mayFound: (state, node) => hasSeedMajority(look(state, node)),
  mustYield: (own, other) => mustYield(contenderOf(own), contenderOf(other)),
  probationersAdmitted,
  canOthersGoOn,
  keepsSlot({ holders, nodes, view: { isRestoring } }, replicas) {
    const snapshots = nodes.filter(
      ({ loaded }) => loaded?.copy !== undefined && isSnapshotTrusted(loaded.stop, isRestoring),
    );
    return canVouch({ trusted: holders.length + snapshots.length, replicas }, isRestoring);
  },
  asksSeeds: true,
};

export const RELEASE_0_3: Rules = {
  mayRecover(group) {
    const { members, missing, joiners } = group;
    if (missing.length === 1 && group.isRefusing(missing[0]!)) return true;
    return 2 * (members.length + joiners.length) > members.length + missing.length;
  },
  mayFound: (state, node) => look(state, node).every(({ isWhole }) => isWhole),
  mustYield: (own, other) => other.view.cluster > own.view.cluster,
  probationersAdmitted: () => Number.POSITIVE_INFINITY,
  canOthersGoOn: () => false,
  keepsSlot: ({ holders, members, nodes, view }, replicas) =>
    holders.length >= sourcesNeeded(replicas) ||
    nodes.some(({ loaded }) => loaded !== undefined) ||
    2 * members.filter(({ isActive }) => isActive).length > view.ring.length,
  asksSeeds: false,
};

/** What a discovery round of this node finds. The first node of a machine has the seed port. */
export function look(state: State, node: Node): DiscoveryResult[] {
  const listed = listedMachines(state).map((machine): ListedAddress => {
    const seed = state.nodes.find((each) => each.machine === machine)!;
    const isRival = seed.view !== undefined && seed.view.cluster !== node.view?.cluster;
    const answer = !canReach(state, seed, node) || isRival ? "silent" : seed.isUp ? "node" : "refused";
    return { address: addressOf(machine), answer };
  });
  const resultOf = (at: string, some: ListedAddress[]) => ({
    at,
    met: [],
    listed: some,
    isWhole: some.every(({ answer }) => answer === "node"),
  });
  return state.seeds === undefined
    ? [resultOf("cache:7400", listed)]
    : listed.map((each) => resultOf(each.address, [each]));
}

function addressOf(machine: number): string {
  return `10.0.0.${machine + 1}:7400`;
}

function contenderOf({ state, view, hasMajority, first }: Group) {
  const isOut = !hasMajority || (view.ring.length === 1 && state.unlisted.includes(first.machine));
  const service = isOut ? "out" : first.companions === undefined ? "serving" : "unsure";
  const ageMs = (1 + state.clusters - view.cluster) * 8_000;
  return { genesisId: `cluster${view.cluster}`, standing: { ageMs, service, isUnused: false } } as const;
}
