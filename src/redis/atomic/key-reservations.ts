// Reservations of busy keys. An optimistic write conflicts whenever the key changes between its read and its
// commit, so it would never succeed on a key that other nodes change all the time. After a conflict, the
// writer therefore reserves its keys: their coordinators delay other writes until its commit arrives
// (`core/write/key-queues.ts`). A reservation is only an optimization, so a failed one is ignored.

import { RESERVATION_MS_MAX } from "../../core/write/key-queues.ts";
import { ask } from "../command-call.ts";
import type { Keyspace } from "../keyspace.ts";

/** The most keys reserved for one commit. Each takes a round trip, while the first reservation runs out. */
const RESERVED_KEYS_MAX = 8;

/** Reserves keys in sorted order, which avoids deadlock. Returns the keys that it reserved. */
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

/** Ends the reservations of keys that were not written after all. Does not wait for an answer. */
export function release(keyspace: Keyspace, keys: readonly string[]): void {
  for (const key of keys) keyspace.write(key, { type: "reserve", holdMs: 0 }, { settle: () => {} });
}
