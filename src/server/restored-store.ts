// A store that is filled from a snapshot before its node starts. The snapshot comes from the data folder, or
// from the memory of the process that ran the node before.

import type { Hashes } from "../base/hash.ts";
import type { MemberId } from "../base/ids.ts";
import type { StopKind, WarmStart } from "../core/shared/warm-start.ts";
import { SegmentStore } from "../core/store/segment-store.ts";
import { NO_WATCH, type Store, type StoreWatch } from "../core/store/store.ts";
import type { SnapshotReader } from "../disk/snapshot-reader.ts";
import { monotonicMs } from "../io/clock.ts";
import type { NodeLogger } from "./observability/logger.ts";
import type { ResolvedNodeOptions } from "./options.ts";
import { storeOptionsOf } from "./options.ts";
import { entryAllocator } from "./resources/entry-allocator.ts";

/** The node's options and services that snapshots depend on. */
export interface SnapshotsSetup {
  readonly options: ResolvedNodeOptions;
  readonly hashes: Hashes;
  readonly logger: NodeLogger;
}

/** An open snapshot, and how the node that wrote it stopped. */
export interface OpenSnapshot {
  readonly reader: SnapshotReader;
  readonly stop: StopKind | undefined;
}

export class RestoredStore {
  readonly store: Store;
  /** The cluster state in the snapshot; set by {@link load}. */
  warm: WarmStart = { genesisId: "", wallMs: 0, members: [], rules: [] };
  readonly #setup: SnapshotsSetup;
  readonly #watch = new LateWatch();

  constructor(setup: SnapshotsSetup) {
    this.#setup = setup;
    const memory = entryAllocator(setup.logger, monotonicMs);
    this.store = new SegmentStore(storeOptionsOf(setup.options), setup.hashes, this.#watch, memory);
  }

  /** Fills the store, which must be empty, and closes the snapshot. */
  async load({ reader, stop: recorded }: OpenSnapshot): Promise<void> {
    const { options, logger } = this.#setup;
    const beganMs = monotonicMs();
    const loaded = await reader.load(this.store).finally(() => reader.close());
    const { head, rules, entries, bytes, slotsDamaged, preparedKeys } = loaded;
    const facts = { file: reader.file, entries, bytes, ms: Math.round(monotonicMs() - beganMs) };
    if (slotsDamaged === 0) logger.info(facts, "snapshot loaded");
    else logger.error({ ...facts, slotsDamaged }, "snapshot loaded, except for damaged slots");
    // The next lines put the node's current name in the saved member list, in case the node was renamed.
    const id: MemberId = options.name;
    const members = head.members
      .filter((member) => member.id !== id || head.node === id)
      .map((member) => (member.id === head.node ? { ...member, id } : member));
    const stop = recorded === "clean" && slotsDamaged > 0 ? undefined : recorded;
    this.warm = { genesisId: head.genesisId, wallMs: head.wallMs, members, rules, preparedKeys, stop };
  }

  /** Sets the listener that is told of all changes to the store from now on. */
  watchWith(watch: StoreWatch): void {
    this.#watch.target = watch;
  }
}

/** Forwards store changes to a listener that is set later: the store is created before its listener. */
class LateWatch implements StoreWatch {
  target = NO_WATCH;

  watches(slot: Parameters<StoreWatch["watches"]>[0]): boolean {
    return this.target.watches(slot);
  }

  changed(...change: Parameters<StoreWatch["changed"]>): void {
    this.target.changed(...change);
  }

  gone(...change: Parameters<StoreWatch["gone"]>): void {
    this.target.gone(...change);
  }

  cleared(...change: Parameters<StoreWatch["cleared"]>): void {
    this.target.cleared(...change);
  }
}
