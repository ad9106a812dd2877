// Stampede protection (single-flight): one client at a time holds the lease to load a key, and the others get
// the value once it is stored.
//
// A client that asks for the lease (a *claim*) gets:
// - the value, if it is fresh;
// - otherwise the lease, if it is free, and the stale value if there is one;
// - otherwise the stale value (stale-while-revalidate). If there is none, the client waits for the load.
//
// The loaded value is stored by compare-and-set on the version at the time of the grant: that of the stale
// value, or of a placeholder written for a missing key (`loadPlaceholder` in `../entry-metadata.ts`). So a
// write, delete or invalidation during the load wins, whichever node coordinated it.
//
// The lease ends when a newer version is stored, when the client releases it, or when its connection closes
// or is silent for a second. The lease then passes to the next waiter. One exception to the single holder: if
// a load fails or finds nothing, all waiters get the lease at once, so that they do not load one after
// another. The first to store a value wins. Leases are not replicated. If this node fails, another node
// grants a new lease, which costs an extra load but never a wrong value. A node without a copy of the key
// would not see the load end, so it grants every claim.

import type { Outbox } from "../cluster/outbox.ts";
import { PROTOCOL_3 } from "../messages/protocol.ts";
import type { ClaimReply } from "../messages/replies.ts";
import { ABANDONED_REST_MS, type ClaimRequest, type ReleaseRequest } from "../messages/requests.ts";
import type { Entry } from "../messages/values.ts";
import type { Found } from "../read/reads.ts";
import { hasLongHeader } from "../shared/entry-metadata.ts";
import type { ClientHandle, Now } from "../state-machine.ts";
import { isFresh as isFreshAt } from "../store/entry.ts";

/** A client that sends nothing for this long (four heartbeats) can lose its load lease to another client. */
const SILENCE_MS_MAX = 1_000;
/** Bound on keys being loaded. Past it the oldest lease is dropped, so a key may be loaded twice. */
const LOADS_MAX = 100_000;
/** Bound on clients waiting for a load. Past it a client is told at once that the lease is taken. */
const WAITERS_MAX = 50_000;
/** The longest that a client may wait for another's load, and the longest backoff after a failed load. */
const WAIT_MS_MAX = 10_000;

/**
 * If a client stops waiting for its loader, the key's load placeholder is reused for this long instead of
 * being replaced. The loader may still finish, and its compare-and-set needs that placeholder's version.
 */
const ABANDONED_MS = 10_000;

/** The version of a stored placeholder. `refused`: the key has a value by now, or the write has failed. */
export type PlaceholderResult = number | "refused" | "noQuorum";

export interface LoadLeasesParts {
  readonly outbox: Outbox;
  isReplica(key: string): boolean;
  /** Writes a load placeholder for a missing key. */
  writePlaceholder(key: string, now: Now, then: (result: PlaceholderResult, now: Now) => void): void;
  /** Reads the key from one replica, even if its value is stale. `then` gets `undefined` on failure. */
  find(key: string, now: Now, then: (found: Found | undefined, now: Now) => void): void;
}

interface Waiter {
  readonly client: ClientHandle;
  readonly request: ClaimRequest;
  readonly untilMs: number;
}

interface Load {
  /** The lease holder; `undefined` while the lease is free. */
  holder: { readonly client: ClientHandle } | undefined;
  /**
   * The version on which the loaded value is stored by compare-and-set: that of the key's old value, or of
   * the load placeholder if the key was missing. 0 until that placeholder is written. If the holder abandons
   * the load, the next holder reuses the placeholder and its version.
   */
  version: number;
  /** Whether the load refreshes an existing value, as opposed to replacing a placeholder. */
  isRefresh: boolean;
  /** After a failed refresh, no lease is granted until this time. An unused `Load` is kept until then. */
  backoffUntilMs: number;
  waiters: Waiter[];
}

/** Grants load leases, and queues the clients that wait for a loaded value. */
export class LoadLeases {
  readonly #parts: LoadLeasesParts;
  readonly #loads = new Map<string, Load>();
  /** When each holder or waiter last sent a message. */
  readonly #heardMs = new Map<ClientHandle, number>();
  /** The connected clients of the previous release. */
  readonly #outdated = new Set<ClientHandle>();
  #waiterCount = 0;

  constructor(parts: LoadLeasesParts) {
    this.#parts = parts;
  }

  get count(): number {
    return this.#loads.size;
  }

