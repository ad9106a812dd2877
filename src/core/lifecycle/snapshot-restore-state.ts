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
// A snapshot that may be a backup keeps its members' places, but not their addresses. A node that dialled
// them would merge with the original cluster, and take the names of its members.

import { unknownAddress } from "../../base/connection/address.ts";
import { familyOf, restartedId } from "../../base/connection/cluster-id.ts";
import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { NodeCoreOptions } from "../options.ts";
import { isSnapshotTrusted } from "../replica/copy-trust-rules.ts";
import { type FormerMember, mayBeBackup, type StopKind, type WarmStart } from "../shared/warm-start.ts";
import type { Store } from "../store/store.ts";

const NO_MEMBERS: readonly FormerMember[] = Object.freeze([]);

/** Keeps or drops the snapshot's data once the cluster and the ring are known. */
export class SnapshotRestoreState {
  readonly #store: Store;
  /** With one replica, no other node has gone on with this node's keys. */
  readonly #isOnlyCopy: boolean;
  #warm: WarmStart | undefined;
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
  /**
   * Whether the only copy has crashed in a running cluster, and so lacks the locks taken since its snapshot.
   */
  mayLackLocks = false;

  /** @param warm The snapshot's state; `undefined` for a node without snapshots. */
  constructor(
    store: Store,
    warm: WarmStart | undefined,
    { id, address, replicas }: Pick<NodeCoreOptions, "id" | "address" | "replicas">,
  ) {
    this.#isOnlyCopy = replicas === 1;
    this.#store = store;
    this.#warm =
      warm !== undefined && mayBeBackup(warm, { writer: id, address }) ? withoutAddresses(warm) : warm;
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
    return this.#isRestoring && isSnapshotTrusted(this.stop, this.isFullRestart || this.#isOnlyCopy);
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
      this.mayLackLocks = this.#isOnlyCopy && this.#warm.stop === undefined && !this.predates(clusterId);
      for (const rules of this.#warm.rules) this.#store.invalidate(rules);
      // The nodes that went on may not have restarted, and only they know which entries are out of date.
      if (this.#warm.stop === "outlived" && this.predates(clusterId)) this.#dropEntries();
      return;
    }
    this.discard();
    this.#dropEntries();
  }

  #dropEntries(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#store.drop(slot as Slot);
  }

  /** Notes that the snapshot no longer applies. The caller removes its entries from the store. */
  discard(): void {
    this.#warm = undefined;
    this.#isKept = false;
    this.#isRestoring = false;
  }

  /** Ends the restore from the snapshot, because all ring members now hold their slots. */
  settled(): void {
    this.isFullRestart = false;
    this.#isRestoring = false;
  }

  /** During a restore, schedules anti-entropy for newly assigned slots: they may hold snapshot data. */
  placed(slots: readonly Slot[], states: SlotStates): void {
    if (!this.#isRestoring || slots.length === 0) return;
    this.#isKept = false;
    for (const slot of slots) states.flagForRepair(slot);
  }
}

function withoutAddresses(warm: WarmStart): WarmStart {
  return {
    ...warm,
    members: warm.members.map((member, index) => ({ ...member, address: unknownAddress(index) })),
  };
}
