// Interns preference lists: slots with the same row of member indexes share one array of ids. So looking up a
// preference list allocates nothing, and a small cluster keeps a few dozen lists instead of 16,384. The
// arrays are not frozen: every write iterates over its list several times, which is up to eight times slower
// when frozen.
//
// Equal rows are found with a hash table of lists, open addressing, at most half full. (A Map keyed by text
// is shorter, and took half the time of building a whole ring.)

import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";

const BUCKET_MASK = 2 * SLOT_COUNT - 1;
const EMPTY = -1;
/** The multiplier of the hash: an odd number near the table size divided by the golden ratio. */
const SPREAD = 20_251;

/** A flat table with one row per slot. A row lists the slot's `copies` replicas as indexes into `ids`. */
export interface ReplicaRows {
  readonly table: Uint16Array;
  readonly copies: number;
  readonly ids: readonly MemberId[];
}

/** A preference list, and the number of slots that have it. */
export interface ListCount {
  readonly list: readonly MemberId[];
  slots: number;
}

export interface InternedLists {
  /** The preference list of each slot. Equal lists share one array. */
  readonly bySlot: readonly (readonly MemberId[])[];
  readonly distinct: readonly Readonly<ListCount>[];
}

export function internLists(rows: ReplicaRows): InternedLists {
  const { table, copies, ids } = rows;
  const bySlot: (readonly MemberId[])[] = [];
  const distinct: ListCount[] = [];
  const buckets = new Int32Array(BUCKET_MASK + 1).fill(EMPTY);
  for (let slot = 0, row = 0; slot < SLOT_COUNT; slot++, row += copies) {
    let bucket = 0;
    for (let place = 0; place < copies; place++)
      bucket = ((bucket + table[row + place]!) * SPREAD) & BUCKET_MASK;
    for (; ; bucket = (bucket + 1) & BUCKET_MASK) {
      if (buckets[bucket] === EMPTY)
        buckets[bucket] = distinct.push({ list: idsOf(rows, slot), slots: 0 }) - 1;
      const known = distinct[buckets[bucket]!]!;
      let place = 0;
      while (place < copies && known.list[place] === ids[table[row + place]!]) place++;
      if (place < copies) continue;
      known.slots++;
      bySlot.push(known.list);
      break;
    }
  }
  return { bySlot, distinct };
}

function idsOf({ table, copies, ids }: ReplicaRows, slot: number): MemberId[] {
  const list: MemberId[] = [];
  for (let place = slot * copies; place < (slot + 1) * copies; place++) list.push(ids[table[place]!]!);
  return list;
}
