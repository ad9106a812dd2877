// Applies a journal to the store that has loaded its snapshot. Each entry that has changed since is removed,
// unless the journal has its new value.
//
// That is not enough for a cluster: a replica that missed a write still has the old value, and no record of
// the change. So each changed key also gets a tombstone that is newer than the versions before the change,
// but older than the change itself, which a later snapshot may hold. These tombstones are kept apart until
// the snapshot counts as a copy (`core/lifecycle/snapshot-restore-state.ts`). In a running cluster, the
// tombstone of a write that reached only this node would remove an acknowledged value.

import { slotOfKey } from "../base/hashing/hash.ts";
import type { Slot } from "../base/ids.ts";
import { NO_CLIENT } from "../core/messages/special-values.ts";
import type { Entry } from "../core/messages/values.ts";
import type { CrashChanges } from "../core/shared/warm-start.ts";
import { compareVersions, type EntryVersion, invalidatedEntryOf, isPrepared } from "../core/store/entry.ts";
import type { MergeOptions, Store } from "../core/store/store.ts";
import { HEAD } from "../core/store/value-head.ts";
import { settledEntry } from "../core/store/write-intents.ts";
import { CHANGE, type JournalChange, readChanges, storedKindOf } from "./journal-format.ts";
import {
  checkFormat,
  FRAME,
  type FrameHeader,
  readJson,
  readSlot,
  type SlotPiece,
} from "./snapshot-format.ts";
import { parseRules } from "./snapshot-metadata.ts";
import { unpack } from "./snapshot-slot-loader.ts";

const ANY_VERSION: MergeOptions = Object.freeze({ cold: true, belowFloor: true });

export class JournalReplay implements CrashChanges {
  readonly tombstones: Store;
  hasLocks = false;
  isBackup = false;
  /** Whether a journal with values ran out of room for them. */
  lacksValues = false;
  /** The number of records applied. */
  changes = 0;
  readonly #store: Store;
  readonly #writtenMs: number;
  /** The keys for which the journal has a write intent. */
  readonly #prepared = new Set<string>();

  /**
   * @param tombstones An empty store. At its limit, it raises its floors in place of the oldest tombstones.
   * @param writtenMs The time of the snapshot, by which values expire until the node's clock is checked.
   */
  constructor(store: Store, tombstones: Store, writtenMs: number) {
    this.#store = store;
    this.#writtenMs = writtenMs;
    this.tombstones = tombstones;
  }

  /** Applies one intact frame. @throws {DamagedSnapshot} when it is malformed */
  take(header: FrameHeader, payload: Buffer): void {
    const { kind } = header;
    // The store may keep a patch, and the reader reuses its buffer.
    if (kind === FRAME.slot) this.#redo(readSlot(header, Buffer.from(payload)));
    if (kind === FRAME.rules) this.#store.invalidate(parseRules(readJson(payload)));
    if (kind === FRAME.changes) for (const change of readChanges(payload)) this.#apply(change);
  }

  /**
   * Removes the write intents that are left. Their transactions may have committed by a record that is lost.
   */
  forgetIntents(keys: readonly string[]): void {
    for (const key of [...keys, ...this.#prepared]) {
      const slot = slotOfKey(key);
      const entry = this.#store.peek(slot, key, HEAD);
      if (entry !== undefined && isPrepared(entry))
        this.#outdate(slot, tombstoneAt(key, settledEntry(entry, "lost")));
    }
  }

  #redo({ slot, entries }: SlotPiece): void {
    const [entry, base] = Array.from(entries, unpack);
    checkFormat(entry !== undefined);
    if (isPrepared(entry)) this.#prepared.add(entry.key);
    const patch = base?.value && { patch: { base, bytes: base.value } };
    this.#store.merge(slot, entry, this.#writtenMs, { ...ANY_VERSION, isRestored: true, ...patch });
    // This removes the old value if the store had no room, or lacked the patch's base.
    this.#apply({ ...entry, slot, kind: storedKindOf(entry) });
  }

  #apply(change: JournalChange): void {
    const { kind, slot, key, version } = change;
    this.changes++;
    this.hasLocks ||= kind === CHANGE.lockStored;
    if (kind === CHANGE.valuesEnded) this.lacksValues = true;
    else if (kind === CHANGE.dropped) this.#store.drop(slot);
    else if (kind === CHANGE.cleared) this.#store.clear(slot, version);
    else if (kind === CHANGE.removed) this.#outdate(slot, invalidatedEntryOf(tombstoneAt(key, change)));
    else this.#outdate(slot, tombstoneAt(key, justBefore(change)));
  }

  #outdate(slot: Slot, tombstone: Entry): void {
    const held = this.#store.head(slot, tombstone.key);
    if (held !== undefined && compareVersions(held, tombstone) > 0) return;
    if (held !== undefined) this.#store.discard(slot, tombstone.key);
    this.tombstones.merge(slot, tombstone, 0, ANY_VERSION);
  }
}

function justBefore({ version, origin }: EntryVersion): EntryVersion {
  return origin > 0 ? { version, origin: origin - 1 } : { version: version - 1, origin: 0xffff_ffff };
}

function tombstoneAt(key: string, { version, origin }: EntryVersion): Entry {
  return {
    key,
    version,
    origin,
    expiresAt: 0,
    format: 0,
    value: undefined,
    opClient: NO_CLIENT,
    opSeq: 0,
    opAttempt: 0,
  };
}
