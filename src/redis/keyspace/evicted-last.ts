// Redis evicts nothing by default, and clients rely on that for what they cannot load again: locks, and the
// indexes by which they flush a tag. A command does not say what its key is for, so its form decides. A full
// node evicts these last:
//
// - Sets, sorted sets and lists. Whether one will get a TTL is unknown when it is created, and indexes often
//   get one. Hashes are mostly cached objects, which would crowd out the rest.
// - Short strings that are set only if absent, or by a script. That is how locks are taken and extended.
//
// Counters are only sheltered (`eviction-order.ts`), because there may be one for every visitor.

import { type Attributes, NO_ATTRIBUTES, TOKEN_BYTES_MAX } from "../../core/shared/entry-attributes.ts";
import { isLongKey } from "../../io/long-redis-keys.ts";

const EVICTED_LAST: Attributes = Object.freeze({ ...NO_ATTRIBUTES, isEvictedLast: true });
const SHELTERED: Attributes = Object.freeze({ ...NO_ATTRIBUTES, isSheltered: true });

/** The attributes of an entry that is evicted last. A long key has none: its header holds the whole key. */
export function evictedLast(key: string): Attributes | undefined {
  return isLongKey(key) ? undefined : EVICTED_LAST;
}

export function counterAttributes(key: string): Attributes | undefined {
  return isLongKey(key) ? undefined : SHELTERED;
}

/** The attributes of a string that may be a lock. */
export function lockAttributes(key: string, value: Uint8Array | undefined): Attributes | undefined {
  return value !== undefined && value.length <= TOKEN_BYTES_MAX ? evictedLast(key) : undefined;
}
