// Answers a pull: another node's request to copy hash slots from this node's store. The handler keeps no
// state. A small slot is sent whole. The keys of a large one are sent in order, and each request names the
// last key received. So after a lost reply or a restart, only one request has to be repeated.

import type { Slot } from "../../base/ids.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { Store } from "../store/store.ts";
import type { CopyParts } from "./slot-copy-job.ts";

/** A pull reply ends once it has this many bytes or entries, so that building it does not delay clients. */
const ANSWER_BYTES_MAX = 128 * 1024;
const ANSWER_ENTRIES_MAX = 128;

/** The limits of a reply. A last slot that is sent whole can double its size. */
interface Limits {
  readonly bytesMax: number;
  readonly entriesMax: number;
}

const USUAL: Limits = { bytesMax: ANSWER_BYTES_MAX, entriesMax: ANSWER_ENTRIES_MAX };
/** With more entries, a reply could exceed the 512 that the protocol allows. */
const HURRIED: Limits = { bytesMax: 4 * ANSWER_BYTES_MAX, entriesMax: 2 * ANSWER_ENTRIES_MAX };

export interface PullParts extends Pick<CopyParts, "store" | "slots" | "view" | "purges"> {
  readonly hasTrustedSnapshot?: boolean;
  /** Whether a stopping member is waiting for the copy. */
  readonly isHurried?: boolean;
}

/** Builds the reply to one pull. `isBusy`: whether this node is serving client requests. */
export function answerPull(
  pull: Pull | PullLoaded | PullNewer,
  parts: PullParts,
  isBusy: boolean,
): PullReply {
  const { store, slots, view, purges } = parts;
  const reply = { kind: "pulled", id: pull.id, isBusy } as const;
  const nothing = { entries: [], slotsDone: 0, floors: [], cleared: [], entitled: [], isSame: [], after: "" };
  const isOfLoaded = pull.kind === "pullLoaded";
  const since = pull.kind === "pullNewer" ? pull.since : 0;
  if ((pull.kind !== "pull" || !pull.isRehearsal) && view.ring?.id !== pull.ringId)
    return { ...reply, status: "ring", ...nothing };

  const entries: Entry[] = [];
  const done: { slot: Slot; isEntitled: boolean; isSame: boolean }[] = [];
  let bytes = 0;
  let after = "";
  const limits = parts.isHurried === true ? HURRIED : USUAL;
  const hasRoom = (): boolean => bytes < limits.bytesMax && entries.length < limits.entriesMax;
  const add = (entry: Entry): void => {
    entries.push(entry);
    bytes += bytesOf(entry);
  };
  for (const [index, slot] of pull.slots.entries()) {
    // Of a trusted snapshot, offer every slot that has data, even one that now belongs to other members.
    const isLoaded =
      parts.hasTrustedSnapshot === true && (slots.isWarming(slot) || store.digest(slot).count > 0);
    if (!slots.isCopySource(slot) && !(isOfLoaded && isLoaded)) {
      done.push({ slot, isEntitled: false, isSame: slots.isFilling(slot) });
      continue;
    }
    const cursor = index === 0 ? pull.after : "";
    const asked = pull.digests[index];
    const held = store.digest(slot);
    if (cursor === "" && asked?.sum === held.sum && asked.count === held.count) {
      done.push({ slot, isEntitled: true, isSame: true });
      continue;
    }
    if (!hasRoom()) break;
    const whole = cursor === "" && since === 0 ? entriesWithin(store, slot, limits) : undefined;
    for (const entry of whole ?? []) add(entry);
    const rest = whole === undefined ? keysAfter(store, slot, { after: cursor, since }) : [];
    let taken = 0;
    // The entry exists: nothing has changed since its key was listed.
    while (taken < rest.length && hasRoom()) add(store.peek(slot, rest[taken++]!)!);
    if (taken < rest.length) {
      after = rest[taken - 1]!;
      break;
    }
    done.push({ slot, isEntitled: true, isSame: false });
  }
  return {
    ...reply,
    status: "ok",
    entries,
    slotsDone: done.length,
    // The highest version evicted from each slot. For snapshot data, only evictions before the snapshot
    // count.
    floors: done.map(({ slot }) =>
      slots.isCopySource(slot) ? store.floor(slot) : purges.inheritedFloor(slot),
    ),
    cleared: done.map(({ slot }) => store.clearedVersion(slot)),
    entitled: done.map(({ isEntitled }) => isEntitled),
    isSame: done.map(({ isSame }) => isSame),
    after,
  };
}

/** All entries of the slot, which need no sorting and no lookups; `undefined` if they exceed the limits. */
function entriesWithin(store: Store, slot: Slot, { bytesMax, entriesMax }: Limits): Entry[] | undefined {
  if (store.digest(slot).count > entriesMax) return undefined;
  const entries: Entry[] = [];
  let bytes = 0;
  for (const entry of store.entries(slot)) {
    if (bytes >= bytesMax) return undefined;
    entries.push(entry);
    bytes += bytesOf(entry);
  }
  return entries;
}

function bytesOf({ key, value }: Entry): number {
  return key.length + (value?.length ?? 0) + 32;
}

function keysAfter(store: Store, slot: Slot, { after, since }: { after: string; since: number }): string[] {
  const keys: string[] = [];
  for (const { key, version } of store.heads(slot)) if (key > after && version > since) keys.push(key);
  return keys.sort();
}
