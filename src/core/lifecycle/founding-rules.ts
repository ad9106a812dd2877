// Decides whether nodes without a cluster may found one although some seeds or members do not answer.
//
// A majority of the listed machines must answer, so the two sides of a partition cannot both found a cluster.
// Machines are counted, not nodes: more processes on one side do not make it a majority.

import { hostOf } from "../../base/connection/address.ts";
import type { StopKind } from "../shared/warm-start.ts";
import type { DiscoveryResult, ListedAddress } from "../state-machine.ts";

/** Whether nodes answered on most listed machines or, if all seeds are on one machine, at most addresses. */
export function hasSeedMajority(results: readonly Pick<DiscoveryResult, "at" | "listed">[]): boolean {
  const listed = results.flatMap(candidatesOf);
  const isOneMachine = new Set(listed.map(({ address }) => hostOf(address))).size === 1;
  const count = (some: readonly ListedAddress[]): number =>
    new Set(some.map(({ address }) => (isOneMachine ? address : hostOf(address)))).size;
  return 2 * count(listed.filter(({ answer }) => answer === "node")) > count(listed);
}

/** What a node without seeds knows after it has restarted from its snapshot. */
export interface SeedlessRestart {
  readonly stop: StopKind | undefined;
  /** The size of the snapshot's ring. */
  readonly members: number;
  /** Its members that neither answer nor refuse connections. */
  readonly silent: number;
  /** The other machines from which new nodes ask to join. */
  readonly replacements: number;
}

/**
 * Whether the silent members may be serving, so that the node must wait for them. They are taken to be gone
 * if they stopped together with it, or if they are outnumbered once the new machines are counted.
 */
export function mayFormerMembersServe({ stop, members, silent, replacements }: SeedlessRestart): boolean {
  const others = members - silent;
  return stop !== "clean" && silent > others && silent >= others + replacements;
}

/** The seed's addresses at which a node is expected. A platform's name may also list pods that run none. */
function candidatesOf({ at, listed }: Pick<DiscoveryResult, "at" | "listed">): readonly ListedAddress[] {
  if (listed === undefined) return [{ address: at, answer: "silent" }];
  const hasNode = listed.some(({ answer }) => answer === "node");
  return hasNode ? listed.filter(({ answer }) => answer !== "refused") : listed;
}
