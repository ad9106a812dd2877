// Who loads what: for each key one client at a time has the right to load its value, the others get the value
// when it is there.
//
//   claim --> fresh value there: answered with it
//         \-> nobody loads it: the right, and what is stale
//         \-> somebody does: what is stale at once, or the fresh value as soon as it is stored
//
// What is loaded is to replace just what was there when the right was given: a stale value, or a mark that is
// stored where there is none (`loadPlaceholder` in `../terms.ts`). So it is kept only if nobody has written,
// deleted or invalidated the key since, whichever nodes they asked.
//
// The right ends when anything newer is stored, when it is given back, or when the client's connection ends
// or is silent for a second. Then the next one that waits has it. After a load that failed or found nothing,
// all that wait have it: one after the other, the last would wait for all their loads. Only this node knows
// who has the right: should it fail, another one gives it anew, which costs a load more and never a wrong
// value.
//
// Several clients may load for one placeholder. The first to store wins.

import type { Outbox } from "../cluster/outbox.ts";
import type { ClientHandle, Now } from "../machine.ts";
import type { ClaimReply } from "../messages/replies.ts";
import { ABANDONED_REST_MS, type ClaimRequest, type ReleaseRequest } from "../messages/requests.ts";
import type { Entry } from "../messages/values.ts";
import type { Found } from "../read/reads.ts";
import { isFresh as isFreshAt } from "../store/entry.ts";

/**
 * A client whose connection says nothing for so long has no rights any more; its heartbeats come four times
 * as often.
 */
const SILENCE_MS_MAX = 1_000;
/**
 * Keys that are being loaded. Past it the right of the oldest is forgotten: another client may load the same.
 */
const LOADS_MAX = 100_000;
/** Clients that wait for a value. Past it a claim is told at once that somebody else loads. */
const WAITERS_MAX = 50_000;
/** The longest that a claim may wait, and that a failed load may hold others up. */
const WAIT_MS_MAX = 10_000;

/** The placeholder of an abandoned load is used again for so long: a new one would keep it from storing. */
const ABANDONED_MS = 10_000;

/** What a claim is decided on. */
export interface LoadLeasesParts {
  readonly outbox: Outbox;
  /**
   * Marks a key without a value, and tells the version of the mark; `undefined` when there is a value by now,
   * or it cannot be done.
   */
  mark(key: string, now: Now, then: (version: number | undefined, now: Now) => void): void;
  /**
   * Finds what a read of mode `one` would, stale values included; `undefined` when that cannot be told now.
   */
  find(key: string, now: Now, then: (found: Found | undefined, now: Now) => void): void;
}

interface Waiter {
  readonly client: ClientHandle;
  readonly request: ClaimRequest;
  readonly untilMs: number;
}

interface Load {
  /** Who has the right; `undefined` while nobody does. */
  holder: { readonly client: ClientHandle } | undefined;
  /** The version to replace; 0 while the key is being marked. Without a holder: that of an abandoned load. */
  version: number;
  /** Whether that is a value's version, and not a placeholder's. */
  isRenewal: boolean;
  /** Without a holder the load is forgotten then. Until then a stale value is served, and not renewed. */
  restUntilMs: number;
  readonly waiters: Waiter[];
}

/** See the top of the file. */
export class LoadLeases {
  readonly #parts: LoadLeasesParts;
  readonly #loads = new Map<string, Load>();
  /** When holders and those who wait were heard last. */
  readonly #heardMs = new Map<ClientHandle, number>();
  #waiterCount = 0;

  constructor(parts: LoadLeasesParts) {
    this.#parts = parts;
  }

  /** Keys that are being loaded. */
  get count(): number {
    return this.#loads.size;
  }

  claim(client: ClientHandle, request: ClaimRequest, now: Now): void {
    this.#heardMs.set(client, now.monoMs);
    this.#look(client, request, now);
  }

