// Cluster bootstrap: which cluster this node belongs to. A node without seeds founds a cluster at startup,
// but serves only once the members of a running one have had the time to dial it. A node with seeds learns
// the cluster ID from the first member that it meets. If seed discovery finds no cluster, the nodes elect a
// founder (membership/bootstrap-election.ts). The cluster ID keeps clusters of the same name apart. It
// changes only when the node abandons a cluster that has died, lost its majority or given way to another
// (`recovery/`).

import { hostOf, isUnknownAddress } from "../../base/connection/address.ts";
import { isRestarted, successorId } from "../../base/connection/cluster-id.ts";
import type { Hashes } from "../../base/hashing/hash.ts";
import type { Prng } from "../../base/hashing/prng.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { mark } from "../../base/marks.ts";
import { majorityOf } from "../cluster/cluster-view.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { LiveClusterView } from "../liveness/live-cluster-view.ts";
import { BootstrapElection } from "../membership/bootstrap-election.ts";
import { isAwaited } from "../membership/record-merge.ts";
import { isInRing, type MemberRecord } from "../messages/members.ts";
import type { NodeCoreOptions } from "../options.ts";
import type { Probation } from "../rebalance/probation.ts";
import { forgetSlot, forgettingVersion } from "../replica/clear-after-majority-loss.ts";
import { RING_MEMBERS_MAX, type Ring } from "../ring/ring.ts";
import type { DiscoveryResult, Input, NodeIdentity, Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";
import { hasSeedMajority, mayFormerMembersServe } from "./founding-rules.ts";
import type { SnapshotRestoreState } from "./snapshot-restore-state.ts";

/**
 * How long to wait for the members of this node's previous cluster. After this time, a cluster that restarted
 * from snapshots evicts the absent members that are not loading theirs, and a node without a cluster may
 * found one. Members that come back later join as new members.
 */
const FORMER_MS_MAX = 10_000;

/**
 * The shortest time between two restarts of seed discovery because the cluster being joined is dead. A seed
 * may keep directing this node to the same dead cluster.
 */
const OVER_SPACING_MS = 1_000;

/** Members dial a missing seed every `healIntervalMs` and a tenth. The rest is for the handshake. */
export const CALLED_WITHIN_INTERVALS = 1.25;

export interface BootstrapParts {
  readonly options: NodeCoreOptions;
  readonly cluster: LiveClusterView;
  readonly outbox: Outbox;
  readonly hashes: Hashes;
  readonly prng: Prng;
  readonly loaded: SnapshotRestoreState;
  readonly store: Store;
  readonly probation: Probation;
}

/** The cluster that this node last belonged to or was joining. Used while the node has no cluster. */
interface FormerCluster {
  readonly id: string;
  readonly ringSize: number;
  /** The addresses of its members that may still be running. */
  readonly addresses: readonly string[];
  /** Until then this node waits for its previous cluster. Afterwards it may found or join another. */
  readonly awaitedUntilMs: number;
  /** The ring that this node was about to join when it lost contact. */
  joinedRing?: Ring | undefined;
}

/** Holds the cluster ID, and bootstraps a new cluster or abandons a dead one. */
export class Bootstrap {
  readonly #parts: BootstrapParts;
  #formation: BootstrapElection;
  #id = "";
  /** When the cluster was founded, on this node's monotonic clock, as far as its members have said. */
  #foundedMs = 0;
  /** The cluster that this node last left for another one. */
  #yieldedId = "";
  /** The nodes that were also looking for a cluster while this node was. */
  readonly #fellows = new Set<MemberId>();
  #former: FormerCluster | undefined;
  #mayLeaveAtMs = Number.NEGATIVE_INFINITY;
  /** When to evict the snapshot's members that have not returned after a full cluster restart. */
  #restoreUntilMs = Number.POSITIVE_INFINITY;
  /** Whether a majority of the ring answered when this founder last checked for those members. */
  #hadMajority = false;
  #reviewedMs = 0;
  /** Whether a live cluster has refused this node. Its later silence does not mean that it has ended. */
  #wasRefused = false;
  /** The size of this node's latest ring. A node that stands by has none. */
  #ringSize = 0;
  /** How many nodes, this one included, must be looking for a cluster before this one founds it. */
  #foundersMin = 1;
  /** See {@link isProvisional}; `undefined` once it is over. */
  #provisionalUntilMs: number | undefined;

  constructor(parts: BootstrapParts, now: Now) {
    const { options, loaded } = parts;
    this.#parts = parts;
    this.#formation = new BootstrapElection(options.id, options.seeds, loaded.isKept);
    if (loaded.isKept) this.#noteFormer(loaded.clusterId, [], now);
    if (options.clusterId !== "") this.#founded(loaded.successorIdOf(options.clusterId), now);
    if (options.mayHaveCluster)
      this.#provisionalUntilMs = now.monoMs + CALLED_WITHIN_INTERVALS * options.membership.healIntervalMs;
  }

  /** Whether the cluster that this node founded at its start still waits for a running one to replace it. */
  get isProvisional(): boolean {
    return this.#provisionalUntilMs !== undefined;
  }

  /** Why this node serves no request yet; `undefined` if it does. */
  get obstacle(): string | undefined {
    return this.isProvisional
      ? "This node has no seeds, and waits in case its cluster is running"
      : undefined;
  }

  /** The cluster ID; "" until this node has joined or bootstrapped a cluster. */
  get id(): string {
    return this.#id;
  }

  /** Whether this node has abandoned a cluster, or has loaded a snapshot of one. */
  get hasFormerCluster(): boolean {
    return this.#former !== undefined;
  }

  /** Whether this node had a snapshot to restore when it last began to look for a cluster. */
  get isWarm(): boolean {
    return this.#formation.isWarm;
  }

  /** Whole milliseconds since the cluster was founded; 0 without a cluster. */
  ageMs(now: Now): number {
    return this.#id === "" ? 0 : Math.max(0, Math.floor(now.monoMs - this.#foundedMs));
  }

  /** Takes over the cluster's age from a member, so that the age outlives the members that founded it. */
  learnAge(ageMs: number, now: Now): void {
    this.#foundedMs = Math.min(this.#foundedMs, now.monoMs - ageMs);
  }

  /** Whether the cluster restarted from snapshots and is still waiting for its old members to return. */
  get isRestoring(): boolean {
    const { cluster } = this.#parts;
    const isInWarmUp = this.#parts.loaded.isRestoring && cluster.own.ringState !== "active";
    if (this.#restoreUntilMs !== Number.POSITIVE_INFINITY || isInWarmUp) return true;
    return isRestarted(this.#id) && cluster.membership.records().some((record) => this.#isLoading(record));
  }

  /** Whether the founder is still waiting for nodes with snapshots. No node evicts a member meanwhile. */
  get isAwaitingFormerMembers(): boolean {
    return isRestarted(this.#id) && this.#reviewedMs < this.#foundedMs + FORMER_MS_MAX;
  }

  /** Whether this node, while it has no cluster, would join the cluster with this ID. */
  wouldJoin(id: string, now: Now): boolean {
    const former = this.#former;
    return former === undefined || now.monoMs >= former.awaitedUntilMs || id !== this.#yieldedId;
  }

  /**
   * Adopts the cluster ID of the first member that sends its table. Does nothing if an ID is known. Without
   * the age, this node would give way to any other cluster that it meets before its next link.
   */
  learn({ clusterId: id, ageMs = 0 }: Extract<Input, { kind: "clusterId" }>, now: Now): void {
    if (this.#id !== "") return;
    this.#foundedMs = now.monoMs - ageMs;
    this.#id = id;
    this.#wasRefused = false;
    this.#foundersMin = 1;
    this.#parts.loaded.belongTo(id);
    if (id === this.#former?.id) this.#parts.cluster.resumeJoin(this.#former.joinedRing);
    this.#emitBootstrapped(false);
  }

  /**
   * Restarts seed discovery if all members of the cluster that this node is joining seem dead. Discovery
   * dials those members as well as the seeds, in case they are only partitioned. Call this method whenever
   * member records may have changed.
   */
  review(now: Now): void {
    // A founder that was paused has yet to read who has returned or is loading.
    if (now.monoMs - this.#reviewedMs > FORMER_MS_MAX / 2)
      this.#restoreUntilMs = Math.max(this.#restoreUntilMs, now.monoMs + FORMER_MS_MAX);
    this.#reviewedMs = now.monoMs;
    if (now.monoMs >= (this.#provisionalUntilMs ?? 0)) this.#provisionalUntilMs = undefined;
    if (now.monoMs >= this.#restoreUntilMs) this.#giveUpFormerMembers(now);
    const { cluster, options, outbox } = this.#parts;
    this.#ringSize = cluster.ring?.members.length ?? this.#ringSize;
    if (this.#fellows.size > 0 && cluster.ring !== undefined) {
      // Nodes that start a cluster together are equally new.
      if (cluster.ringMemberIds().every((id) => this.#fellows.has(id))) this.#parts.probation.end();
      this.#fellows.clear();
    }
    if (!cluster.membership.isClusterDead || now.monoMs < this.#mayLeaveAtMs) return;
    this.#mayLeaveAtMs = now.monoMs + OVER_SPACING_MS;
    this.#noteFormer(this.#id, cluster.membership.possiblyLiveAddresses, now).joinedRing = cluster.ring;
    this.#id = "";
    this.#beginElection();
    outbox.effects.push({ kind: "unlink" });
    const seeds = [...options.seeds, ...cluster.membership.possiblyLiveAddresses];
    cluster.begin(now, { isFounder: false, seeds });
  }

  /** Abandons the cluster, which has lost its majority, and founds its successor with this node alone. */
  recover(now: Now): void {
    const id = successorId(this.#randomId(now), this.#id, now.wallMs);
    this.#abandon();
    this.#id = id;
    this.#foundedMs = now.monoMs;
    this.#emitBootstrapped(true);
    this.#parts.cluster.startOver(now, { isFounder: true });
  }

  /** Abandons this node's cluster, and starts to join the competing cluster that `node` belongs to. */
  follow(node: NodeIdentity, now: Now): void {
    this.#noteFormer(node.clusterId, [], now);
    this.#yieldedId = this.#id;
    // This node replaces a lost member, or has lasted in its own cluster.
    this.#parts.probation.end();
    this.#abandon();
    this.#beginElection();
    this.#parts.cluster.startOver(now, { isFounder: false, seed: node.address });
  }

  called(by: NodeIdentity, now: Now): void {
    if (this.#id !== "") return;
    this.#formation.called(by);
    this.#noteFellow(by);
    this.#parts.cluster.membership.called(by, now);
  }

  looked(results: readonly DiscoveryResult[], now: Now): void {
    const { cluster, outbox } = this.#parts;
    if (cluster.membership.hasOutlivedNamesake(results, this.#ringSize)) {
      this.#endStandby(results, now);
      return;
    }
    cluster.membership.looked(results, now, outbox.effects);
    if (this.#id !== "") return;
    for (const node of results.flatMap(({ met }) => met)) this.#noteFellow(node);
    this.#wasRefused ||= results.some(({ isRefused }) => isRefused);
    const verdict = this.#formation.looked(results, now.monoMs, this.#mayIgnoreSilence(results, now));
    if (verdict === "look again") cluster.membership.hurryDiscovery(now);
    const met = new Set(results.flatMap((result) => result.met.map(({ id }) => id)));
    if (verdict === "found" && met.size + 1 >= this.#foundersMin) this.#found(results, now);
  }

  /**
   * Looks for a cluster as after a start, without the entries, which the namesake may have changed. The node
   * keeps its generation, so it would stand by again rather than displace a later process.
   *
   * It founds a cluster only with as many nodes as a majority of its ring. The members may be restarting or
   * cut off, and would discard their snapshots to join the empty cluster of one forgotten process.
   */
  #endStandby(results: readonly DiscoveryResult[], now: Now): void {
    const { cluster, options, store } = this.#parts;
    this.#noteFormer(this.#id, [], now);
    this.#foundersMin = majorityOf(this.#ringSize);
    this.#abandon();
    this.#beginElection();
    for (let slot = 0; slot < SLOT_COUNT; slot++) store.drop(slot as Slot);
    const met = results.flatMap((result) => result.met.map(({ address }) => address));
    const seeds = [...(options.seeds.length > 0 ? options.seeds : [options.address]), ...met];
    cluster.begin(now, { isFounder: false, seeds });
  }

  /**
   * A node ranks by what it can restore now, not by what it once loaded. A founder without a snapshot starts
   * another family of clusters, and all nodes that join it discard theirs.
   */
  #beginElection(): void {
    const { loaded, options } = this.#parts;
    this.#formation = new BootstrapElection(options.id, options.seeds, loaded.isKept);
  }

  #noteFellow({ id, clusterId }: NodeIdentity): void {
    if (clusterId === "" && this.#fellows.size < RING_MEMBERS_MAX) this.#fellows.add(id);
  }

  /**
   * Whether this node may found a cluster although some addresses did not answer. A node that knows of a
   * previous cluster waits for it for a while, and for as long as most of its members are silent seeds.
   */
  #mayIgnoreSilence(results: readonly DiscoveryResult[], now: Now): boolean {
    const { recover, seeds } = this.#parts.options;
    const former = this.#former;
    if (recover === "never" || this.#wasRefused || now.monoMs < (former?.awaitedUntilMs ?? 0)) return false;
    if (recover === "always" && former !== undefined) return true;
    const ofSeeds = results.filter(({ at }) => seeds.includes(at));
    const silent = ofSeeds.flatMap(({ at, listed = [] }) =>
      listed.flatMap(({ address, answer }) => (answer === "node" ? [] : [at, address])),
    );
    const mayServe =
      former !== undefined &&
      2 * former.addresses.filter((each) => silent.includes(each)).length > former.ringSize;
    return !mayServe && (seeds.length === 0 || hasSeedMajority(ofSeeds));
  }

  #found(results: readonly DiscoveryResult[], now: Now): void {
    const { cluster, loaded, options } = this.#parts;
    const haveAllAnswered = results.every(({ isWhole }) => isWhole);
    const others = results.flatMap(({ met }) => met);
    const hadCluster = this.hasFormerCluster || others.some(({ standing }) => standing?.isUnused === false);
    mark("founder outlived a cluster", haveAllAnswered && hadCluster && !loaded.isKept);
    // Silent nodes or an earlier cluster may have granted locks, so each lock first waits out a lease.
    if ((!haveAllAnswered || hadCluster) && !loaded.isKept) this.#forgetAll(now);
    const id = loaded.successorIdOf(this.#randomId(now));
    const former = haveAllAnswered ? undefined : this.#former;
    this.#founded(former === undefined ? id : successorId(id, former.id, now.wallMs), now);
    cluster.begin(now, { isFounder: true, seeds: options.seeds });
  }

  /** A new cluster ID. The time is mixed in because one process may found a cluster more than once. */
  #randomId(now: Now): string {
    const { hashes, options, prng } = this.#parts;
    const random = prng.fork(`genesis ${now.monoMs}`);
    const identity = `${options.id} ${options.generation} ${random.uint32()}`;
    const parts = [random.uint32(), hashes.hash32(identity)];
    return parts.map((part) => part.toString(16).padStart(8, "0")).join("");
  }

  #founded(id: string, now: Now): void {
    const { loaded } = this.#parts;
    if (loaded.formerMembers.length > 0) this.#restoreUntilMs = now.monoMs + FORMER_MS_MAX;
    this.#hadMajority = false;
    this.#id = id;
    this.#foundersMin = 1;
    loaded.belongTo(id);
    this.#foundedMs = now.monoMs;
    // A node that was alone when it wrote its snapshot has no replica whose warm-up would check the data.
    if (loaded.stop === "outlived" && loaded.formerMembers.length === 1) {
      this.#parts.outbox.discarding({ reason: "replicasLost", slots: SLOT_COUNT });
      this.#forgetAll(now);
    }
    this.#emitBootstrapped(true);
  }

  #forgetAll(now: Now): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      forgetSlot(this.#parts.store, slot as Slot, forgettingVersion(now.wallMs));
  }

  #abandon(): void {
    this.#provisionalUntilMs = undefined;
    this.#id = "";
    this.#restoreUntilMs = Number.POSITIVE_INFINITY;
    this.#parts.loaded.discard();
    this.#parts.outbox.effects.push({ kind: "unlink", hasClients: true });
  }

  #noteFormer(id: string, addresses: readonly string[], now: Now): FormerCluster {
    const ringSize = this.#parts.cluster.ringMemberIds().length;
    const { loaded, options } = this.#parts;
    // The node that stopped last has the only data that can be kept, so it is worth a longer wait.
    const waitMs = loaded.stop === "outlived" ? options.membership.deadGraceMs : FORMER_MS_MAX;
    this.#former = { id, ringSize, addresses, awaitedUntilMs: now.monoMs + waitMs };
    return this.#former;
  }

  /**
   * After a restart from snapshots, evicts the old members that have not returned. This needs no majority:
   * they never joined the new cluster that this node founded, so they cannot be serving it. Nodes waiting to
   * join are added in the same ring change, so that the data is rebalanced only once.
   *
   * Members that are still loading keep their places, and are checked again. A founder that has lost its
   * majority meanwhile leaves them to the ordinary rules: they may have returned to the other members.
   */
  #giveUpFormerMembers(now: Now): void {
    this.#restoreUntilMs = Number.POSITIVE_INFINITY;
    const { cluster, loaded, outbox } = this.#parts;
    if (this.#hadMajority && !cluster.hasMajority()) return;
    this.#hadMajority = cluster.hasMajority();
    const absent = loaded.formerMembers.flatMap(({ id, generation }) => {
      const record = cluster.membership.get(id);
      const isAbsent = record?.generation === generation && record.liveness !== "alive";
      return isAbsent && isInRing(record.ringState) ? [record] : [];
    });
    const missing = this.#mayServeElsewhere(absent);
    if (missing.length > 0) {
      const command = `ringhold member remove ${missing[0]} --force`;
      outbox.event({ type: "recoveryBlocked", missing, command });
    }
    const silent = missing.length > 0 ? [] : absent.filter((record) => !this.#isLoading(record));
    if (silent.length < absent.length) this.#restoreUntilMs = now.monoMs + FORMER_MS_MAX;
    if (silent.length === 0) return;
    const changes = [
      ...silent.map(({ id }) => ({ id, ringState: "evicted" }) as const),
      ...cluster.newcomerIds().map((id) => ({ id, ringState: "warming" }) as const),
    ];
    cluster.membership.commitRingChange(changes, now, outbox.effects);
    cluster.refresh(now);
  }

  /**
   * The silent members, if they may be serving. A founder with seeds has asked its seeds for a running
   * cluster. One without has only its former members.
   */
  #mayServeElsewhere(absent: readonly MemberRecord[]): readonly MemberId[] {
    const { cluster, loaded, options } = this.#parts;
    if (!options.mayHaveCluster || options.recover === "always") return [];
    const silent = absent.filter(
      ({ id, address }) => !isUnknownAddress(address) && !cluster.membership.isRefusing(id),
    );
    const machines = cluster.newcomerIds().map((id) => hostOf(cluster.membership.get(id)?.address ?? ""));
    const restart = {
      stop: loaded.stop,
      members: loaded.formerMembers.length,
      silent: silent.length,
      replacements: new Set(machines.filter((host) => host !== hostOf(options.address))).size,
    };
    return mayFormerMembersServe(restart) ? silent.map(({ id }) => id) : [];
  }

  /** Whether the member has not returned since the restart, but has lately said that it is loading. */
  #isLoading(record: MemberRecord): boolean {
    const { membership } = this.#parts.cluster;
    return isAwaited(record) && this.#reviewedMs < membership.excusedUntilMs(record.id) + FORMER_MS_MAX;
  }

  #emitBootstrapped(isFounder: boolean): void {
    this.#parts.outbox.event({ type: "genesis", genesisId: this.#id, isFounder });
  }
}
