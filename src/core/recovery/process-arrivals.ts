// Tells a replacement from a node that was there before the majority went missing. Only a replacement shows
// that the platform's scheduler is on this side of a partition.

import { hostOf } from "../../base/connection/address.ts";
import type { MemberRecord } from "../messages/members.ts";

type Process = Pick<MemberRecord, "id" | "generation" | "address">;

const nameOf = ({ id, generation }: Process): string => `${id}/${generation}`;

/** Remembers when this node first heard of each process in its member table. */
export class ProcessArrivals {
  #arrivedMs: ReadonlyMap<string, number> = new Map();

  update(members: readonly Process[], nowMs: number): void {
    this.#arrivedMs = new Map(members.map(nameOf).map((name) => [name, this.#arrivedMs.get(name) ?? nowMs]));
  }

  /**
   * Whether one of the processes arrived after `sinceMs`, on a machine that runs none of the earlier ones.
   */
  hasReplacement(reachable: readonly Process[], sinceMs: number): boolean {
    const earlier = reachable.filter((each) => (this.#arrivedMs.get(nameOf(each)) ?? sinceMs) <= sinceMs);
    const machines = new Set(earlier.map(({ address }) => hostOf(address)));
    return reachable.some(({ address }) => !machines.has(hostOf(address)));
  }
}
