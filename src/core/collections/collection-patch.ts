// A patch: the difference between two versions of a collection, for delta replication. It lists the effects
// of commands by rank, so it fits only the version that it was made from, and needs no clock or command
// rules to apply. Consecutive patches can be concatenated. Each step is:
//
//   byte 0          0 remove, 1 insert, 2 replace
//   1 to 4          the rank
//   5 on            to remove: the number of members (4 bytes); otherwise a record (`collection-format.ts`)

import { type Collection, STEP } from "./collection.ts";
import { RecordReader, viewOf } from "./collection-format.ts";

const OPERAND_AT = 5;
const COUNT_BYTES = 4;

/** Encodes the changes since the collection's `begin`. */
export function patchOf(collection: Collection): Uint8Array {
  let length = 0;
  collection.forEachChange((_step, _rank, operand) => {
    length += OPERAND_AT + (typeof operand === "number" ? COUNT_BYTES : operand.length);
  });
  const patch = new Uint8Array(length);
  const view = viewOf(patch);
  let at = 0;
  collection.forEachChange((step, rank, operand) => {
    patch[at] = step;
    view.setUint32(at + 1, rank);
    at += OPERAND_AT;
    if (typeof operand === "number") view.setUint32(at, operand);
    else patch.set(operand, at);
    at += typeof operand === "number" ? COUNT_BYTES : operand.length;
  });
  return patch;
}

/** Applies a patch. Returns false, and leaves the collection partly changed, if the patch is invalid. */
export function applyPatch(collection: Collection, patch: Uint8Array): boolean {
  const reader = new RecordReader(patch);
  const view = viewOf(patch);
  const { kind } = collection;
  const isAppendOnly = kind === "hash" || kind === "set";
  for (let at = 0; at < patch.length; ) {
    const step = patch[at];
    const start = at + OPERAND_AT;
    const end = step === STEP.remove ? start + COUNT_BYTES : reader.end(start);
    if (end > patch.length) return false;
    const rank = view.getUint32(at + 1);
    const { size } = collection;
    if (step === STEP.remove) {
      const to = rank + view.getUint32(start);
      if (to > size) return false;
      collection.removeRanks(rank, to);
    } else if (!reader.hasValidPayload(start, kind)) return false;
    else if (step === STEP.replace && rank < size)
      collection.replace(rank, reader.member(start), reader.payload(start));
    else if (step === STEP.insert && (isAppendOnly ? rank === size : rank <= size))
      collection.insert(rank, reader.member(start), reader.payload(start));
    else return false;
    at = end;
  }
  return true;
}
