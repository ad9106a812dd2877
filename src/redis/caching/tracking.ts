// Client-side caching (CLIENT TRACKING): sends invalidation messages when any client, on any node, changes a
// cached key. `slot-subscriptions.ts` receives the changes, `tracking-table.ts` records which client read
// which key, and this file notifies the clients.
//
// Guarantee: a client never keeps a stale value indefinitely. An invalidation never overtakes the reply that
// it invalidates. If this node cannot subscribe to a key's changes, it invalidates the key right after the
// read. If changes may have been missed, the client is told to flush its cache (`null` in place of keys).
// Spurious invalidations are possible.
//
// A client tracks either the keys it has read, or (BCAST) every key that begins with one of its prefixes. As
// in Redis, BCAST covers all databases: the tracking connection is often not the one that reads.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { isShortenedKey, parseStoredKey } from "../../base/keys/redis-key-encoding.ts";
import type { ChangedKey } from "../../core/messages/redis-server.ts";
import type { Change, ReadMode } from "../../core/messages/values.ts";
import { storedKeyOf } from "../../io/long-redis-keys.ts";
import { clearTimeout, queueMicrotask, setTimeout } from "../../io/time/real-timers.ts";
import type { Answer, CoreKeyspace, Keyspace, Waiter, Wanted } from "../keyspace/keyspace.ts";
import { PushReply, type Reply } from "../protocol/reply.ts";
import { byteText, keyBytes } from "../protocol/values.ts";
import { isSubscriber, type Session, type Tracking } from "../session/session.ts";
import type { SlotWatch } from "./slot-subscriptions.ts";
import { READS_MAX, ReadTable } from "./tracking-table.ts";

/** Limit on the BCAST prefixes of one tracking connection; more are refused. */
export const PREFIXES_MAX = 1_000;
/** Keys per invalidation message. */
const KEYS_PER_PUSH = 1_000;
/**
 * Minimum interval between messages that tell clients to flush their caches. Without it, clearing the whole
 * cluster would send one such message per slot.
 */
const FLUSH_MS = 50;
/** Delay between attempts to subscribe to all slots for BCAST. */
const BROADCAST_RETRY_MS = 500;
/** How many recent writes to remember for NOLOOP clients, which want no invalidation of their own writes. */
const OWN_WRITES_MAX = 10_000;
/** The channel on which a RESP2 connection receives invalidations. */
const CHANNEL = "__redis__:invalidate";

export interface TrackerPorts {
  readonly keyspace: CoreKeyspace;
  session(id: number): Session | undefined;
  /** The client ID that this Redis server puts on its writes. Used to recognize them in notifications. */
  readonly clientId: number;
  /** Called for each key that the full table of reads drops. */
  onOverflow(): void;
}

/** Keeps the tracking connections and sends them invalidation messages. */
export class Tracker {
  /** This node's subscriptions to key changes. Public, so that `redis-server.ts` can pass it messages. */
  readonly watch: SlotWatch;
  readonly #ports: TrackerPorts;
  readonly #sessions = new Map<number, Session>();
  readonly #broadcasts = new Set<Session>();
  readonly #table: ReadTable;
  readonly #ownWrites = new Map<number, number>();
  /** Invalidations to send in the next microtask, by connection ID. */
  #stale = new Map<number, Set<string>>();
  #flushTimer: NodeJS.Timeout | undefined;
  #isFlushDue = false;
  #broadcastTimer: NodeJS.Timeout | undefined;

