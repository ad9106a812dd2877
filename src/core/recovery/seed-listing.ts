// Tracks which machines the seed names list, as evidence that a missing member is gone.
//
// A platform (Kubernetes, ECS, Compose) removes an instance's address from its DNS name when the instance
// ends. Only a removal is evidence: a member that was never listed may simply have joined through another
// machine's name. A failed lookup is none either. Nor is absence from one answer, because a name may return
// only a sample of its addresses (`seed-answers.ts`), and a resolver may repeat that sample for a while.

import { hostOf } from "../../base/connection/address.ts";
import type { DiscoveryResult, ListedAddress } from "../state-machine.ts";

/** The most machines to remember, twice the largest ring. Those listed longest ago are dropped. */
const MACHINES_MAX = 2_048;
/** A machine counts as removed after this many discovery rounds without it. */
const ABSENT_ROUNDS_MIN = 3;

/** The advertised addresses of a ring's members. */
export interface RingAddresses {
  readonly survivors: readonly string[];
  readonly missing: readonly string[];
}

/** Remembers what seed discovery has found behind the DNS names among the seeds. */
export class SeedListing {
  /** The latest addresses of each name; `undefined` if its lookup failed or the result is outdated. */
  readonly #latest = new Map<string, readonly ListedAddress[] | undefined>();
  /** For the advertised host of each machine that was ever listed, the IP address that listed it. */
  readonly #listedAs = new Map<string, string>();
  /** The IP addresses of the latest rounds; `undefined` for a round in which a lookup failed. */
  #rounds: readonly (ReadonlySet<string> | undefined)[] = [];
  /** The most addresses that the names have returned in one round. */
  #listedMax = 0;

  /** Records the results of a discovery round for the configured seeds. */
  looked(results: readonly DiscoveryResult[]): void {
    const ofNames = results.filter(({ at, listed }) => listed?.[0]?.address !== at);
    for (const { at, listed } of ofNames) {
      this.#latest.set(at, listed);
      for (const { address, advertised = address } of listed ?? []) {
        this.#listedAs.delete(hostOf(advertised));
        this.#listedAs.set(hostOf(advertised), hostOf(address));
        if (this.#listedAs.size > MACHINES_MAX) this.#listedAs.delete(this.#listedAs.keys().next().value!);
      }
    }
    const ips = new Set(ofNames.flatMap(({ listed = [] }) => listed.map(({ address }) => hostOf(address))));
    const hasFailed = ofNames.some(({ listed }) => listed === undefined);
    this.#rounds = [...this.#rounds, hasFailed ? undefined : ips].slice(-ABSENT_ROUNDS_MIN);
    if (!ofNames.some(({ isCombined }) => isCombined)) this.#listedMax = Math.max(this.#listedMax, ips.size);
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
   * The missing members whose machines the platform has removed. There are none unless the names can list
   * the whole ring at once, and still list the survivors. A listed address that is silent also voids the
   * evidence, because the cluster may have moved there.
   */
  unlisted({ survivors, missing }: RingAddresses): readonly string[] {
    const answers = [...this.#latest.values()].flatMap(
      (listed) => listed?.map(({ answer }) => answer) ?? "silent",
    );
    if (!answers.includes("node") || answers.includes("silent")) return [];
    const machines = new Set([...survivors, ...missing].map(hostOf));
    if (this.#listedMax < machines.size || survivors.some((each) => this.mayBeUnlisted(each))) return [];
    return missing.filter((advertised) => {
      const ip = this.#listedAs.get(hostOf(advertised));
      return ip !== undefined && this.#rounds.every((round) => round?.has(ip) === false);
    });
  }
}
