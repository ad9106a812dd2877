// The figures of INFO keyspace, for the keys that this node stores.

import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { databaseOf } from "../../base/keys/redis-key-encoding.ts";
import { isPrepared, isRecordKey } from "../../core/store/entry.ts";
import type { Store } from "../../core/store/store.ts";

/** As in Redis, the average TTL is an estimate. It is 0 if none of this many entries has a TTL. */
const SAMPLE_MAX = 256;

/** Returns a database's line, such as `keys=2,expires=1,avg_ttl=900`; `undefined` if it has no keys. */
export function keyCountsOf(store: Store, database: number, wallMs: number): string | undefined {
  const [keys, expires] = [store.countIn(database), store.countExpiring(database)];
  if (keys === 0) return undefined;
  return `keys=${keys},expires=${expires},avg_ttl=${expires === 0 ? 0 : averageTtl(store, database, wallMs)}`;
}

function averageTtl(store: Store, database: number, wallMs: number): number {
  let [seen, count, sumMs] = [0, 0, 0];
  for (let slot = 0 as Slot; slot < SLOT_COUNT && seen < SAMPLE_MAX; slot++) {
    if (store.countExpiring(database, slot) === 0) continue;
    for (const head of store.heads(slot)) {
      if (++seen > SAMPLE_MAX) break;
      const isOwn = databaseOf(head.key) === database && !isRecordKey(head.key) && !isPrepared(head);
      if (!isOwn || head.size === undefined || head.expiresAt <= wallMs) continue;
      count++;
      sumMs += head.expiresAt - wallMs;
    }
  }
  return Math.round(sumMs / Math.max(1, count));
}
