// Change notifications for client-side caching: tells Redis servers (this node's or other nodes') about
// changes in this node's store.
//
// A Redis server (the watcher) subscribes to slots. It is then notified of every write, expiry, eviction and
// clear in those slots. The changes of one event loop turn are batched. Lost messages are not sent again.
// Instead, messages have sequence numbers, which start at random for each subscription. A watcher that sees a
// gap subscribes again. It increments `round`, so that the new subscription replaces the old one.
//
// Bounds: 2 KiB per watcher, and one watcher per member. Above `CHANGES_MAX` changes in one batch, the
// message invalidates everything.

import type { MemberId, Slot } from "../base/ids.ts";
import { SlotSet } from "../base/structures/slot-set.ts";
import { CHANGED_KEYS_MAX } from "../core/messages/limits.ts";
import type {
  ChangedKey,
  RedisServerMessage,
  TrackedChanges,
  TrackingSlots,
  TrackSlots,
} from "../core/messages/redis-server.ts";
import { NO_CLIENT } from "../core/messages/special-values.ts";
import type { Entry } from "../core/messages/values.ts";
import { isRecordKey } from "../core/store/entry.ts";
import type { StoreWatch } from "../core/store/store.ts";
import { queueMicrotask } from "../io/time/real-timers.ts";

/** Maximum changed keys in one notification. With more, it tells subscribers to invalidate all keys. */
const CHANGES_MAX = 10_000;

export interface SlotWatchersPorts {
  /** Sends to a member or to this node itself. May lose the message, and never calls back synchronously. */
  send(member: MemberId, message: RedisServerMessage): void;
  /** A random integer from 0 to 2^32 - 1. */
  random(): number;
}

interface Watcher {
  readonly member: MemberId;
  readonly round: number;
  readonly slots: SlotSet;
  seq: number;
}

/** Tracks which Redis servers subscribe to which hash slots, and notifies them of changed keys. */
export class SlotWatchers implements StoreWatch {
  readonly #ports: SlotWatchersPorts;
  readonly #watchers = new Map<MemberId, Watcher>();
  /** The slots that at least one Redis server has subscribed to. */
  #watched = new SlotSet();
  #slots: Slot[] = [];
  #items: ChangedKey[] = [];
  #isCleared = false;
  #isFlushDue = false;

  constructor(ports: SlotWatchersPorts) {
    this.#ports = ports;
  }

  get count(): number {
    return this.#watchers.size;
  }

  /** Handles a subscription to slots. `round` 0 unsubscribes; a `round` below the current one is ignored. */
  take(member: MemberId, { id, round, isAll, slots }: TrackSlots): TrackingSlots {
    const known = this.#watchers.get(member);
    if (round === 0) this.forget(member);
    if (round === 0 || (known !== undefined && round < known.round))
      return { kind: "trackingSlots", id, round: 0, seq: 0 };
    const watcher =
      known?.round === round ? known : { member, round, slots: new SlotSet(), seq: this.#ports.random() };
    this.#watchers.set(member, watcher);
    if (known !== watcher && known !== undefined) this.#rebuildWatched();
    // Send pending change notifications first, so that the reply carries the latest sequence number.
    this.#flush();
    if (isAll) watcher.slots.addAll();
    else for (const slot of slots) watcher.slots.add(slot);
    if (isAll) this.#watched.addAll();
    else for (const slot of slots) this.#watched.add(slot);
    return { kind: "trackingSlots", id, round, seq: watcher.seq };
  }

  /** Removes the subscription of a member that has disconnected or unsubscribed. */
  forget(member: MemberId): void {
    if (this.#watchers.delete(member)) this.#rebuildWatched();
  }

  watches(slot: Slot): boolean {
    return this.#watchers.size > 0 && this.#watched.has(slot);
  }

  changed(slot: Slot, { key, version, opClient, opSeq }: Entry): void {
    this.#note(slot, { key, version, opClient, opSeq });
  }

  gone(slot: Slot, key: string): void {
    this.#note(slot, { key, version: 0, opClient: NO_CLIENT, opSeq: 0 });
  }

  cleared(_slot: Slot): void {
    this.invalidated();
  }

  invalidated(): void {
    if (this.#watchers.size === 0) return;
    this.#isCleared = true;
    this.#flushSoon();
  }

  #note(slot: Slot, item: ChangedKey): void {
    // Skip the internal keys that hold transaction records: clients never read them.
    if (isRecordKey(item.key)) return;
    if (this.#items.length >= CHANGES_MAX) this.#isCleared = true;
    if (!this.#isCleared) {
      this.#slots.push(slot);
      this.#items.push(item);
    }
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    queueMicrotask(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushDue = false;
    const [slots, items, isCleared] = [this.#slots, this.#items, this.#isCleared];
    if (items.length === 0 && !isCleared) return;
    this.#slots = [];
    this.#items = [];
    this.#isCleared = false;
    for (const watcher of this.#watchers.values()) {
      if (isCleared) this.#tell(watcher, [], true);
      else this.#tellItems(watcher, slots, items);
    }
  }

  #tellItems(watcher: Watcher, slots: readonly Slot[], items: readonly ChangedKey[]): void {
    const own = items.filter((_item, index) => watcher.slots.has(slots[index]!));
    for (let from = 0; from < own.length; from += CHANGED_KEYS_MAX)
      this.#tell(watcher, own.slice(from, from + CHANGED_KEYS_MAX), false);
  }

  #tell(watcher: Watcher, items: readonly ChangedKey[], isCleared: boolean): void {
    const { member, round } = watcher;
    const message: TrackedChanges = { kind: "trackedChanges", round, seq: ++watcher.seq, isCleared, items };
    this.#ports.send(member, message);
  }

  #rebuildWatched(): void {
    this.#watched = new SlotSet();
    for (const { slots } of this.#watchers.values()) this.#watched.addEvery(slots);
  }
}
