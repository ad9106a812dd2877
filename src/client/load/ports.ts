// The types that the parts of `getOrSet` share, and their interface to the client.

import type { ClaimReply } from "../../core/messages/replies.ts";
import type { ValueFormat } from "../../core/messages/values.ts";
import type { InFlight } from "../api/in-flight.ts";
import type { CallReply, CallRequest } from "../client-machine.ts";
import type { LoadStats } from "./load-stats.ts";

/** The argument of `load`. */
export interface LoadContext<T> {
  readonly key: string;
  /** Aborts when no caller waits for the value any more, or the load exceeds `loadTimeout`. */
  readonly signal: AbortSignal;
  /** The previous value, if it is stale but still stored. */
  readonly stale: T | undefined;
}

/** Makes a new copy of a value with each call, as a hit returns it. */
export type Copy = () => unknown;

/** A loaded value, and how it is to be stored. */
export interface LoadedValue {
  readonly value: unknown;
  /** False for a value that is only returned. */
  readonly isStorable: boolean;
  /** 0 for no expiry. */
  readonly ttlMs: number;
  readonly staleMs: number;
  readonly tags: readonly string[];
  readonly isPinned: boolean;
  /** Negative caching: how long an `undefined` value is remembered; 0 for not at all. */
  readonly emptyMs: number;
}

/** What one caller wants. */
export interface LoadPlan {
  readonly key: string;
  /** How long the cache may take to answer a request; then the value is loaded without it. */
  readonly timeoutMs: number;
  /** 0 for no limit. */
  readonly loadTimeoutMs: number;
  /** This caller's read has just timed out, so the cache is not asked again. */
  readonly isCacheSilent?: boolean;
  /** Runs the caller's function, and completes what it returned by the options of the call. */
  load(context: LoadContext<unknown>): Promise<LoadedValue>;
  /** Called when a background refresh fails. Never throws. */
  onError(error: unknown): void;
  /** Reads the value, for users who may not load. Left out where a read has just missed, and was counted. */
  read?(): Promise<Copy | undefined>;
  /** Reads with a quorum, for clients that do: a claim is answered by one replica, which may be cut off. */
  confirm?(): Promise<Copy | undefined>;
}

/** A value as it is stored. */
export interface Storable {
  readonly value: Uint8Array;
  readonly format: ValueFormat;
  /** 0 for no expiry. */
  readonly ttlMs: number;
}

/** The encoded result of a load. */
export interface Encoded {
  readonly copy: Copy;
  /** `undefined` for what is not stored: nothing, a ttl of 0, or more than a value may be. */
  readonly storable: Storable | undefined;
}

/** The client as the loader sees it. */
export interface LoaderPorts {
  /** @param timeoutMs the client's unless given */
  call(request: CallRequest, timeoutMs?: number): Promise<CallReply>;
  /** Releases a load lease, even under overload, without waiting for the reply. */
  release(request: Extract<CallRequest, { kind: "release" }>): void;
  /** Whether the node is a replica of the key: then it sees by itself that a value was stored. */
  isReplica(address: string, key: string): boolean;
  /** The value in a reply; `undefined` for none. */
  copyOf(reply: Pick<ClaimReply, "found" | "format" | "value">): Copy | undefined;
  /**
   * @param origin `loadMs`: the load's duration. `since`: the version that it replaces.
   * @throws {CacheError} ERR_INVALID_ARGUMENT for what is no value
   */
  encode(loaded: LoadedValue, origin: { readonly loadMs: number; readonly since: number }): Encoded;
  nowMs(): number;
  /** The cluster's wall time. */
  wallMs(): number;
  /** Sets a timer that keeps the process alive. Returns a function that cancels it. */
  after(ms: number, run: () => void): () => void;
  /** As `after`, but the process may end before. */
  later(ms: number, run: () => void): () => void;
  readonly stats: LoadStats;
  readonly inFlight: InFlight;
}
