// What the rest of the client needs from the near cache (`features/near`).

import type { GetReply } from "../../core/messages/replies.ts";
import type { CallRequest, GetOptions } from "../core/contract/state-machine-types.ts";
import type { Subject } from "../core/order/call-order.ts";
import type { Decode } from "../values/value-codec.ts";
import type { Waiter } from "./waiters.ts";

export interface NearLayer {
  /** The size of the entries with this prefix. Any prefix but "" takes a pass over all entries. */
  sizeOf(prefix: string): NearSize;
  get(key: string): NearHit | undefined;
  value(key: string, decode: Decode): unknown;
  /** Returns the entry, perhaps stale, that `getOrSet` may use while the key's replicas are down. */
  inGrace(key: string): NearHit | undefined;
  /** Call it when a load begins in an outage. Its result is kept unless another call on the key overlaps. */
  loading(key: string): KeepLoaded;
  /** Call it when a write or removal is made. In an outage, it may fail before it sends a request. */
  changing(subject: Subject): void;
  /** Each read and each other call passes its waiter through one of these two before it starts. */
  reading(key: string, get: NearGetOptions, waiter: Waiter): Waiter;
  calling(request: CallRequest, waiter: Waiter): Waiter;
  changed(keyHashes: readonly number[]): void;
  clear(): void;
}

export type NearValue = Pick<GetReply, "format" | "value" | "version" | "expiresAt">;

/** Takes the result of a load. `undefined` stands for one that is not cached, and removes the old value. */
export type KeepLoaded = (loaded: NearValue | undefined) => void;

export interface NearGetOptions extends GetOptions {
  /** Set by a view without `near`: the result is not kept, and still removes an older value. */
  readonly skipsNear?: boolean;
  /** False if the read wants the `entry` only for its expiry, or for the near cache. */
  readonly usesVersion?: boolean;
}

export interface NearHit extends GetReply {
  /** Returns the value, which the caller may change. Plain data is usually decoded only once. */
  copy(decode: Decode): unknown;
}

export type NearSize = Omit<NearStats, "hits">;

export interface NearStats {
  readonly hits: number;
  readonly entries: number;
  readonly bytes: number;
}