  #look(client: ClientHandle, request: ClaimRequest, now: Now): void {
    this.#parts.find(request.key, now, (found, at) => this.#decide(client, request, found, at));
  }

  #decide(client: ClientHandle, request: ClaimRequest, found: Found | undefined, now: Now): void {
    const entry = found?.entry;
    const load = this.#loads.get(request.key);
    const isFresh = entry !== undefined && isFreshAt(entry, now.wallMs);
    // The renewal of a value that has gone since cannot be stored.
    const isFree = load === undefined || !this.#isHeld(load, now) || (load.isRenewal && entry === undefined);
    const isTakeover = request.isEarly && request.waitMs > 0 && entry === undefined && load?.version !== 0;
    const isResting = entry !== undefined && load !== undefined && now.monoMs < load.restUntilMs;
    if (isFresh && !(request.isEarly && isFree && !isResting)) {
      this.#answer(client, request, "fresh", entry);
    } else if (found === undefined) {
      // Whoever loads without the right keeps nothing.
      this.#answer(client, request, "taken", undefined);
    } else if ((isFree && !isResting) || isTakeover) {
      this.#grant(client, request, entry, now);
    } else if (entry !== undefined || request.waitMs === 0 || this.#waiterCount >= WAITERS_MAX) {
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
      isRenewal: false,
      restUntilMs: 0,
      waiters: [],
    };
    load.holder = holder;
    load.version = entry?.version ?? (load.isRenewal ? 0 : load.version);
    load.isRenewal = entry !== undefined;
    this.#loads.set(key, load);
    if (this.#loads.size > LOADS_MAX) this.#forgetOldest(now);
    if (load.version > 0) {
      this.#answer(client, request, "yours", entry, load.version);
      return;
    }
    this.#parts.mark(key, now, (version, at) => {
      const isHeld = load.holder === holder;
      if (isHeld && version !== undefined) load.version = version;
      // The client asks again.
      this.#answer(client, request, version === undefined ? "taken" : "yours", undefined, version);
      if (isHeld && version === undefined) this.#end(key, load, at);
    });
  }

  #forgetOldest(now: Now): void {
    const [oldest] = this.#loads;
    if (oldest !== undefined) this.#end(oldest[0], oldest[1], now);
  }

  #answer(
    client: ClientHandle,
    { id, key }: ClaimRequest,
    status: ClaimReply["status"],
    entry: Entry | undefined,
    version = 0,
  ): void {
    const reply: ClaimReply = {
      kind: "claimed",
      id,
      key,
      status,
      found: entry !== undefined,
      format: entry?.format ?? 0,
      value: entry?.value ?? NO_BYTES,
      expiresAt: entry?.expiresAt ?? 0,
      version,
    };
    this.#parts.outbox.reply(client, reply);
  }

  /**
   * A version of the key was stored here: what was being loaded, or something newer. Costs nothing for keys
   * that nobody loads.
   */
  stored(key: string, version: number, now: Now): void {
    const load = this.#loads.size === 0 ? undefined : this.#loads.get(key);
    // While the key is being marked that is what was stored, or the mark fails.
    if (load === undefined || load.version === 0 || version <= load.version) return;
    load.restUntilMs = 0;
    this.#end(key, load, now);
  }

  release(client: ClientHandle, { key, version, restMs }: ReleaseRequest, now: Now): void {
    const load = this.#loads.get(key);
    if (load?.holder?.client !== client || load.version !== version) return;
    const isPlaceholderUnused = !load.isRenewal && restMs > 0;
    if (isPlaceholderUnused && restMs === ABANDONED_REST_MS) {
      load.holder = undefined;
      load.restUntilMs = now.monoMs + ABANDONED_MS;
      this.#retry(load, now);
    } else if (isPlaceholderUnused && load.waiters.length > 0) {
      this.#grantToAll(load);
    } else {
      load.restUntilMs = load.isRenewal ? now.monoMs + Math.min(restMs, WAIT_MS_MAX) : 0;
      this.#end(key, load, now);
    }
  }

  #grantToAll(load: Load): void {
    const waiters = load.waiters.splice(0);
    this.#waiterCount -= waiters.length;
    load.holder = { client: waiters[0]!.client }; // there is one
    for (const { client, request } of waiters)
      this.#answer(client, request, "yours", undefined, load.version);
  }

  /** The holder has no right any more: those who wait are decided on anew, the first of them first. */
  #end(key: string, load: Load, now: Now): void {
    load.holder = undefined;
    load.version = 0;
    if (load.waiters.length > 0) this.#retry(load, now);
    if (load.holder === undefined && load.waiters.length === 0 && load.restUntilMs <= now.monoMs)
      this.#loads.delete(key);
  }

  #retry(load: Load, now: Now): void {
    const waiters = load.waiters.splice(0);
    this.#waiterCount -= waiters.length;
    for (const { client, request, untilMs } of waiters) {
      this.#look(client, { ...request, waitMs: Math.max(0, untilMs - now.monoMs) }, now);
    }
  }

  /** Something came on the client's connection. */
  heard(client: ClientHandle, now: Now): void {
    if (this.#heardMs.has(client)) this.#heardMs.set(client, now.monoMs);
  }

  /** The client's connection has ended. */
  closed(client: ClientHandle, now: Now): void {
    if (!this.#heardMs.delete(client)) return;
    for (const [key, load] of this.#loads) {
      for (let index = load.waiters.length - 1; index >= 0; index--) {
        if (load.waiters[index]!.client !== client) continue;
        load.waiters.splice(index, 1);
        this.#waiterCount--;
      }
      if (load.holder?.client === client) this.#end(key, load, now);
    }
  }

  /** Ends the rights of the silent, and the waits that are over. To be called every so often. */
  tick(now: Now): void {
    if (this.#loads.size === 0) return;
    for (const [key, load] of this.#loads) {
      // A silent holder keeps its right while no other client wants it.
      const isDue = load.waiters.length > 0 || (load.holder === undefined && load.restUntilMs <= now.monoMs);
      if (isDue && !this.#isHeld(load, now)) this.#end(key, load, now);
      while (load.waiters[0] !== undefined && load.waiters[0].untilMs <= now.monoMs) {
        const { client, request } = load.waiters.shift()!;
        this.#waiterCount--;
        this.#answer(client, request, "taken", undefined);
      }
    }
  }
}

const NO_BYTES = new Uint8Array(0);
