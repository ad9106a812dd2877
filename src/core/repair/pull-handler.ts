// Answers a pull: another node's request to copy hash slots from this node's store. The handler keeps no
// state. Keys are sent in order, and each request names the last key received. So after a lost reply or a
// restart, only one request has to be repeated.

import type { Slot } from "../../base/ids.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { Store } from "../store/store.ts";
import type { CopyParts } from "./slot-copy-job.ts";

/** A pull reply ends once it has this many bytes or entries, so that building it does not delay clients. */
const ANSWER_BYTES_MAX = 128 * 1024;
const ANSWER_ENTRIES_MAX = 128;

/** Builds the reply to one pull. `isBusy`: whether this node is serving client requests. */
export function answerPull(
  pull: Pull | PullLoaded | PullNewer,
  parts: Pick<CopyParts, "store" | "slots" | "view" | "purges"> & { readonly hasTrustedSnapshot?: boolean },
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
    const rest = keysAfter(store, slot, { after: cursor, since });
    let taken = 0;
    while (
      taken < rest.length &&
      (entries.length === 0 || (bytes < ANSWER_BYTES_MAX && entries.length < ANSWER_ENTRIES_MAX))
    ) {
      const entry = store.peek(slot, rest[taken++]!)!; // nothing changed since its key was listed
      entries.push(entry);
      bytes += entry.key.length + (entry.value?.length ?? 0) + 32;
    }
    if (taken < rest.length) {
      after = taken > 0 ? rest[taken - 1]! : cursor;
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

function keysAfter(store: Store, slot: Slot, { after, since }: { after: string; since: number }): string[] {
  const keys: string[] = [];
  for (const { key, version } of store.heads(slot)) if (key > after && version > since) keys.push(key);
  return keys.sort();
}
