// Cluster bootstrap: which cluster this node belongs to. The node founds one at startup, learns the ID from
// the first member that it meets, or founds one when discovery finds none (membership/founder-election.ts).
// The cluster ID (`genesisId`) keeps clusters of the same name apart, and never changes.

import type { Hashes } from "../../base/hash.ts";
import type { Prng } from "../../base/prng.ts";
import type { Outbox } from "../cluster/outbox.ts";
import { FounderElection } from "../membership/founder-election.ts";
import { isInRing } from "../messages/members.ts";
import type { NodeCoreOptions } from "../options.ts";
import type { DiscoveryResult, NodeIdentity, Now } from "../state-machine.ts";
import type { Cluster } from "./cluster.ts";
import type { SnapshotData } from "./snapshot-data.ts";

/** How long the first node of a restarted cluster waits for former members. Later ones join as new. */
const FORMER_MS_MAX = 10_000;

/** The shortest time between abandoning two dead clusters, which older builds keep gossiping about. */
const OVER_SPACING_MS = 1_000;

export interface BootstrapParts {
  readonly options: NodeCoreOptions;
  readonly cluster: Cluster;
  readonly outbox: Outbox;
  readonly hashes: Hashes;
  readonly prng: Prng;
  readonly loaded: SnapshotData;
}

/** Holds the cluster ID, and bootstraps a new cluster or abandons a dead one. */
export class Bootstrap {
  readonly #parts: BootstrapParts;
  readonly #formation: FounderElection;
  #id: string;
  #mayLeaveAtMs = Number.NEGATIVE_INFINITY;
  /** When to evict the snapshot's members that have not returned after a full cluster restart. */
  #formerUntilMs = Number.POSITIVE_INFINITY;

  constructor(parts: BootstrapParts, now: Now) {
    const { id, seeds, genesisId } = parts.options;
    this.#parts = parts;
    this.#formation = new FounderElection(id, seeds, parts.loaded.isKept);
    this.#id = "";
    if (genesisId !== "") this.#founded(genesisId, now);
  }

  /** The cluster ID; "" until this node has joined or bootstrapped a cluster. */
  get id(): string {
    return this.#id;
  }

  /** Adopts the cluster ID of the first member that sends its table. Does nothing if an ID is known. */
  learn(id: string): void {
    if (this.#id !== "") return;
    this.#id = id;
    this.#parts.loaded.belongTo(id);
    this.#emitBootstrapped(false);
  }

  /**
   * Call when records may have changed. If the last member of the cluster that this node is joining has died,
   * the node forgets that cluster and restarts discovery, also dialling members that may only be partitioned.
   */
  review(now: Now): void {
    if (now.monoMs >= this.#formerUntilMs) this.#giveUpFormer(now);
    const { cluster, options, outbox } = this.#parts;
    if (!cluster.membership.isClusterDead || now.monoMs < this.#mayLeaveAtMs) return;
    this.#mayLeaveAtMs = now.monoMs + OVER_SPACING_MS;
    this.#id = "";
    outbox.effects.push({ kind: "unlink" });
    const seeds = [...options.seeds, ...cluster.membership.possiblyLiveAddresses];
    cluster.begin(now, { isFounder: false, seeds });
  }

  called(by: NodeIdentity, now: Now): void {
    if (this.#id !== "") return;
    this.#formation.called(by);
    this.#parts.cluster.membership.called(by, now);
  }

  looked(sights: readonly DiscoveryResult[], now: Now): void {
    const { cluster, outbox } = this.#parts;
    cluster.membership.looked(sights, now, outbox.effects);
    if (this.#id !== "") return;
    const verdict = this.#formation.looked(sights, now.monoMs);
    if (verdict === "look again") cluster.membership.hurryDiscovery(now);
    if (verdict === "found") this.#found(now);
  }

  #found(now: Now): void {
    const { cluster, hashes, options, prng } = this.#parts;
    // The ID mixes random bits with this process's identity.
    const random = prng.fork("genesis");
    const identity = `${options.id} ${options.generation} ${random.uint32()}`;
    const parts = [random.uint32(), hashes.hash32(identity)];
    this.#founded(parts.map((part) => part.toString(16).padStart(8, "0")).join(""), now);
    cluster.begin(now, { isFounder: true, seeds: options.seeds });
  }

  /** @param id A newly generated cluster ID. */
  #founded(id: string, now: Now): void {
    const { loaded } = this.#parts;
    this.#formerUntilMs = now.monoMs + FORMER_MS_MAX;
    this.#id = loaded.successorIdOf(id);
    loaded.belongTo(this.#id);
    this.#emitBootstrapped(true);
  }

  /**
   * Evicts the snapshot's members that have not returned. That needs no majority: this node bootstrapped the
   * cluster, so they cannot be in another one.
   */
  #giveUpFormer(now: Now): void {
    this.#formerUntilMs = Number.POSITIVE_INFINITY;
    const { cluster, loaded, outbox } = this.#parts;
    for (const { id, generation } of loaded.formerMembers) {
      const record = cluster.membership.get(id);
      const isAbsent = record?.generation === generation && record.liveness === "dead";
      if (isAbsent && isInRing(record.ringState)) cluster.membership.evict(id, now, outbox.effects);
    }
    cluster.refresh(now);
  }

  #emitBootstrapped(isFounder: boolean): void {
    this.#parts.outbox.event({ type: "genesis", genesisId: this.#id, isFounder });
  }
}
