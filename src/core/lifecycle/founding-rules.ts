// Decides whether nodes without a cluster may found one although some seeds do not answer.
//
// A majority of the listed machines must answer, so the two sides of a partition cannot both found a cluster.
// Machines are counted, not nodes: more processes on one side do not make it a majority.

import { hostOf } from "../../base/connection/address.ts";
import type { DiscoveryResult, ListedAddress } from "../state-machine.ts";

/** Whether nodes answered on most listed machines or, if all seeds are on one machine, at most addresses. */
export function hasSeedMajority(results: readonly Pick<DiscoveryResult, "at" | "listed">[]): boolean {
  const listed = results.flatMap(candidatesOf);
  const isOneMachine = new Set(listed.map(({ address }) => hostOf(address))).size === 1;
  const count = (some: readonly ListedAddress[]): number =>
    new Set(some.map(({ address }) => (isOneMachine ? address : hostOf(address)))).size;
  return 2 * count(listed.filter(({ answer }) => answer === "node")) > count(listed);
}

/** The seed's addresses at which a node is expected. A platform's name may also list pods that run none. */
function candidatesOf({ at, listed }: Pick<DiscoveryResult, "at" | "listed">): readonly ListedAddress[] {
  if (listed === undefined) return [{ address: at, answer: "silent" }];
  const hasNode = listed.some(({ answer }) => answer === "node");
  return hasNode ? listed.filter(({ answer }) => answer !== "refused") : listed;
}