  /** @param watchWith Creates the `SlotWatch`, which must report key changes to `listener`. */
  constructor(
    ports: TrackerPorts,
    watchWith: (listener: { onChanged(items: readonly ChangedKey[]): void; onLost(): void }) => SlotWatch,
  ) {
    this.#ports = ports;
    this.#table = new ReadTable((reader, key) => this.#note(reader, key), READS_MAX, ports.onOverflow);
    this.watch = watchWith({ onChanged: (items) => this.#onChanged(items), onLost: () => this.#onLost() });
  }

  /** The tracking statistics that INFO reports. */
  get counts(): Readonly<Record<"clients" | "keys" | "reads" | "prefixes", number>> {
    const prefixes = new Set([...this.#broadcasts].flatMap((session) => session.tracking?.prefixes ?? []));
    const { keys, reads } = this.#table;
    return { clients: this.#sessions.size, keys, reads, prefixes: prefixes.size };
  }

  /** Enables tracking for a connection. In BCAST mode, resolves after subscribing to all slots. */
  async turnOn(session: Session, tracking: Tracking): Promise<void> {
    session.tracking = tracking;
    this.#sessions.set(session.id, session);
    this.watch.start();
    if (!tracking.isBroadcast) return;
    this.#broadcasts.add(session);
    if (!(await this.watch.watchAll())) this.#broadcastLater();
  }

  /** Turns tracking off, on request or because the connection has closed. */
  turnOff(session: Session): void {
    session.tracking = undefined;
    this.#broadcasts.delete(session);
    if (!this.#sessions.delete(session.id) || this.#sessions.size > 0) return;
    this.watch.stop();
    this.#table.clear();
    this.#ownWrites.clear();
  }

  close(): void {
    for (const session of [...this.#sessions.values()]) this.turnOff(session);
    clearTimeout(this.#flushTimer);
    clearTimeout(this.#broadcastTimer);
  }

  /** Returns the keyspace in which to run a command, wrapped if CLIENT TRACKING must record its accesses. */
  keyspaceOf(session: Session, reads: boolean): Keyspace {
    const { tracking } = session;
    if (tracking === undefined) return this.#ports.keyspace;
    const { isBroadcast, isOptIn, isOptOut, isExcepted, skipsOwn } = tracking;
    const isWanted = isOptIn ? isExcepted : !(isOptOut && isExcepted);
    const tracksReads = reads && isWanted && !isBroadcast;
    return tracksReads || skipsOwn
      ? new TrackedKeyspace(this, this.#ports.keyspace, session, tracksReads)
      : this.#ports.keyspace;
  }

  /** Runs a client's read and records the key, so that the client gets an invalidation when it changes. */
  read(session: Session, qualified: string, read: (ended: (version: number) => void) => void): void {
    const key = storedKeyOf(qualified);
    const slot = slotOfKey(key);
    const begin = (isCovered: boolean): void => {
      const begun = this.#table.begin(session.id, key, qualified);
      read((version) => this.#table.end(session.id, key, { read: begun, version, isCovered }));
    };
    if (this.watch.isWatched(slot)) begin(true);
    else void this.watch.watch(slot).then(begin);
  }

  /** Records which NOLOOP connection made a write, so that it gets no invalidation for its own write. */
  noteOwnWrite(session: Session, opSeq: number): void {
    this.#ownWrites.set(opSeq, session.id);
    if (this.#ownWrites.size > OWN_WRITES_MAX) this.#ownWrites.delete(this.#ownWrites.keys().next().value!);
  }

  #onChanged(items: readonly ChangedKey[]): void {
    for (const { key, version, opClient, opSeq } of items) {
      const except = opClient === this.#ports.clientId ? this.#ownWrites.get(opSeq) : undefined;
      this.#table.changed(key, version, except);
      if (this.#broadcasts.size > 0) this.#broadcast(key, except);
    }
  }

  #broadcast(key: string, except: number | undefined): void {
    const parsed = parseStoredKey(key);
    const text = byteText(parsed.key);
    // Only the start of a very long key is known here. If `prefix` begins with that start, assume a match.
    const matches = (prefix: string): boolean =>
      text.startsWith(prefix) || (parsed.isShortened && prefix.startsWith(text));
    for (const session of this.#broadcasts) {
      if (session.id === except) continue;
      if (session.tracking?.prefixes.some(matches)) this.#note(session.id, key);
    }
  }

  #note(reader: number, key: string): void {
    if (this.#stale.size === 0) queueMicrotask(() => this.#sendInvalidations());
    const keys = this.#stale.get(reader);
    if (keys === undefined) this.#stale.set(reader, new Set([key]));
    else keys.add(key);
  }

  #sendInvalidations(): void {
    const stale = this.#stale;
    this.#stale = new Map();
    for (const [id, keys] of stale) {
      const session = this.#sessions.get(id);
      if (session === undefined) continue;
      // An invalidation must name the full key. If only a shortened form is known, flush the client's cache.
      if ([...keys].some(isShortenedKey)) {
        this.#push(session, null);
        continue;
      }
      const all = [...keys].map(keyBytes);
      for (let from = 0; from < all.length; from += KEYS_PER_PUSH)
        this.#push(session, all.slice(from, from + KEYS_PER_PUSH));
    }
  }

  #onLost(): void {
    if (this.#flushTimer !== undefined) {
      this.#isFlushDue = true;
      return;
    }
    this.#flushAll();
    this.#flushTimer = setTimeout(() => {
      this.#flushTimer = undefined;
      if (!this.#isFlushDue) return;
      this.#isFlushDue = false;
      this.#onLost();
    }, FLUSH_MS);
  }

  #flushAll(): void {
    this.#table.clear();
    for (const session of this.#sessions.values()) this.#push(session, null);
    if (this.#broadcasts.size > 0 && !this.watch.isWatchingAll) void this.#broadcastAgain();
  }

  /** Resubscribes to all hash slots. BCAST clients may have missed changes, so their caches are flushed. */
  async #broadcastAgain(): Promise<void> {
    const isWatching = await this.watch.watchAll();
    for (const session of this.#broadcasts) this.#push(session, null);
    if (!isWatching) this.#broadcastLater();
  }

  /** Schedules a retry of the subscription to all hash slots, after some node did not confirm it. */
  #broadcastLater(): void {
    this.#broadcastTimer ??= setTimeout(() => {
      this.#broadcastTimer = undefined;
      if (this.#broadcasts.size > 0) void this.#broadcastAgain();
    }, BROADCAST_RETRY_MS);
  }

  /** Sends an invalidation after all pending replies. If it overtook one, the client could cache old data. */
  #push(session: Session, keys: readonly Uint8Array[] | null): void {
    session.afterRunning(() => {
      const { tracking } = session;
      if (tracking === undefined) return;
      const target = tracking.redirect === 0 ? session : this.#ports.session(tracking.redirect);
      if (target === undefined) {
        if (!tracking.isRedirectBroken && session.protocol === 3)
          session.push(new PushReply(["tracking-redir-broken", tracking.redirect]));
        tracking.isRedirectBroken = true;
      } else if (target.protocol === 3) target.push(new PushReply(["invalidate", keys as Reply]));
      else if (tracking.redirect !== 0 && isSubscriber(target))
        target.push(new PushReply(["message", CHANNEL, keys as Reply]));
    });
  }
}

/** Wraps the keyspace to track the reads and writes of one command. */
class TrackedKeyspace implements Keyspace {
  readonly isPrivateView = false;
  readonly #tracker: Tracker;
  readonly #inner: CoreKeyspace;
  readonly #session: Session;
  readonly #tracksReads: boolean;

  constructor(tracker: Tracker, inner: CoreKeyspace, session: Session, tracksReads: boolean) {
    this.#tracker = tracker;
    this.#inner = inner;
    this.#session = session;
    this.#tracksReads = tracksReads;
  }

  get(key: string, want: Wanted, waiter: Waiter, read?: ReadMode): void {
    if (!this.#tracksReads) {
      this.#inner.get(key, want, waiter, read);
      return;
    }
    this.#tracker.read(this.#session, key, (ended) => {
      // Read the whole entry, to get its version.
      const wanted = want === "value" ? "entry" : want;
      const settle = (answer: Answer): void => {
        ended(answer.kind === "got" && answer.found ? answer.version : 0);
        waiter.settle(answer);
      };
      this.#inner.get(key, wanted, { settle }, read);
    });
  }

  write(key: string, change: Change, waiter: Waiter): void {
    const opSeq = this.#inner.write(key, change, waiter);
    if (this.#session.tracking?.skipsOwn) this.#tracker.noteOwnWrite(this.#session, opSeq);
  }
}
