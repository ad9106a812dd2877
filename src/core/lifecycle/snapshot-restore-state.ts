// Data loaded from this node's snapshot: whether it belongs to the current cluster, and how far it is
// trusted.
//
// A cluster that is founded again after a full restart gets a new ID, with the same prefix as its previous
// ID. A node keeps its snapshot's data only if the snapshot's cluster ID has that prefix (the ID's *family*).
// Data from an unrelated cluster is dropped, because it may include keys that the current cluster deleted.
//
// Loaded data is kept when the ring assigns its slots to this node. Such a slot takes no part in quorums
// until it has been compared with enough other replicas (repair/replica-warm-up.ts). Anti-entropy later
// compares the slot with the remaining replicas.
//
// After a crash, the journal has removed the changed entries. Its tombstones are stored only when a slot
// counts as a copy, and then outdate the values of replicas that missed those changes
// (`disk/journal-replay.ts`).
//
// A snapshot that may be a backup keeps its members' places, but not their addresses. A node that dialled
// them would merge with the original cluster, and take the names of its members.

import { unknownAddress } from "../../base/connection/address.ts";
import { familyOf, restartedId } from "../../base/connection/cluster-id.ts";
import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { PurgeHistory } from "../eviction/purge-history.ts";
import type { LiveClusterView } from "../liveness/live-cluster-view.ts";
import type { NodeCoreOptions } from "../options.ts";
import { isSnapshotTrusted } from "../replica/copy-trust-rules.ts";
import {
  type FormerMember,
  type LastRun,
  mayBeBackup,
  type StopKind,
  type WarmStart,
} from "../shared/warm-start.ts";
import type { MergeOptions, Store } from "../store/store.ts";

const NO_MEMBERS: readonly FormerMember[] = Object.freeze([]);
const ANY_VERSION: MergeOptions = Object.freeze({ cold: true, belowFloor: true });

/** Keeps or drops the snapshot's data once the cluster and the ring are known. */
export class SnapshotRestoreState {
  readonly #store: Store;
  /** With one replica, no other node has gone on with this node's keys. */
  readonly #isOnlyCopy: boolean;
  #warm: WarmStart | undefined;
  readonly #hasJournaledLocks: boolean;
  /**
   * Keys that hold a write of an unfinished transaction, from the snapshot or copied from a peer. The node
   * resumes those transactions once it is in sync.
   */
  readonly preparedKeys: Set<string>;
  /** Whether the store holds snapshot data, and the ring has not yet assigned this node any slots. */
  #isKept: boolean;
  /** True from loading a snapshot until all members are in sync. Peers may copy the loaded data meanwhile. */
  #isRestoring: boolean;
  /** Whether all nodes have restarted together with this one. Reset once all members are in sync. */
  isFullRestart = false;
  /** Whether that restart has several members, and follows the crash of one. */
  isAfterCrash = false;
  /**
   * Whether this node has crashed and all other members have stopped cleanly, so that they have every write.
   * Where its tombstones have become floors, its copy would cost them their recent entries.
   */
  #isSpare = false;
  /** Whether members that are still awaited may yet make this node's copy a spare one. */
  isUndecided = false;
  #hasLostLocks = false;
  /** See {@link CrashChanges.tombstones}. Released when the restore ends. */
  #tombstones: Store | undefined;
  /** After a crash, but not for a backup: a 1 for each slot of which the snapshot or its journal knew. */
  readonly #wasHeld: Uint8Array | undefined;

  /** @param warm The snapshot's state; `undefined` for a node without snapshots. */
  constructor(
    store: Store,
    warm: WarmStart | undefined,
    { id, address, replicas }: Pick<NodeCoreOptions, "id" | "address" | "replicas">,
  ) {
    this.#isOnlyCopy = replicas === 1;
    this.#store = store;
    const kept = warm && { ...warm, crash: undefined };
    this.#warm = kept && mayBeBackup(kept, { writer: id, address }) ? withoutAddresses(kept) : kept;
    this.#tombstones = warm?.crash?.tombstones;
    this.#wasHeld = warm?.crash?.isBackup === false ? heldSlots([store, warm.crash.tombstones]) : undefined;
    this.#hasJournaledLocks = warm?.crash?.hasLocks === true;
    this.preparedKeys = new Set(warm?.preparedKeys);
    this.#isKept = (warm?.clusterId ?? "") !== "";
    this.#isRestoring = this.#isKept;
  }

  /** Whether the store has snapshot data that may belong to this cluster. */
  get isKept(): boolean {
    return this.#isKept;
  }

  get isRestoring(): boolean {
    return this.#isRestoring;
  }

  /** How the node that wrote the snapshot stopped, while the snapshot's data is being restored. */
  get stop(): StopKind | undefined {
    return this.#isRestoring ? this.#warm?.stop : undefined;
  }

