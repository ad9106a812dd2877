// Stops the writes of an abandoned connection (`client-presence.ts`). Refusing its commands is not enough:
// a script, a transaction or a queued SET that began before a stall starts its write afterwards.

import type { Failure } from "../../core/messages/replies.ts";
import type { Change, ReadMode } from "../../core/messages/values.ts";
import type { Keyspace, Waiter, Wanted } from "../keyspace/keyspace.ts";
import { localFailure } from "../protocol/errors.ts";
import type { StallCheck } from "./stall-check.ts";

export const ABANDONED: Failure = localFailure(
  "ERR_TIMEOUT",
  "The node stalled, and has dropped the waiting writes of this closed connection",
);

export class GuardedKeyspace implements Keyspace {
  readonly isPrivateView = false;
  readonly inner: Keyspace;
  readonly stalls: StallCheck;
  readonly isAbandoned: () => boolean;

  constructor(inner: Keyspace, stalls: StallCheck, isAbandoned: () => boolean) {
    this.inner = inner;
    this.stalls = stalls;
    this.isAbandoned = isAbandoned;
  }

  get(key: string, want: Wanted, waiter: Waiter, read?: ReadMode): void {
    this.inner.get(key, want, waiter, read);
  }

  write(key: string, change: Change, waiter: Waiter): void {
    if (this.stalls.isRunning()) this.stalls.afterwards(() => this.write(key, change, waiter));
    else if (this.isAbandoned()) waiter.settle(ABANDONED);
    else this.inner.write(key, change, waiter);
  }

  /** Puts the same guard around another keyspace. */
  around(inner: Keyspace): GuardedKeyspace {
    return new GuardedKeyspace(inner, this.stalls, this.isAbandoned);
  }
}

export function withoutGuard(keyspace: Keyspace): Keyspace {
  return keyspace instanceof GuardedKeyspace ? keyspace.inner : keyspace;
}

export function isAbandoned(keyspace: Keyspace): boolean {
  return keyspace instanceof GuardedKeyspace && keyspace.isAbandoned();
}
