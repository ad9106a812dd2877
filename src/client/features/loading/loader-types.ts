// The types shared by the modules that implement `getOrSet`, and the client functions that they need.

import type { ClaimReply } from "../../../core/messages/replies.ts";
import type { ValueFormat } from "../../../core/messages/values.ts";
import type { ClientStats } from "../../calls/client-stats.ts";
import type { CallReply, CallRequest } from "../../core/contract/state-machine-types.ts";
import type { InFlightWork } from "../../driver/in-flight-work.ts";

/** The argument that `getOrSet` passes to the application's `load` function. */
export interface LoadContext<T> {
  readonly key: string;
  /** Aborts when no caller waits for the value any more, or the load exceeds `loadTimeout`. */
  readonly signal: AbortSignal;
  /** The previous value, if it is stale but still stored. */
  readonly stale: T | undefined;
}

/** Returns a new copy of a value on each call, in the form that a cache hit would have. */
export type Copy = () => unknown;

/** A loaded value, and how it is to be stored. */
export interface LoadedValue {
  readonly value: unknown;
  /** False if the value is returned to callers but not cached. */
  readonly isStorable: boolean;
  /** The time to live; 0 for no expiry. */
  readonly ttlMs: number;
  readonly staleMs: number;
  readonly tags: readonly string[];
  readonly isPinned: boolean;
  readonly isEvictedLast: boolean;
  /** Negative caching: how long an `undefined` value is remembered; 0 for not at all. */
  readonly emptyMs: number;
}

export interface LoadPlan {
  readonly key: string;
  /** The hashes of the tags that the call gives its value. The load may add others. */
  readonly tags?: readonly number[] | undefined;
  /** How long to wait for the cache to answer a request. After that, `load` runs without the cache. */
  readonly timeoutMs: number;
  /** Whether the timeout is the default one, which starts again while the call waits behind a burst. */
  readonly isPatient?: boolean;
  /** The time limit of the `load` function; 0 for no limit. */
  readonly loadTimeoutMs: number;
  /** How much of `timeoutMs` the call has used up. With all, the cache is not asked again. @default 0 */
  readonly spentMs?: number;
  /** Runs the application's `load` function, and adds the call's storage options to its result. */
  load(context: LoadContext<unknown>): Promise<LoadedValue>;
  /** Called when a background refresh fails. Never throws. */
  onError(error: unknown): void;
  /** Called when an error keeps the loaded value from being stored. Never throws. */
  readonly onNotStored?: ((error: unknown) => void) | undefined;
  /** Set if the process may be frozen after the call, unless it waits for this work. Never throws. */
  readonly waitUntil?: ((work: Promise<void>) => void) | undefined;
  /** Called if the call counts as a hit. */
  readonly onHit?: (() => void) | undefined;
  /** A plain `get`, for when the node refuses `claim`. Set only if the key has not been read yet. */
  read?(): Promise<Copy | undefined>;
  /** Rereads from a quorum a value that a `claim` returned. Set only if the read mode is `quorum`. */
  confirm?(): Promise<Copy | undefined>;
}

export type ClaimPlan = Pick<LoadPlan, "key" | "tags" | "timeoutMs" | "isPatient">;

export interface Storable {
  readonly value: Uint8Array;
  readonly format: ValueFormat;
  /** The time to live; 0 for no expiry. */
  readonly ttlMs: number;
}

export interface Encoded {
  readonly copy: Copy;
  /** `undefined` if the value is not to be stored: it is absent, has a TTL of 0, or is too large. */
  readonly storable: Storable | undefined;
  /** Set if the value is too large to store. */
  readonly refusal?: unknown;
}

export interface LoaderPorts {
  /** Sends a claim with its plan, or a write with the client's timeout. */
  call(request: CallRequest, plan?: ClaimPlan): Promise<CallReply>;
  /** Gives up the right to load a key, even under overload. Never rejects. */
  release(request: Extract<CallRequest, { kind: "release" }>): Promise<void>;
  /** Whether the node at this address stores a copy of the key. */
  isReplica(address: string, key: string): boolean;
  /** Returns a function that decodes the reply's value; `undefined` if the reply has no value. */
  copyOf(reply: Pick<ClaimReply, "found" | "format" | "value">): Copy | undefined;
  /** Encodes a load's result with its metadata. Throws ERR_INVALID_ARGUMENT for an unstorable value. */
  encode(
    loaded: LoadedValue,
    origin: { readonly key: string; readonly loadMs: number; readonly since: number },
  ): Encoded;
  nowMs(): number;
  /** The cluster's wall time. */
  wallMs(): number;
  /** Sets a timer that keeps the process alive. Returns a function that cancels it. */
  after(ms: number, run: () => void): () => void;
  /** Like `after`, but the timer does not keep the process alive. */
  later(ms: number, run: () => void): () => void;
  readonly stats: ClientStats;
  readonly inFlight: InFlightWork;
}
