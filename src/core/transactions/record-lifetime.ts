// How long the commit record of a transaction is kept. Its key tells every participant.
//
// Records cannot be evicted, so thousands of commits a second would fill a small node in two minutes. A
// *brief* record lasts seconds instead. The price: if an outage leaves the transaction undecided for that
// long, its keys lose both their old and their new values. So it suits only keys that may be evicted anyway.
//
// Rejected alternative: deleting each record once all replicas have settled, which takes two more rounds.

import { recordKeyOf } from "../store/write-intents.ts";

export interface RecordLifetime {
  /** The TTL of the record. */
  readonly ttlMs: number;
  /**
   * This long after a key was prepared, a missing record proves nothing: it may have expired. The rest of the
   * TTL is a margin for requests in flight, and for the differences between clocks.
   */
  readonly lostMs: number;
  /** For this long after all nodes restart, an interrupted transaction without a record is undecided. */
  readonly restartGraceMs: number;
}

/** A node that is cut off for one minute is removed from the ring, and then no longer needs the record. */
const USUAL: RecordLifetime = Object.freeze({ ttlMs: 120_000, lostMs: 90_000, restartGraceMs: 600_000 });
/** Three replicas have each tried to abort the transaction after three seconds. */
const BRIEF: RecordLifetime = Object.freeze({ ttlMs: 10_000, lostMs: 5_000, restartGraceMs: 0 });

const BRIEF_PREFIX = recordKeyOf("~");

/** Like `recordKeyOf`, for a brief record. All members must speak protocol 2. */
export function briefRecordKeyOf(id: string): string {
  return BRIEF_PREFIX + id;
}

export function lifetimeOf(record: string): RecordLifetime {
  return record.startsWith(BRIEF_PREFIX) ? BRIEF : USUAL;
}
