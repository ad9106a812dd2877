// Cluster bootstrap: nodes that all list each other as seeds elect exactly one founder, and the rest join it.
//
// A node without a cluster runs discovery rounds ("looks") repeatedly. In a round it dials every seed
// (`--join`), and learns which process is there and whether that process knows a cluster. It founds one when
//
// 1. all seeds answered, and so did all nodes that dialled this one (see below for silent seeds),
// 2. none of them knows a cluster,
// 3. it ranks first: nodes that hold a snapshot come first, then the lowest name,
// 4. the previous round, which ended before this one began, met exactly the same processes,
// 5. and no node that ranks before it or knows a cluster dialled it meanwhile. Otherwise it starts again.
//
// Why that never gives two founders. A founder's *midpoint* is the moment between its two rounds: every seed
// is then running and knows no cluster. Suppose P and Q both founded, each is a seed of the other, and P's
// midpoint came first.
// - If P founded before Q's midpoint, P's cluster must have ended by then, since no seed knew a cluster.
// - Otherwise Q met P in both rounds, and ranks before P, since Q founded. Q's first round dialled P. If P's
//   rounds had begun by then, that dial made P start again. If they began later, they met the higher-ranked
//   Q. Either way P did not found a cluster.
// A node's rank does not change while it has no cluster, so all nodes compute the same ranking. The argument
// needs no clocks and no timely answers.
//
// A silent seed may be off, or belong to a cluster that is only partitioned. If most seeds answer
// (`lifecycle/founding-rules.ts`), it is waited for during `SETTLE_MS`. Should two clusters result, they
// merge when they meet. A node that is the only seed waits as long, for members of its old cluster to dial
// it.
//
// A seed may be a DNS name, which can list only some of its nodes while they start. But if two nodes both
// find their own address under the name, the one that looked later also finds the other. A node that the name
// lists founds a cluster only after the name has shown the same nodes for `SETTLE_MS`. That wait also exposes
// a load balancer that picks a different node each time. A node that the name does not list waits for
// `UNLISTED_SETTLE_MS`, longer than name servers usually lag.

import { hostOf, isIpAddress, isLoopbackHost } from "../../base/connection/address.ts";
import { compareIds, type MemberId } from "../../base/ids.ts";
import type { DiscoveryResult, NodeIdentity } from "../state-machine.ts";

const SETTLE_MS = 5_000;
const UNLISTED_SETTLE_MS = 20_000;

/** What this node does after a discovery round. */
export type Verdict = "found" | "look again" | "wait";

/** Decides whether this node bootstraps a new cluster. Used only until the node has joined one. */
export class BootstrapElection {
  readonly #self: Place;
  readonly #isSingleName: boolean;
  /** Whether there is one seed, which other machines can reach. */
  readonly #isSingleSeed: boolean;
  /** The nodes found in the last discovery round; `undefined` if that round failed rule 1, 2 or 5 above. */
  #met: string | undefined;
  #sinceMs = 0;
  /** Whether a higher-ranked node or a cluster member dialled this node since the last discovery round. */
  #isVoid = false;

  /** @param isWarm Whether this node holds the data of a snapshot, which it would restore as the founder. */
  constructor(self: MemberId, seeds: readonly string[], isWarm = false) {
    this.#self = { id: self, isWarm };
    this.#isSingleName = isSingleName(seeds);
    this.#isSingleSeed = seeds.length === 1 && !isLoopbackHost(hostOf(seeds[0]!));
  }

  get isWarm(): boolean {
    return this.#self.isWarm === true;
  }

  /** Handles an incoming dial. Restarts the election if the caller ranks higher or has a cluster. */
  called(by: NodeIdentity): void {
    if (by.clusterId !== "" || isBefore(by, this.#self)) this.#isVoid = true;
  }

  /**
   * Decides whether to found a cluster, given the nodes that a discovery round found at each address.
   *
   * @param mayIgnoreSilence Whether the nodes that answered are enough without those that did not.
   */
  looked(sights: readonly DiscoveryResult[], nowMs: number, mayIgnoreSilence = false): Verdict {
    const isVoid = this.#isVoid;
    this.#isVoid = false;
    const others = new Map(sights.flatMap(({ met }) => met).map((each) => [each.id, each]));
    const isAlone = [...others.values()].every(({ clusterId }) => clusterId === "");
    if (isVoid || !isAlone || !(mayIgnoreSilence || sights.every(({ isWhole }) => isWhole))) {
      this.#met = undefined;
      return "wait";
    }
    const met = [...others.values()].map(({ id, generation }) => `${id}/${generation}`);
    const text = met.sort().join(" ");
    const isConfirmed = text === this.#met;
    if (!isConfirmed) this.#sinceMs = nowMs;
    this.#met = text;
    const isFirst = [...others.values()].every((each) => isBefore(this.#self, each));
    if (!isFirst) return "wait";
    if (!isConfirmed) return "look again";
    return nowMs - this.#sinceMs >= this.#settleMs(sights) ? "found" : "wait";
  }

  #settleMs(sights: readonly DiscoveryResult[]): number {
    const isName = this.#isSingleName || sights.some(({ met }) => new Set(met.map(({ id }) => id)).size > 1);
    if (!isName) return this.#isSingleSeed || sights.some(({ isWhole }) => !isWhole) ? SETTLE_MS : 0;
    return sights.some(({ hasSelf }) => hasSelf) ? SETTLE_MS : UNLISTED_SETTLE_MS;
  }
}

/** The fields that rank the candidates for bootstrapping the cluster. */
type Place = Pick<NodeIdentity, "id" | "isWarm">;

function isBefore(one: Place, other: Place): boolean {
  const [isWarm, isOtherWarm] = [one.isWarm === true, other.isWarm === true];
  return isWarm === isOtherWarm ? compareIds(one.id, other.id) < 0 : isWarm;
}

/** Whether the seeds are one DNS name, as when a platform lists its instances. */
export function isSingleName(seeds: readonly string[]): boolean {
  return seeds.length === 1 && mayResolveToMany(seeds[0]!);
}

/** Whether the seed may resolve to several nodes. IP addresses and loopback names mean one node. */
export function mayResolveToMany(seed: string): boolean {
  const host = hostOf(seed);
  return !isIpAddress(host) && !isLoopbackHost(host);
}
