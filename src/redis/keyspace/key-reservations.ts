// Key reservations: short locks on frequently written keys. An optimistic write fails if its key changes
// between the read and the commit, so a write to a busy key might never succeed. After a conflict, the writer
// therefore reserves its keys. The node that coordinates each key then delays other writes until the commit
// arrives (`core/write/key-queues.ts`). Reserving is only an optimization, so a failed reservation is
// ignored.

import { CANCEL_RESERVATION_MS } from "../../core/messages/special-values.ts";
import { RESERVATION_MS_MAX } from "../../core/write/key-queues.ts";
import { ask } from "./fan-out.ts";
import type { Keyspace } from "./keyspace.ts";

/** Maximum keys reserved for one commit. With more, the first reservation could expire before the commit. */
export const RESERVED_KEYS_MAX = 8;

/**
 * Reserves keys against other writers, in sorted order to avoid deadlock. Stops at the first failure or after
 * `RESERVED_KEYS_MAX` keys, and returns the keys reserved so far.
 */
export async function reserve(keyspace: Keyspace, keys: readonly string[]): Promise<readonly string[]> {
  const reserved: string[] = [];
  for (const key of keys.toSorted().slice(0, RESERVED_KEYS_MAX)) {
    const change = { type: "reserve", holdMs: RESERVATION_MS_MAX } as const;
    const answer = await ask((waiter) => keyspace.write(key, change, waiter));
    if (answer.kind !== "written" || answer.outcome !== true) break;
    reserved.push(key);
  }
  return reserved;
}

/** Releases the reservations of keys that the caller did not write. Does not wait for the replies. */
export function release(keyspace: Keyspace, keys: readonly string[]): void {
  for (const key of keys)
    keyspace.write(key, { type: "reserve", holdMs: CANCEL_RESERVATION_MS }, { settle: () => {} });
}
