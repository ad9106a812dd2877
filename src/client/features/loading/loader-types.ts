// The types shared by the modules that implement `getOrSet`, and the client functions that they need.

import type { ClaimReply } from "../../../core/messages/replies.ts";
import type { ValueFormat } from "../../../core/messages/values.ts";
import type { ClientStats } from "../../calls/client-stats.ts";
import type { CallReply, CallRequest } from "../../core/contract/state-machine-types.ts";
import type { KeepPlan } from "../../driver/client-settings.ts";
import type { InFlightWork } from "../../driver/in-flight-work.ts";
import type { NearHit } from "../../driver/near-layer.ts";
import type { CallChain } from "../../order/bursts.ts";
import type { BulkRequests } from "./bulk-requests.ts";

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
export interface LoadedValue extends KeepPlan {
  readonly value: unknown;
  /** False if the value is returned to callers but not cached. */
  readonly isStorable: boolean;
  /** Negative caching: how long an `undefined` value is remembered; 0 for not at all. */
  readonly emptyMs: number;
}

/** The load of one key, from when it may start. */
export interface KeyLoad {
  readonly key: string;
  readonly abort: AbortController;
  /** Whether it runs without a load lease, with one, or with one while callers get the old value. */
  readonly kind: "alone" | "claimed" | "refresh";
}

/** What a call's options mean for each of its keys. */
export interface CallPlan {
  /** The hashes of the tags that the call gives its value. The load may add others. */
  readonly tags?: readonly number[] | undefined;
  /** How long to wait for the cache to answer a request. After that, `load` runs without the cache. */
  readonly timeoutMs: number;
  /** Whether the timeout is the default one, which starts again while the call waits behind a burst. */
  readonly isPatient?: boolean;
  /** The time limit of the `load` function; 0 for no limit. */
  readonly loadTimeoutMs: number;
  /** Called when a background refresh fails. Never throws. */
  onError(error: unknown, key: string): void;
  /** Called when an error keeps the loaded value from being stored. Never throws. */
  readonly onNotStored?: ((error: unknown, key: string) => void) | undefined;
  /** Set if the process may be frozen after the call, unless it waits for this work. Never throws. */
  readonly waitUntil?: ((work: Promise<void>, key: string) => void) | undefined;
  /** Called if the call counts as a hit. */
  readonly onHit?: (() => void) | undefined;
  readonly stats: ClientStats;
}

export interface ListPlan extends CallPlan {
  readonly keys: readonly string[];
  /** Runs the application's `load` function, and returns each key's result with its storage options. */
  load(keys: readonly string[], signal: AbortSignal): Promise<readonly LoadedValue[]>;
}

export interface LoadPlan extends CallPlan {
  readonly key: string;
  /** Keeps the read and the claims of a single call in one burst. */
  readonly chain?: CallChain | undefined;
  /** How much of `timeoutMs` the call has used up. With all, the cache is not asked again. @default 0 */
  readonly spentMs?: number;
  /**
   * Runs the application's `load` function, and adds the call's storage options to its result. The keys of a
   * list have their batch instead.
   */
  readonly load:
    | ((context: LoadContext<unknown>) => Promise<LoadedValue>)
    | { add(load: KeyLoad): Promise<LoadedValue> };
  /** Set if the key's replicas cannot be reached, and the call may use the near cache instead. */
  readonly grace?: Grace | undefined;
  /** Sends the requests of a list's keys. */
  readonly bulk?: BulkRequests | undefined;
  /** A plain `get`, for when the node refuses `claim`. Set only if the key has not been read yet. */
  read?(): Promise<Copy | undefined>;
  /** Rereads from a quorum a value that a `claim` returned. Set only if the read mode is `quorum`. */
  confirm?(): Promise<Copy | undefined>;
}

/** The near cache as it stands in for a key's replicas (the option `near.graceFor`). */
export interface Grace {
  find(key: string): NearHit | undefined;
  /** Call it when a load begins, and the returned function with its result. */
  loading(key: string): (storable: Storable | undefined) => void;
}

export type ClaimPlan = Pick<LoadPlan, "key" | "tags" | "timeoutMs" | "isPatient" | "bulk" | "chain">;

export interface LoadOrigin {
  readonly plan: LoadPlan;
  readonly loadMs: number;
  /** The key's version when the load began. */
  readonly since: number;
}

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
  /** Sends a claim with the plan's timeout, or a write with most of the client's. */
  call(request: CallRequest, plan: ClaimPlan): Promise<CallReply>;
  /** Gives up the right to load a key, even under overload. Never rejects. */
  release(request: Extract<CallRequest, { kind: "release" }>): Promise<void>;
  /** Whether the node at this address stores a copy of the key. */
  isReplica(address: string, key: string): boolean;
  /** Returns a function that decodes the reply's value; `undefined` if the reply has no value. */
  copyOf(reply: Pick<ClaimReply, "found" | "format" | "value">): Copy | undefined;
  /** Encodes a load's result with its metadata. Throws ERR_INVALID_ARGUMENT for an unstorable value. */
  encode(loaded: LoadedValue, origin: LoadOrigin): Encoded;
  nowMs(): number;
  /** The cluster's wall time. */
  wallMs(): number;
  /** Sets a timer that keeps the process alive. Returns a function that cancels it. */
  after(ms: number, run: () => void): () => void;
  /** Like `after`, but the timer does not keep the process alive. */
  later(ms: number, run: () => void): () => void;
  readonly inFlight: InFlightWork;
}
