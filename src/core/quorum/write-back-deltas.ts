// Lets a Paxos proposer write a large collection back without sending it whole, which could take longer than
// the promises last. Each replica gets the delta from the version that it has reported. If the proposer lags
// itself, it first asks the replicas for its own delta (`store/patch-history.ts`).

import type { MemberId, Slot } from "../../base/ids.ts";
import { PROTOCOL_3 } from "../messages/protocol.ts";
import type { Entry } from "../messages/values.ts";
import { derivedEntry } from "../replica/derived-writes.ts";
import type { Now } from "../state-machine.ts";
import { isSameVersion } from "../store/entry.ts";
import { isLargeCollection, packDelta, patchOfDelta, splitChanges } from "../store/patch-history.ts";
import type { TaskContext } from "./in-flight-tasks.ts";
import type { ReadRoundSuccess } from "./read-round.ts";

export interface WriteBackDeltas {
  /** For a replica that has not answered, and is taken to be up to date. */
  readonly patch: Uint8Array;
  readonly deltas: ReadonlyMap<MemberId, Uint8Array>;
}

interface Promises extends Pick<ReadRoundSuccess, "answers"> {
  readonly slot: Slot;
  /** The promised ballot. */
  readonly version: number;
  readonly now: Now;
}

/** Returns `undefined` if an in-sync replica needs the whole value of the `newest` outline. */
export function writeBackDeltas(
  newest: Entry,
  { slot, answers, version, now }: Promises,
  context: TaskContext,
): WriteBackDeltas | undefined {
  if (!takesDeltas(newest, slot, context)) return undefined;
  // A patch cannot change the data version.
  const copy = { ...newest, version };
  if (derivedEntry(copy, { slot, base: newest, now }, context) !== copy) return undefined;
  const own = context.store.changesSince(slot, newest.key, newest);
  const isHeld = typeof own === "object" && isSameVersion(own.entry, newest);
  const received = answers
    .map(({ reply }) => splitChanges(reply.entry))
    .find((changes) => changes !== undefined && isSameVersion(changes.entry, newest))?.delta;
  const patch = packDelta(newest);
  const deltaFor = (held: Entry): Uint8Array | undefined => {
    if (isSameVersion(held, newest)) return patch;
    if (!isHeld) return received && isSameVersion(patchOfDelta(received).base, held) ? received : undefined;
    const changes = context.store.changesSince(slot, newest.key, held);
    return typeof changes === "object" ? changes.delta : undefined;
  };
  const deltas = new Map<MemberId, Uint8Array>();
  for (const { member, reply } of answers) {
    const delta = reply.entry?.value && deltaFor(reply.entry);
    if (delta !== undefined) deltas.set(member, delta);
    else if (reply.isInSync) return undefined;
  }
  return isHeld || deltas.has(context.view.self) ? { patch, deltas } : undefined;
}

/** The selection that asks for what this node lacks of the `newest` outline; `undefined` for everything. */
export function selectMissed(newest: Entry, slot: Slot, context: TaskContext): Uint8Array | undefined {
  const held = context.store.head(slot, newest.key);
  return held !== undefined && takesDeltas(newest, slot, context) ? packDelta(held) : undefined;
}

function takesDeltas(outline: Entry, slot: Slot, { view }: TaskContext): boolean {
  const replicas = view.ring?.preferenceList(slot) ?? [];
  return isLargeCollection(outline) && replicas.every((id) => view.speaks(id, PROTOCOL_3));
}