  /** Whether the loaded data counts as a copy that can vouch for its slots. */
  get isTrusted(): boolean {
    return (
      this.#isRestoring &&
      !this.#isSpare &&
      isSnapshotTrusted(this.stop, this.isFullRestart || this.#isOnlyCopy)
    );
  }

  /** Whether locks may be lost that are still held. Any member may coordinate one that it never stored. */
  get mayLackLocks(): boolean {
    return this.#hasLostLocks || this.isAfterCrash;
  }

  /** Notes how the members have started. Call when the membership may have changed. */
  review(cluster: LiveClusterView, areMembersAwaited: boolean): void {
    this.isFullRestart ||= cluster.isFullRestart;
    this.isUndecided = false;
    if (!this.isFullRestart) return;
    const others = cluster.ringMemberIds().filter((id) => id !== cluster.self);
    const runs = others.map((id) => cluster.lastRunOf(id));
    this.isAfterCrash ||= others.length > 0 && [this.lastRun, ...runs].includes("crashed");
    if (this.lastRun !== "crashed" || this.#isOnlyCopy || !runs.includes("clean")) return;
    const cleanCount = runs.filter((run) => run === "clean").length;
    this.#isSpare ||= cleanCount >= Math.max(others.length, this.formerMembers.length - 1);
    this.isUndecided = !this.#isSpare && areMembersAwaited && others.some((id) => !cluster.isUsable(id));
  }

  /** `undefined` if other nodes went on, for a backup, without a journal, and after the restore. */
  get lastRun(): LastRun | undefined {
    if (this.stop === "clean") return "clean";
    return this.#isRestoring && this.stop === undefined && this.#wasHeld !== undefined
      ? "crashed"
      : undefined;
  }

  /**
   * Returns whether the loaded data counts as a copy of the slot, which is not in sync. If so, first stores
   * the journal's tombstones.
   */
  maybeOffer(
    slot: Slot,
    { slots, purges }: { slots: SlotStates; purges: PurgeHistory },
    wallMs: number,
  ): boolean {
    const tombstones = this.#tombstones;
    if (!this.isTrusted || tombstones === undefined) return this.isTrusted;
    for (const tombstone of tombstones.entries(slot)) this.#store.merge(slot, tombstone, wallMs, ANY_VERSION);
    this.#store.raiseFloor(slot, tombstones.floor(slot));
    // Not the whole store: what it has evicted since the start says nothing against other snapshots' entries.
    purges.loaded(slot, tombstones);
    tombstones.drop(slot);
    // A replica that stands in for an absent one has seen none of the slot's changes.
    return this.#wasHeld?.[slot] !== 0 || (slots.isWarming(slot) && !slots.isGained(slot));
  }

  /** The ID of the cluster that wrote the snapshot; "" without one. */
  get clusterId(): string {
    return this.#warm?.clusterId ?? "";
  }

  /** The snapshot's ring members. A node that bootstraps the cluster again starts with them in its ring. */
  get formerMembers(): readonly FormerMember[] {
    return this.#warm?.members ?? NO_MEMBERS;
  }

  /** The ID for a new cluster. After a restore from a snapshot, it shares a prefix with the old ID. */
  successorIdOf(id: string): string {
    return this.#isKept ? restartedId(this.clusterId, id) : id;
  }

  /** Whether the cluster with this ID has restarted since the snapshot was written. */
  predates(clusterId: string): boolean {
    return this.clusterId !== "" && this.clusterId !== clusterId;
  }

  /** Applies the snapshot's invalidations, and drops its entries if the cluster cannot use them. */
  belongTo(clusterId: string): void {
    if (!this.#isKept || this.#warm === undefined) return;
    if (familyOf(clusterId) === familyOf(this.#warm.clusterId)) {
      const isLostInService = this.#isOnlyCopy && this.#warm.stop === undefined && !this.predates(clusterId);
      this.#hasLostLocks = isLostInService || (this.#hasJournaledLocks && this.predates(clusterId));
      for (const rules of this.#warm.rules) this.#store.invalidate(rules);
      // The nodes that went on may not have restarted, and only they know which entries are out of date.
      if (this.#warm.stop === "outlived" && this.predates(clusterId)) this.#dropEntries();
      return;
    }
    this.discard();
    this.#dropEntries();
  }

  #dropEntries(): void {
    this.#tombstones = undefined;
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#store.drop(slot as Slot);
  }

  /** Notes that the snapshot no longer applies. The caller removes its entries from the store. */
  discard(): void {
    this.#warm = undefined;
    this.#tombstones = undefined;
    this.#isKept = false;
    this.#isRestoring = false;
  }

  /** Ends the restore from the snapshot, because all ring members now hold their slots. */
  settled(): void {
    this.isFullRestart = false;
    this.#tombstones = undefined;
    this.#isRestoring = false;
  }

  /** During a restore, schedules anti-entropy for newly assigned slots: they may hold snapshot data. */
  placed(slots: readonly Slot[], states: SlotStates): void {
    if (!this.#isRestoring || slots.length === 0) return;
    this.#isKept = false;
    for (const slot of slots) states.flagForRepair(slot);
  }
}

function heldSlots(stores: readonly Store[]): Uint8Array {
  return new Uint8Array(SLOT_COUNT).map((_, slot) =>
    Number(stores.some((store) => store.newest(slot as Slot) + store.floor(slot as Slot) > 0)),
  );
}

function withoutAddresses(warm: WarmStart): WarmStart {
  return {
    ...warm,
    members: warm.members.map((member, index) => ({ ...member, address: unknownAddress(index) })),
  };
}
