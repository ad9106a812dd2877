// Tracks which machines the seed names list, as evidence that a missing member is gone.
//
// A platform (Kubernetes, ECS, Compose) removes an instance's address from its DNS name when the instance
// ends. Only a removal is evidence: a member that was never listed may simply have joined through another
// machine's name. A failed lookup is none either.

import { hostOf } from "../../base/address.ts";
import type { DiscoveryResult, ListedAddress } from "../state-machine.ts";

/** The most machines to remember, twice the largest ring. Those listed longest ago are dropped. */
const MACHINES_MAX = 2_048;

/** Remembers what seed discovery has found behind the DNS names among the seeds. */
export class SeedListing {
  /** The latest addresses of each name; `undefined` if its lookup failed or the result is outdated. */
  readonly #latest = new Map<string, readonly ListedAddress[] | undefined>();
  /** For the advertised host of each machine that was ever listed, the IP address that listed it. */
  readonly #listedAs = new Map<string, string>();

  /** Records the results of a discovery round for the configured seeds. */
  looked(results: readonly DiscoveryResult[]): void {
    for (const { at, listed } of results) {
      if (listed?.[0]?.address === at) continue;
      this.#latest.set(at, listed);
      for (const { address, advertised = address } of listed ?? []) {
        this.#listedAs.delete(hostOf(advertised));
        this.#listedAs.set(hostOf(advertised), hostOf(address));
        if (this.#listedAs.size > MACHINES_MAX) this.#listedAs.delete(this.#listedAs.keys().next().value!);
      }
    }
  }

  /** Discards the latest results, after a pause of this process in which they may have changed. */
  outdate(): void {
    for (const name of this.#latest.keys()) this.#latest.set(name, undefined);
  }

  /** Whether the machine at this advertised address was once listed, and is not known to be listed now. */
  mayBeUnlisted(advertised: string): boolean {
    const ip = this.#listedAs.get(hostOf(advertised));
    if (ip === undefined) return false;
    return ![...this.#latest.values()].some((listed) =>
      listed?.some(({ address }) => hostOf(address) === ip),
    );
  }

  /**
   * Whether the platform has removed the machine, and runs its nodes on this node's side. A listed address
   * that is silent voids the evidence, because the cluster may have moved there.
   */
  isUnlisted(advertised: string): boolean {
    const answers = [...this.#latest.values()].flatMap(
      (listed) => listed?.map(({ answer }) => answer) ?? "silent",
    );
    return answers.includes("node") && !answers.includes("silent") && this.mayBeUnlisted(advertised);
  }
}
