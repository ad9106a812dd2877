// Which cluster this node belongs to. It was founded by this node at its start, is learnt from the first
// member of one that is met, or is founded by this node when there is none (membership/formation.ts). Its id
// keeps clusters of one name apart, and never changes.

import type { Hashes } from "../../base/hash.ts";
import type { Prng } from "../../base/prng.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { Introduction, Now, Sight } from "../machine.ts";
import { Formation } from "../membership/formation.ts";
import { isInRing } from "../messages/members.ts";
import type { NodeCoreOptions } from "../options.ts";
import type { Cluster } from "./cluster.ts";
import type { LoadedCopies } from "./loaded-copies.ts";

/**
 * Who founds a cluster anew waits so long for those that were in its ring when all went away. Who comes later
 * joins as a new member does, with the copies that it has.
 */
const FORMER_MS_MAX = 10_000;

/** Clusters that are over are left this far apart: members of earlier builds go on telling of theirs. */
const OVER_SPACING_MS = 1_000;

/** What a genesis works on. */
export interface BootstrapParts {
  readonly options: NodeCoreOptions;
  readonly cluster: Cluster;
  readonly outbox: Outbox;
  readonly hashes: Hashes;
  readonly prng: Prng;
  readonly loaded: LoadedCopies;
}

/** See the top of the file. */
export class Bootstrap {
  readonly #parts: BootstrapParts;
  readonly #formation: Formation;
  #id: string;
  #mayLeaveAtMs = Number.NEGATIVE_INFINITY;
  /** When the former members that have not come back are taken out of the ring. */
  #formerUntilMs = Number.POSITIVE_INFINITY;

  constructor(parts: BootstrapParts, now: Now) {
    const { id, seeds, genesisId } = parts.options;
    this.#parts = parts;
    this.#formation = new Formation(id, seeds, parts.loaded.isKept);
    this.#id = "";
    if (genesisId !== "") this.#founded(genesisId, now);
  }

  /** "" while this node knows no cluster. */
  get id(): string {
    return this.#id;
  }

  /** A member of a cluster is about to tell its table. Does nothing when a cluster is known. */
  learn(id: string): void {
    if (this.#id !== "") return;
    this.#id = id;
    this.#parts.loaded.belongTo(id);
    this.#tell(false);
  }

  /**
   * To be called when records may have changed. A cluster whose last member has died is forgotten with all
   * that is known of it: who waited to join it looks for another one, and for those as well that may live
   * where this node cannot see them.
   */
  review(now: Now): void {
    if (now.monoMs >= this.#formerUntilMs) this.#giveUpFormer(now);
    const { cluster, options, outbox } = this.#parts;
    if (!cluster.membership.isOver || now.monoMs < this.#mayLeaveAtMs) return;
    this.#mayLeaveAtMs = now.monoMs + OVER_SPACING_MS;
    this.#id = "";
    outbox.effects.push({ kind: "unlink" });
    const seeds = [...options.seeds, ...cluster.membership.addressesInDoubt];
    cluster.begin(now, { isFounder: false, seeds });
  }

  called(by: Introduction, now: Now): void {
    if (this.#id !== "") return;
    this.#formation.called(by);
    this.#parts.cluster.membership.called(by, now);
  }

  looked(sights: readonly Sight[], now: Now): void {
    const { cluster, outbox } = this.#parts;
    cluster.membership.looked(sights, now, outbox.effects);
    if (this.#id !== "") return;
    const verdict = this.#formation.looked(sights, now.monoMs);
    if (verdict === "look again") cluster.membership.lookAgain(now);
    if (verdict === "found") this.#found(now);
  }

  #found(now: Now): void {
    const { cluster, hashes, options, prng } = this.#parts;
    // Of chance, and of this process.
    const chance = prng.fork("genesis");
    const life = `${options.id} ${options.generation} ${chance.uint32()}`;
    const parts = [chance.uint32(), hashes.hash32(life)];
    this.#founded(parts.map((part) => part.toString(16).padStart(8, "0")).join(""), now);
    cluster.begin(now, { isFounder: true, seeds: options.seeds });
  }

  /** @param id a new one */
  #founded(id: string, now: Now): void {
    const { loaded } = this.#parts;
    this.#formerUntilMs = now.monoMs + FORMER_MS_MAX;
    this.#id = loaded.heirOf(id);
    loaded.belongTo(this.#id);
    this.#tell(true);
  }

  /**
   * There is no majority that could evict them: this node has founded the cluster, and nobody is in another.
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

  #tell(isFounder: boolean): void {
    this.#parts.outbox.event({ type: "genesis", genesisId: this.#id, isFounder });
  }
}