  /** Whether a client holds the key's lease. */
  isLoading(key: string): boolean {
    return this.#loads.get(key)?.holder !== undefined;
  }

  opened(client: ClientHandle, protocol: number): void {
    if (protocol < PROTOCOL_3) this.#outdated.add(client);
  }

  claim(client: ClientHandle, request: ClaimRequest, now: Now): void {
    this.#heardMs.set(client, now.monoMs);
    this.#readAndDecide(client, request, now);
  }

  #readAndDecide(client: ClientHandle, request: ClaimRequest, now: Now): void {
    this.#parts.find(request.key, now, (found, at) => this.#decide(client, request, found, at));
  }

  #decide(client: ClientHandle, request: ClaimRequest, found: Found | undefined, now: Now): void {
    const entry = found?.entry;
    const load = this.#loads.get(request.key);
    const isFresh = entry !== undefined && isFreshAt(entry, now.wallMs);
    // The lease also counts as free if the value being refreshed was deleted, because the holder's
    // compare-and-set will fail.
    const isFree = load === undefined || !this.#isHeld(load, now) || (load.isRefresh && entry === undefined);
    const isTakeover = request.isEarly && request.waitMs > 0 && entry === undefined && load?.version !== 0;
    const isBackingOff = entry !== undefined && load !== undefined && now.monoMs < load.backoffUntilMs;
    if (entry !== undefined && hasLongHeader(entry) && this.#outdated.has(client)) {
      // The client would take the entry for a cached miss. After this failure it runs its loader.
      this.#parts.outbox.reply(client, { ...TOO_MANY_TAGS, id: request.id });
    } else if (isFresh && !(request.isEarly && isFree && !isBackingOff)) {
      this.#answer(client, request, "fresh", entry);
    } else if (found === undefined) {
      // This node may be cut off. If no other can read the key either, the client loads without a lease.
      this.#parts.outbox.reply(client, { ...NO_QUORUM, elsewhere: true, id: request.id });
    } else if ((isFree && !isBackingOff) || isTakeover) {
      this.#grant(client, request, entry, now);
    } else if (entry !== undefined || request.waitMs === 0) {
      this.#answer(client, request, "taken", entry);
    } else if (this.#waiterCount >= WAITERS_MAX) {
      this.#parts.outbox.overflows.add("loadWaiters");
      this.#answer(client, request, "taken", entry);
    } else {
      const untilMs = now.monoMs + Math.min(request.waitMs, WAIT_MS_MAX);
      this.#waiterCount++;
      load!.waiters.push({ client, request, untilMs });
    }
  }

  #isHeld({ holder }: Load, now: Now): boolean {
    return holder !== undefined && now.monoMs - (this.#heardMs.get(holder.client) ?? 0) <= SILENCE_MS_MAX;
  }

  #grant(client: ClientHandle, request: ClaimRequest, entry: Entry | undefined, now: Now): void {
    const { key } = request;
    const holder = { client };
    const load = this.#loads.get(key) ?? {
      holder,
      version: 0,
      isRefresh: false,
      backoffUntilMs: 0,
      waiters: [],
    };
    load.holder = holder;
    load.version = entry?.version ?? (load.isRefresh ? 0 : load.version);
    load.isRefresh = entry !== undefined;
    if (this.#parts.isReplica(key)) this.#loads.set(key, load);
    if (this.#loads.size > LOADS_MAX) {
      this.#parts.outbox.overflows.add("loads");
      this.#end(...this.#loads.entries().next().value!, now); // the oldest
    }
    if (load.version > 0) {
      this.#answer(client, request, "yours", entry, load.version);
      return;
    }
    this.#parts.writePlaceholder(key, now, (result, at) => {
      const version = typeof result === "number" ? result : undefined;
      const isHeld = load.holder === holder;
      if (isHeld && version !== undefined) load.version = version;
      // After "taken" the client asks again. After a failure it runs its loader at once.
      if (result === "noQuorum") this.#parts.outbox.reply(client, { ...NO_QUORUM, id: request.id });
      else this.#answer(client, request, version === undefined ? "taken" : "yours", undefined, version);
      if (isHeld && version === undefined) this.#end(key, load, at);
    });
  }

  #answer(
    client: ClientHandle,
    { id, key }: ClaimRequest,
    status: ClaimReply["status"],
    entry: Entry | undefined,
    version = 0,
  ): void {
    this.#parts.outbox.reply(client, {
      kind: "claimed",
      id,
      key,
      status,
      found: entry !== undefined,
      format: entry?.format ?? 0,
      value: entry?.value ?? NO_BYTES,
      expiresAt: entry?.expiresAt ?? 0,
      version,
    });
  }

  /**
   * Ends the key's load when this node stores a newer version: the loaded value, or another write. Cheap for
   * keys that are not being loaded.
   */
  stored(key: string, version: number, now: Now): void {
    const load = this.#loads.size === 0 ? undefined : this.#loads.get(key);
    // Version 0 means that the load placeholder is still being written. `#grant` handles that write's result.
    if (load === undefined || load.version === 0 || version <= load.version) return;
    load.backoffUntilMs = 0;
    this.#end(key, load, now);
  }

  release(client: ClientHandle, { key, version, restMs }: ReleaseRequest, now: Now): void {
    const load = this.#loads.get(key);
    if (load?.holder?.client !== client || load.version !== version) return;
    const isPlaceholderUnused = !load.isRefresh && restMs > 0;
    if (isPlaceholderUnused && restMs === ABANDONED_REST_MS) {
      load.holder = undefined;
      load.backoffUntilMs = now.monoMs + ABANDONED_MS;
      this.#retry(load, now);
    } else if (isPlaceholderUnused && load.waiters.length > 0) {
      this.#grantToAll(load);
    } else {
      load.backoffUntilMs = load.isRefresh ? now.monoMs + Math.min(restMs, WAIT_MS_MAX) : 0;
      this.#end(key, load, now);
    }
  }

  #grantToAll(load: Load): void {
    const waiters = load.waiters.splice(0);
    this.#waiterCount -= waiters.length;
    load.holder = { client: waiters[0]!.client }; // the caller checked that there is a waiter
    for (const { client, request } of waiters)
      this.#answer(client, request, "yours", undefined, load.version);
  }

  /** Revokes the lease and re-evaluates the waiters' claims, in arrival order. */
  #end(key: string, load: Load, now: Now): void {
    load.holder = undefined;
    load.version = 0;
    if (load.waiters.length > 0) this.#retry(load, now);
    if (load.holder === undefined && load.waiters.length === 0 && load.backoffUntilMs <= now.monoMs)
      this.#loads.delete(key);
  }

  #retry(load: Load, now: Now): void {
    const waiters = load.waiters.splice(0);
    this.#waiterCount -= waiters.length;
    for (const { client, request, untilMs } of waiters) {
      this.#readAndDecide(client, { ...request, waitMs: Math.max(0, untilMs - now.monoMs) }, now);
    }
  }

  /** Renews the client's leases: a message arrived on its connection. */
  heard(client: ClientHandle, now: Now): void {
    if (this.#heardMs.has(client)) this.#heardMs.set(client, now.monoMs);
  }

  closed(client: ClientHandle, now: Now): void {
    this.#outdated.delete(client);
    if (!this.#heardMs.delete(client)) return;
    for (const [key, load] of this.#loads) {
      const staying = load.waiters.filter((waiter) => waiter.client !== client);
      this.#waiterCount -= load.waiters.length - staying.length;
      load.waiters = staying;
      if (load.holder?.client === client) this.#end(key, load, now);
    }
  }

  /** Revokes the leases of silent clients and times out expired waits. Called periodically. */
  tick(now: Now): void {
    if (this.#loads.size === 0) return;
    for (const [key, load] of this.#loads) {
      // An unresponsive client loses its load lease only if another client is waiting for the key.
      const isDue =
        load.waiters.length > 0 || (load.holder === undefined && load.backoffUntilMs <= now.monoMs);
      if (isDue && !this.#isHeld(load, now)) this.#end(key, load, now);
      // No load has begun yet. "taken" would hide from the waiters that the cache is not answering.
      if (load.holder !== undefined && load.version === 0) continue;
      while (load.waiters[0] !== undefined && load.waiters[0].untilMs <= now.monoMs) {
        const { client, request } = load.waiters.shift()!;
        this.#waiterCount--;
        this.#answer(client, request, "taken", undefined);
      }
    }
  }
}

const NO_QUORUM = Object.freeze({
  kind: "failed",
  code: "ERR_NO_QUORUM",
  message: "Too few replicas of the key can be reached",
  applied: "no",
  elsewhere: false,
} as const);

const TOO_MANY_TAGS = Object.freeze({
  ...NO_QUORUM,
  code: "ERR_UNSUPPORTED",
  message: "The entry has more tags than this client can read: upgrade the client",
} as const);

const NO_BYTES = new Uint8Array(0);
