// The decisions that the model delegates. `CURRENT` calls the product's own functions. The others are
// mutants, which show that the search finds their faults.

import { sourcesNeeded } from "../../../../src/core/cluster/cluster-view.ts";
import { hasSeedMajority } from "../../../../src/core/lifecycle/founding-rules.ts";
import { probationersAdmitted } from "../../../../src/core/rebalance/probation.ts";
import { type Evidence, recoveryDelayMs } from "../../../../src/core/recovery/majority-loss-rules.ts";
import { mustYield } from "../../../../src/core/recovery/merge-rules.ts";
import { SeedAnswers } from "../../../../src/core/recovery/seed-answers.ts";
import { SeedListing } from "../../../../src/core/recovery/seed-listing.ts";
import { canOthersGoOn, canVouch, isSnapshotTrusted } from "../../../../src/core/replica/copy-trust-rules.ts";
import type { DiscoveryResult, ListedAddress } from "../../../../src/core/state-machine.ts";
import { canReach, type Group, listedMachines, type Node, replicasOf, type State } from "./state.ts";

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
    const addresses = (nodes: readonly Node[]): string[] => nodes.map(({ machine }) => addressOf(machine));
    const ring = { survivors: addresses(group.members), missing: addresses(group.missing) };
    const unlisted = listingOf(group).unlisted(ring);
    return mayRecoverWith(
      group,
      unlisted,
      group.nodes.some(({ isReplacement }) => isReplacement),
    );
  },
  mayFound: (state, node) => hasSeedMajority(look(state, node)),
  mustYield: (own, other) => mustYield(contenderOf(own), contenderOf(other)),
  probationersAdmitted,
  canOthersGoOn,
  keepsSlot({ holders, nodes, view: { isRestoring } }, replicas) {
    const snapshots = nodes.filter(
      ({ loaded }) => loaded?.copy !== undefined && isSnapshotTrusted(loaded.stop, isRestoring),
    );
    const isAnyFinal = holders.length > 0 || snapshots.some(({ loaded }) => loaded?.stop === "clean");
    // A restarted cluster begins with the snapshots' ring.
    const former = isRestoring ? snapshots.map(({ loaded }) => replicasOf(loaded!.view).length) : [];
    const copies = { trusted: holders.length + snapshots.length, replicas: Math.max(replicas, ...former) };
    return canVouch(copies, isRestoring && isAnyFinal);
  },
  asksSeeds: true,
};

/** One answer without a member is evidence enough. */
export const CREDULOUS: Rules = {
  ...CURRENT,
  canOthersGoOn: (contact) => canOthersGoOn({ ...contact, areOthersUnlisted: false }),
  mayRecover(group) {
    const { state, first, missing } = group;
    const answer = worstAnswer(state, first);
    const isVoid =
      state.seeds !== undefined || answer.some((machine) => !canReach(state, first, { machine }));
    const absent = isVoid ? [] : missing.filter(({ machine }) => !answer.includes(machine));
    return mayRecoverWith(
      group,
      absent.map(({ machine }) => addressOf(machine)),
      true,
    );
  },
};

export const HASTY: Rules = {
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

function mayRecoverWith(group: Group, unlisted: readonly string[], hasReplacement: boolean): boolean {
  const missing = group.missing.map((node): Evidence => {
    const isUnlisted = unlisted.includes(addressOf(node.machine));
    const hasSuccessor = group.joiners.some(({ machine }) => machine === node.machine);
    if (group.isRefusing(node) && (isUnlisted || hasSuccessor)) return "ended";
    return isUnlisted ? "unlisted" : "none";
  });
  return Number.isFinite(
    recoveryDelayMs({ survivors: group.members.length, missing, hasReplacement }, "replaced", 1),
  );
}

/**
 * What the group has seen of the name: every machine, and lately the worst answer. A resolver repeats that
 * for long, unless the sample is as large as the ring: then a lasting answer is the same as `unlist`.
 */
function listingOf({ state, first, members, missing }: Group): SeedListing {
  const [listing, answers] = [new SeedListing(), new SeedAnswers()];
  const all = listedMachines({ ...state, unlisted: [] });
  const size = Math.min(all.length, sampleSizeOf(state));
  const samples =
    size === all.length
      ? [all]
      : [...all, ...all].map((_, at) => [...all, ...all, ...all].slice(at, at + size));
  const repeats = size < members.length + missing.length ? 60 : 5;
  for (const answer of [...samples, ...Array<readonly number[]>(repeats).fill(worstAnswer(state, first))]) {
    const { addresses, isCombined } = answers.add(answer.map(String));
    listing.looked(look(state, first, addresses.map(Number)).map((result) => ({ ...result, isCombined })));
  }
  return listing;
}

function sampleSizeOf({ seedKind }: State): number {
  return seedKind === "one-of" ? 1 : seedKind === "three-of" ? 3 : Number.POSITIVE_INFINITY;
}

/** The answer that shows least of the other side of a partition. */
function worstAnswer(state: State, node: Node): readonly number[] {
  const listed = listedMachines(state);
  const near = listed.filter((machine) => canReach(state, node, { machine }));
  return state.seedKind === "sided" ? near : [...new Set([...near, ...listed])].slice(0, sampleSizeOf(state));
}

/** What a discovery round of this node finds. The first node of a machine has the seed port. */
export function look(
  state: State,
  node: Node,
  machines = state.seedKind === "sided" ? worstAnswer(state, node) : listedMachines(state),
): DiscoveryResult[] {
  const listed = machines.map((machine): ListedAddress => {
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
  return { clusterId: `cluster${view.cluster}`, standing: { ageMs, service, isUnused: false } } as const;
}
