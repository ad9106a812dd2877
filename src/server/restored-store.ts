// A store that is filled before its node starts: from a snapshot in the data folder, or by an earlier node.

import { dirname } from "node:path";
import type { Hashes } from "../base/hashing/hash.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { Entry } from "../core/messages/values.ts";
import type { StopKind, WarmStart } from "../core/shared/warm-start.ts";
import { isPrepared, isRecordKey } from "../core/store/entry.ts";
import { SegmentStore } from "../core/store/segment-store.ts";
import { NO_WATCH, type Store } from "../core/store/store.ts";
import { asLoaded } from "../core/transactions/commit-participant.ts";
import { ambiguousCopyError, folderError } from "../disk/data-folder.ts";
import { isBackupJournal, replayJournal } from "../disk/journal-reader.ts";
import { JournalReplay } from "../disk/journal-replay.ts";
import { memoryShortageError } from "../disk/memory-shortage.ts";
import { DamagedSnapshot } from "../disk/snapshot-format.ts";
import type { SnapshotHead } from "../disk/snapshot-metadata.ts";
import type { SnapshotReader } from "../disk/snapshot-reader.ts";
import { monotonicMs, wallMs } from "../io/time/clock.ts";
import { nextTurn } from "../io/time/real-timers.ts";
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
  /** See {@link WarmStart.isOriginal}. */
  readonly isOriginal?: boolean;
  readonly stop: StopKind | undefined;
  /** The paths of the journals to apply, oldest first. @default none */
  readonly journals?: readonly string[];
}

/** What an earlier node has left in a store. */
export interface Inherited {
  readonly head: SnapshotHead;
  readonly stop: StopKind | undefined;
}

const COLD: WarmStart = { clusterId: "", wallMs: 0, members: [], rules: [] };
/** A smaller store has no room for the longest keys. */
const TOMBSTONE_BYTES_MIN = 4 * 2 ** 20;
/** How many slots are searched between two turns of the event loop. */
const SLOTS_PER_TURN = 256;

export class RestoredStore {
  readonly store: SegmentStore;
  /** The cluster state in the snapshot; set by {@link load} and {@link reuse}. */
  warm: WarmStart = COLD;
  /** Whether the system has refused memory, so that entries may be missing. */
  isShortOfMemory = false;
  #setup: SnapshotsSetup;

  constructor(setup: SnapshotsSetup) {
    this.#setup = setup;
    const allocate = entryAllocator(setup.logger, monotonicMs);
    const memory = (bytes: number): ArrayBuffer | undefined => {
      const buffer = allocate(bytes);
      this.isShortOfMemory ||= buffer === undefined;
      return buffer;
    };
    this.store = new SegmentStore(storeOptionsOf(setup.options), setup.hashes, NO_WATCH, memory);
  }

  /**
   * Fills the store, which must be empty, and closes the snapshot.
   *
   * @throws {CacheError} ERR_INVALID_OPTION if `memory` is too small for the entries that may not be evicted,
   * or if the folder is a backup that its journals would leave incomplete
   */
  async load({ reader, stop: recorded, isOriginal = false, journals = [] }: OpenSnapshot): Promise<void> {
    const { logger } = this.#setup;
    const beganMs = monotonicMs();
    const loaded = await reader.load(this.store).finally(() => reader.close());
    const { head, rules, entries, bytes, slotsDamaged, preparedKeys, shortage } = loaded;
    // If the system refused memory, no option is wrong, and a node that refused to start would stay down.
    if (shortage !== undefined && !this.isShortOfMemory)
      throw memoryShortageError(shortage, `the snapshot ${reader.file}`);
    const facts = { file: reader.file, entries, bytes, ms: Math.round(monotonicMs() - beganMs) };
    if (slotsDamaged === 0) logger.info(facts, "snapshot loaded");
    else logger.error({ ...facts, slotsDamaged }, "snapshot loaded, except for damaged slots");
    if (shortage !== undefined)
      logger.error(shortage, "the system refused memory: locks or pinned entries of the snapshot are lost");
    const stop = recorded === "clean" && (slotsDamaged > 0 || shortage !== undefined) ? undefined : recorded;
    this.#setWarm({ head, stop }, { rules, preparedKeys, isOriginal });
    if (journals.length > 0) await this.#replay(journals);
  }

