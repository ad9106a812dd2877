// Values that are loaded when the cache does not have them: once in the whole cluster, whoever asks.
//
//   read --> fresh: done
//        \-> not there: claim --> fresh by now: done
//                             \-> the right to load it: load, answer, keep it in the cache
//                             \-> another client loads it: claim again, until it is there
//
// What is stale is answered at once in all of these, and renewed behind the caller's back. The application
// outlives the cache: where that gives no answer in time the value is loaded here and not kept.
//
// All callers of one key in this process share one flight. Whoever joins it late may know of a change since
// it asked for the value. So they take what it brings only if the cache has kept it, which it does where
// nothing newer has come. Otherwise they ask again.

import { CacheError } from "../../base/errors.ts";
import type { ClaimReply } from "../../core/messages/replies.ts";
import type { ClaimRequest } from "../../core/messages/requests.ts";
import type { Change, ValueFormat } from "../../core/messages/values.ts";
import { withoutTerms } from "../../core/terms.ts";
import type { CallReply, CallRequest, Claimed } from "../client-machine.ts";
import type { LoadStats } from "./load-stats.ts";

/**
 * How long a claim waits at the node for another client's load: the first one, and the longest. Each waits
 * twice as long as the one before, so that a slow cluster is asked less.
 */
const WAIT_MS_MIN = 50;
const WAIT_MS_MAX = 400;
/**
 * How long another client's load is waited for in all, where nothing says how long a load may take. Then this
 * process loads as well.
 */
const OTHERS_MS_MAX = 30_000;
/** After a load that failed nobody tries again for so long, as long as there is something stale to serve. */
const REST_MS = 500;
/** Then whoever was given something stale sees to it once more, for it may be long until somebody asks. */
const AGAIN_MS = 600;

/** What `load` is given. */
export interface LoadContext<T> {
  readonly key: string;
  /** Aborts when nobody waits for the value any more, or the load takes longer than `loadTimeout`. */
  readonly signal: AbortSignal;
  /** The last value, when it is not fresh any more and still there. */
  readonly stale: T | undefined;
}

/** A loaded value, and what it is to be kept with. */
export interface LoadedValue {
  readonly value: unknown;
  /** 0 for no expiry. */
  readonly ttlMs: number;
  readonly staleMs: number;
  readonly tags: readonly string[];
  readonly isPinned: boolean;
  /** For how long "there is none" is remembered, when the value is `undefined`; 0 for not at all. */
  readonly emptyMs: number;
}

/** What one caller wants. */
export interface LoadPlan {
  readonly key: string;
  /** How long the cache may take to answer a question; then the value is loaded without it. */
  readonly timeoutMs: number;
  /** 0 for no limit. */
  readonly loadTimeoutMs: number;
  /** Runs the caller's function, and completes what it returned by the options of the call. */
  load(context: LoadContext<unknown>): Promise<LoadedValue>;
  /**
   * Reads the value, for callers who may load nothing. Left out where a read has just found none; then
   * somebody has counted that as well.
   */
  read?(): Promise<{ readonly value: unknown } | undefined>;
  /** Reads with a quorum, for clients that do: a claim is answered by one replica, which may be cut off. */
  confirm?(): Promise<{ readonly value: unknown } | undefined>;
}

/** A value as it is kept. */
interface Kept {
  readonly value: Uint8Array;
  readonly format: ValueFormat;
  /** 0 for no expiry. */
  readonly ttlMs: number;
}

/** The cache as the loader sees it. */
export interface LoaderPorts {
  /** @param timeoutMs the client's unless given */
  call(request: CallRequest, timeoutMs?: number): Promise<CallReply>;
  /** Gives a right to load back, however much there is to do. Nobody waits for it. */
  release(request: Extract<CallRequest, { kind: "release" }>): void;
  /** Whether the node keeps the key: then it sees by itself that a value was stored. */
  keeps(address: string, key: string): boolean;
  /** @throws {CacheError} when the bytes are no value */
  decode(reply: Pick<ClaimReply, "found" | "format" | "value">): { readonly value: unknown } | undefined;
  /** The value as it is kept. `loadMs`: what it took to load. `since`: the version that it is to replace. */
  encode(loaded: LoadedValue, loadMs: number, since: number): Kept;
  nowMs(): number;
  /** The cluster's wall time. */
  wallMs(): number;
  /** Resolves after so long; rejects when the signal aborts. */
  pause(ms: number, signal: AbortSignal): Promise<void>;
  /** Runs it after so long, unless the process has ended before. */
  later(ms: number, run: () => void): void;
  readonly stats: LoadStats;
}

