// Stops the writes of an abandoned connection (`client-presence.ts`). Refusing its commands is not enough:
// a script, a transaction or a queued SET that began before a stall starts its write afterwards.
// The keyspace of one command also passes its reads through a gate (`pipelining/read-allowance.ts`).

import type { Failure } from "../../core/messages/replies.ts";
import type { Change, ReadMode } from "../../core/messages/values.ts";
import type { Keyspace, ReadGate, Waiter, Wanted } from "../keyspace/keyspace.ts";
import { localFailure } from "../protocol/errors.ts";
import type { StallCheck } from "./stall-check.ts";

export const ABANDONED: Failure = localFailure(
  "ERR_TIMEOUT",
  "The node stalled, and has dropped the waiting writes of this closed connection",
);

interface Guard {
  readonly stalls: StallCheck;
  readonly isAbandoned: () => boolean;
  readonly gate?: ReadGate | undefined;
}

export class GuardedKeyspace implements Keyspace {
  readonly isPrivateView = false;
  readonly inner: Keyspace;
  readonly stalls: StallCheck;
  readonly isAbandoned: () => boolean;
  readonly gate: ReadGate | undefined;

  constructor(inner: Keyspace, { stalls, isAbandoned, gate }: Guard) {
    this.inner = inner;
    this.stalls = stalls;
    this.isAbandoned = isAbandoned;
    this.gate = gate;
  }

  get(key: string, want: Wanted, waiter: Waiter, read?: ReadMode): void {
    if (this.gate === undefined) this.inner.get(key, want, waiter, read);
    else this.gate.admit(key, want, () => this.inner.get(key, want, waiter, read));
  }

  write(key: string, change: Change, waiter: Waiter): void {
    if (this.stalls.isRunning()) this.stalls.afterwards(() => this.write(key, change, waiter));
    else if (this.isAbandoned()) waiter.settle(ABANDONED);
    else this.inner.write(key, change, waiter);
  }

  /** The keyspace of one command, with the same guard. */
  forCommand(gate: ReadGate, inner = this.inner): GuardedKeyspace {
    return new GuardedKeyspace(inner, { stalls: this.stalls, isAbandoned: this.isAbandoned, gate });
  }
}

export function withoutGuard(keyspace: Keyspace): Keyspace {
  return keyspace instanceof GuardedKeyspace ? keyspace.inner : keyspace;
}

export function isAbandoned(keyspace: Keyspace): boolean {
  return keyspace instanceof GuardedKeyspace && keyspace.isAbandoned();
}