  /** Applies the changes since the snapshot. If they are unknown, it counts as outlived. */
  async #replay(journals: readonly string[]): Promise<void> {
    const { options, hashes, logger } = this.#setup;
    // As many tombstones as the node's own store keeps.
    const room = {
      bytesMax: Math.max(TOMBSTONE_BYTES_MIN, Math.floor(options.memoryBytes / 10)),
      tombstoneShare: 0.5,
    };
    const replay = new JournalReplay(this.store, new SegmentStore(room, hashes), this.warm.wallMs);
    let { stop } = this.warm;
    for (const file of journals) {
      try {
        // Only the last file counts, because a restored backup goes on in a new one.
        replay.isBackup = await isBackupJournal(file);
        await replayJournal(file, replay);
      } catch (error) {
        if (!(error instanceof DamagedSnapshot)) throw folderError(file, error);
        stop = "outlived";
        const facts = { file, reason: error.message };
        logger.error(
          facts,
          "a journal is incomplete: the snapshot is not served without other nodes' copies",
        );
      }
    }
    // A backup has a journal.
    if (replay.isBackup && replay.lacksValues) throw ambiguousCopyError(dirname(journals[0]!));
    replay.forgetIntents(this.warm.preparedKeys ?? []);
    logger.info({ changes: replay.changes }, "journal applied");
    this.warm = { ...this.warm, stop, crash: replay };
  }

  /** Prepares the store for another node, with the same store options. Without `inherited`, empties it. */
  async reuse(setup: SnapshotsSetup, inherited: Inherited | undefined): Promise<void> {
    const { store } = this;
    this.#setup = setup;
    this.warm = COLD;
    store.watchWith(NO_WATCH);
    store.listen({ purged: () => {}, used: () => {}, idle: () => {} });
    store.observe(undefined);
    store.reserve(0);
    if (inherited === undefined) for (let slot = 0; slot < SLOT_COUNT; slot++) store.drop(slot as Slot);
    else
      this.#setWarm(inherited, {
        rules: [],
        isOriginal: true,
        preparedKeys: await reopenTransactions(store, inherited.head),
      });
  }

  #setWarm({ head, stop }: Inherited, rest: Pick<WarmStart, "rules" | "preparedKeys" | "isOriginal">): void {
    // The next lines put the node's current name in the saved member list, in case the node was renamed.
    const id: MemberId = this.#setup.options.name;
    const members = head.members
      .filter((member) => member.id !== id || head.node === id)
      .map((member) => (member.id === head.node ? { ...member, id } : member));
    this.warm = { clusterId: head.genesisId, wallMs: head.wallMs, members, ...rest, stop };
  }
}

/** Treats the entries of transactions as loading a snapshot does. Returns the keys with a prepared value. */
async function reopenTransactions(store: Store, head: SnapshotHead): Promise<string[]> {
  const times = { writtenMs: head.wallMs, loadedMs: wallMs() };
  const preparedKeys: string[] = [];
  for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++) {
    const records: Entry[] = [];
    const entry = (each: Entry): void => {
      if (isPrepared(each)) preparedKeys.push(each.key);
      else if (isRecordKey(each.key) && asLoaded(each, times) !== each) records.push(asLoaded(each, times));
    };
    store.pack(slot, { isFull: false, packed: () => {}, entry });
    for (const record of records) {
      store.discard(slot, record.key);
      store.merge(slot, record, head.wallMs, { cold: true, belowFloor: true });
    }
    if (slot % SLOTS_PER_TURN === 0) await nextTurn();
  }
  return preparedKeys;
}