/** One value on its way, for all in this process that wait for it. */
interface Flight {
  /** What callers get: as soon as there is something to answer, be it stale. */
  readonly value: Promise<unknown>;
  readonly abort: AbortController;
  waiting: number;
  /** Has been answered: what is left to do goes on without anybody waiting. */
  isAnswered: boolean;
  /** When the cache, or the source, was asked for what it brings. */
  askedMs: number;
  /** Whether that was in the cache, and fresh. */
  isHit: boolean;
  /** Whether it was current as it arrived, too. */
  isCurrent: Promise<boolean> | boolean;
}

/** See the top of the file. */
export class Loader {
  readonly #ports: LoaderPorts;
  /** Those that have not been answered. */
  readonly #flights = new Map<string, Flight>();
  /** Keys that are being renewed behind everybody's back, and those that will be looked at again. */
  readonly #renewing = new Set<string>();
  readonly #again = new Set<string>();

  constructor(ports: LoaderPorts) {
    this.#ports = ports;
  }

  /** Whether the value is on its way already. */
  isFetching(key: string): boolean {
    return this.#flights.has(key);
  }

  /**
   * The value that a read did not find, or would not find: from the cache after all, or loaded. Rejects with
   * what `load` rejects with, or the signal's reason.
   *
   * @param sinceMs when the caller asked for it
   */
  async fetch(plan: LoadPlan, signal?: AbortSignal, sinceMs = this.#ports.nowMs()): Promise<unknown> {
    const flight = this.#flights.get(plan.key) ?? this.#begin(plan);
    const value = await this.#join(flight, signal);
    const isCurrent = flight.askedMs >= sinceMs || (await flight.isCurrent);
    if (!isCurrent) return this.fetch(plan, signal, sinceMs);
    if (plan.read !== undefined) this.#ports.stats.read(flight.isHit);
    return value;
  }

  /** Loads anew what is still fresh, behind everybody's back. Does nothing while that is under way. */
  renew(plan: LoadPlan): void {
    void this.#renew(plan, true);
  }

  async #renew(plan: LoadPlan, isEarly: boolean): Promise<void> {
    const { key } = plan;
    if (this.#renewing.has(key) || this.#flights.has(key)) return;
    this.#renewing.add(key);
    try {
      const claimed = await this.#claim({ key, isEarly, waitMs: 0 });
      if (claimed instanceof CacheError || claimed.status !== "yours") return;
      await this.#loadAndKeep(plan, new AbortController(), claimed);
    } catch {
      // It is counted, and there is a value still.
    } finally {
      this.#renewing.delete(key);
    }
  }

