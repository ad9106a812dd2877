// What the rest of the client needs from the near cache (`features/near`).

import type { GetReply } from "../../core/messages/replies.ts";
import type { CallRequest, GetOptions } from "../core/contract/state-machine-types.ts";
import type { Decode } from "../values/value-codec.ts";
import type { Waiter } from "./waiters.ts";

export interface NearLayer {
  /** The size of the entries with this prefix. Any prefix but "" takes a pass over all entries. */
  sizeOf(prefix: string): NearSize;
  get(key: string): NearHit | undefined;
  value(key: string, decode: Decode): unknown;
  /** Each read and each other call passes its waiter through one of these two before it starts. */
  reading(key: string, get: NearGetOptions, waiter: Waiter): Waiter;
  calling(request: CallRequest, waiter: Waiter): Waiter;
  changed(keyHashes: readonly number[]): void;
  clear(): void;
}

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