  /** Somebody was given something stale, and it may not be renewed by now. */
  #lookAgain(plan: LoadPlan): void {
    const { key } = plan;
    if (this.#again.has(key)) return;
    this.#again.add(key);
    this.#ports.later(AGAIN_MS, () => {
      this.#again.delete(key);
      void this.#renew(plan, false);
    });
  }

  #begin(plan: LoadPlan): Flight {
    let resolve!: (value: unknown) => void;
    let reject!: (error: unknown) => void;
    const value = new Promise<unknown>((...both) => {
      [resolve, reject] = both;
    });
    const begun = { waiting: 0, isAnswered: false, askedMs: 0, isHit: false, isCurrent: false };
    const flight: Flight = { value, abort: new AbortController(), ...begun };
    this.#flights.set(plan.key, flight);
    const end = (settle: (outcome: unknown) => void) => (outcome: unknown) => {
      if (!flight.isAnswered) this.#flights.delete(plan.key);
      flight.isAnswered = true;
      settle(outcome);
    };
    const answer = end(resolve);
    this.#run(plan, flight, answer).then(answer, end(reject));
    return flight;
  }

  async #join(flight: Flight, signal: AbortSignal | undefined): Promise<unknown> {
    signal?.throwIfAborted();
    flight.waiting++;
    try {
      return await (signal === undefined ? flight.value : unlessAborted(flight.value, signal));
    } finally {
      flight.waiting--;
      if (flight.waiting === 0 && !flight.isAnswered) flight.abort.abort(signal?.reason);
    }
  }

  /** Resolves to the value; what is stale goes to `answer` as soon as it is known. */
  async #run(plan: LoadPlan, flight: Flight, answer: (stale: unknown) => void): Promise<unknown> {
    const { key, timeoutMs, loadTimeoutMs } = plan;
    const { nowMs, stats, decode } = this.#ports;
    const untilMs = nowMs() + (loadTimeoutMs === 0 ? OTHERS_MS_MAX : loadTimeoutMs);
    let waitMs = WAIT_MS_MIN;
    while (!flight.abort.signal.aborted && nowMs() < untilMs) {
      flight.askedMs = nowMs();
      // While it waits for another client's load it is not the cache that is slow.
      const claimed = await this.#claim({ key, isEarly: false, waitMs }, timeoutMs + waitMs);
      waitMs = Math.min(WAIT_MS_MAX, 2 * waitMs);
      if (claimed instanceof CacheError) {
        const mayRead = claimed.code === "ERR_UNSUPPORTED" || claimed.code === "ERR_FORBIDDEN";
        const read = mayRead ? await plan.read?.() : undefined;
        flight.isHit = read !== undefined;
        if (read !== undefined) return read.value;
        if (claimed.code === "ERR_UNSUPPORTED") return this.#loadAndSet(plan, flight);
        break;
      }
      const { status } = claimed;
      const held = decode(claimed);
      if (status === "fresh" && plan.confirm !== undefined) {
        const confirmed = await plan.confirm();
        flight.isHit = confirmed !== undefined;
        if (confirmed === undefined) break;
        return confirmed.value;
      }
      flight.isHit = status === "fresh";
      if (status === "fresh") return held?.value;
      if (held !== undefined) {
        stats.staleTotal++;
        answer(held.value);
        if (status === "taken") this.#lookAgain(plan);
        else await this.#loadAndKeep(plan, flight.abort, claimed).catch(() => this.#lookAgain(plan));
        return held.value;
      }
      if (status === "yours") {
        flight.askedMs = nowMs();
        const { value, isKept } = await this.#loadAndKeep(plan, flight.abort, claimed);
        flight.isCurrent = isKept;
        return value;
      }
    }
    flight.abort.signal.throwIfAborted();
    // The cache does not answer, or another client takes too long.
    stats.aloneTotal++;
    return this.#loadAlone(plan, flight);
  }

  async #claim(
    asked: Pick<ClaimRequest, "key" | "isEarly" | "waitMs">,
    timeoutMs?: number,
  ): Promise<Claimed | CacheError> {
    try {
      return (await this.#ports.call({ kind: "claim", ...asked }, timeoutMs)) as Claimed;
    } catch (error) {
      if (error instanceof CacheError) return error;
      throw error;
    }
  }

  /** Without the cache nobody can tell whether the value has changed meanwhile. */
  async #loadAlone(plan: LoadPlan, flight: Flight): Promise<unknown> {
    flight.askedMs = this.#ports.nowMs();
    flight.isCurrent = true;
    return (await this.#load(plan, flight.abort, undefined)).value;
  }

  async #loadAndSet(plan: LoadPlan, flight: Flight): Promise<unknown> {
    const loaded = await this.#load(plan, flight.abort, undefined);
    const kept = this.#encode(loaded, 0, 0);
    const change = (form: Kept) => ({ type: "set", ...form, condition: "none", ifVersion: 0 }) as const;
    if (kept !== undefined) void this.#keep(plan.key, kept, change);
    flight.isCurrent = true;
    return loaded.value;
  }

  /** Loads with the right to it. Callers need not wait until the value is kept. */
  async #loadAndKeep(
    plan: LoadPlan,
    abort: AbortController,
    claimed: Claimed,
  ): Promise<{ readonly value: unknown; readonly isKept: Promise<boolean> }> {
    const startMs = this.#ports.nowMs();
    try {
      const loaded = await this.#load(plan, abort, this.#ports.decode(claimed)?.value);
      const kept = this.#encode(loaded, this.#ports.nowMs() - startMs, claimed.version);
      return { value: loaded.value, isKept: this.#replace(claimed, kept) };
    } catch (error) {
      this.#release(claimed, claimed.found ? REST_MS : 0);
      throw error;
    }
  }

  /** Puts the loaded value in the place of what was there, and gives the right back. */
  async #replace(claimed: Claimed, kept: Kept | undefined): Promise<boolean> {
    const { key, version: ifVersion, address, found } = claimed;
    const change = ({ value, format, ttlMs }: Kept) => {
      const expiresAt = ttlMs === 0 ? 0 : Math.ceil(this.#ports.wallMs() + ttlMs);
      return { type: "put", value, format, expiresAt, condition: "version", ifVersion } as const;
    };
    const isKept = kept !== undefined && (await this.#keep(key, kept, change));
    if (kept !== undefined && !isKept && found) await this.#drop(key, ifVersion);
    if (!isKept || !this.#ports.keeps(address, key)) this.#release(claimed, 0);
    return isKept;
  }

  #release({ key, version, address }: Claimed, restMs: number): void {
    this.#ports.release({ kind: "release", target: address, key, version, restMs });
  }

  /**
   * `undefined` for what is not kept: nothing, unless that is to be remembered, and what is larger than a
   * value may be.
   */
  #encode(loaded: LoadedValue, loadMs: number, since: number): Kept | undefined {
    if (loaded.value === undefined && loaded.emptyMs === 0) return undefined;
    try {
      return this.#ports.encode(loaded, loadMs, since);
    } catch (error) {
      if (!(error instanceof CacheError) || error.code !== "ERR_TOO_LARGE") throw error;
      this.#ports.stats.lostTotal++;
      return undefined;
    }
  }

  /**
   * The caller has the value already: what becomes of it in the cache concerns nobody. While a cluster is
   * upgraded it takes plain values only.
   */
  async #keep(key: string, kept: Kept, changeOf: (form: Kept) => Change): Promise<boolean> {
    for (const form of [kept, withoutTerms(kept)]) {
      if (form === undefined) break;
      try {
        const reply = await this.#ports.call({ kind: "write", key, change: changeOf(form) });
        if (reply.kind === "written" && reply.outcome === true) return true;
        break;
      } catch (error) {
        if (!(error instanceof CacheError) || error.code !== "ERR_UNSUPPORTED") break;
      }
    }
    this.#ports.stats.lostTotal++;
    return false;
  }

  /**
   * What could not be replaced is not renewed again: where it is still there, the new value has a tag that
   * was invalidated after the old one was stored.
   */
  async #drop(key: string, ifVersion: number): Promise<void> {
    const deletion = { value: undefined, format: 0, expiresAt: 0 } as const;
    const change = { type: "put", ...deletion, condition: "version", ifVersion } as const;
    await this.#ports.call({ kind: "write", key, change }).catch(() => {});
  }

  async #load(plan: LoadPlan, abort: AbortController, stale: unknown): Promise<LoadedValue> {
    const { stats, nowMs } = this.#ports;
    const startMs = nowMs();
    stats.loadsTotal++;
    try {
      const loading = plan.load({ key: plan.key, signal: abort.signal, stale });
      return await (plan.loadTimeoutMs === 0 ? loading : this.#inTime(loading, plan, abort));
    } catch (error) {
      stats.loadErrorsTotal++;
      throw error;
    } finally {
      stats.loadMsTotal += nowMs() - startMs;
    }
  }

  async #inTime<T>(
    loading: Promise<T>,
    { key, loadTimeoutMs }: LoadPlan,
    abort: AbortController,
  ): Promise<T> {
    const ended = new AbortController();
    const timeOut = async (): Promise<never> => {
      await this.#ports.pause(loadTimeoutMs, ended.signal);
      const message = `Loading ${JSON.stringify(key.slice(0, 100))} took longer than ${loadTimeoutMs} ms`;
      const error = new CacheError("ERR_TIMEOUT", message);
      abort.abort(error);
      throw error;
    };
    try {
      return await Promise.race([loading, timeOut()]);
    } finally {
      ended.abort();
    }
  }
}

/** Rejects with the signal's reason if it aborts first. */
async function unlessAborted<T>(value: Promise<T>, signal: AbortSignal): Promise<T> {
  let onAbort: (() => void) | undefined;
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason);
    signal.addEventListener("abort", onAbort, { once: true });
  });
  try {
    return await Promise.race([value, aborted]);
  } finally {
    signal.removeEventListener("abort", onAbort!);
  }
}
