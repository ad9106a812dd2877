// Answers a pull: another node's request to copy hash slots from this node's store. The handler keeps no
// state. It sends a slot's entries in hash order (`store/slot-walk.ts`), and each request names the last key
// received. The receiver does not depend on the order: releases up to 0.4.0 send in key order.

import type { Slot } from "../../base/ids.ts";
import { PULL_ENTRIES_MAX } from "../messages/limits.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import { REFUSED } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";
import { positionOf, SlotWalk, STEP_ENTRIES_MAX } from "../store/slot-walk.ts";
import type { Store, WalkPosition } from "../store/store.ts";
import type { CopyParts } from "./slot-copy-job.ts";

/**
 * A reply takes no further slot beyond this many bytes, and ends within a slot at twice as many. Clients'
 * writes wait behind a reply on the connection.
 */
const ANSWER_BYTES_MAX = 128 * 1024;
/** The most entries in a reply while clients are served. Otherwise twice as many: the protocol's limit. */
const ANSWER_ENTRIES_MAX = PULL_ENTRIES_MAX / 2;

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
  const { id } = pull;
  const nothing = { entries: [], slotsDone: 0, floors: [], cleared: [], entitled: [], isSame: [], after: "" };
  const offersLoaded = pull.kind === "pullLoaded" && parts.hasTrustedSnapshot === true;
  const since = pull.kind === "pullNewer" ? pull.since : 0;
  if ((pull.kind !== "pull" || !pull.isRehearsal) && view.ring?.id !== pull.ringId)
    return { kind: "pulled", id, status: REFUSED.otherRing, ...nothing, isBusy };

  const page = new Page(store, {
    since,
    bytesMax: (parts.isHurried === true ? 4 : 1) * ANSWER_BYTES_MAX,
    entriesMax: (parts.isHurried === true || !isBusy ? 2 : 1) * ANSWER_ENTRIES_MAX,
  });
  const [floors, cleared, entitled, isSame]: [number[], number[], boolean[], boolean[]] = [[], [], [], []];
  for (let index = 0; index < pull.slots.length; index++) {
    const slot = pull.slots[index]!;
    const cursor = index === 0 ? pull.after : "";
    const asked = pull.digests[index];
    const held = store.digest(slot);
    const isSource = slots.isCopySource(slot);
    // Of a trusted snapshot, offer every slot that has data, even one that now belongs to other members.
    const isEntitled = isSource || (offersLoaded && (slots.isWarming(slot) || held.count > 0));
    const isSameSum = asked?.sum === held.sum || asked?.sum === store.strictDigest(slot).sum;
    const isEqual = cursor === "" && isSameSum && asked?.count === held.count;
    if (isEntitled && !isEqual && !page.add(slot, cursor)) break;
    // The highest version evicted from the slot. For snapshot data, only evictions before the snapshot count.
    floors.push(isSource ? store.floor(slot) : purges.inheritedFloor(slot));
    cleared.push(store.clearedVersion(slot));
    entitled.push(isEntitled);
    isSame.push(isEntitled ? isEqual : slots.isFilling(slot));
  }
  const { entries, after } = page;
  return {
    kind: "pulled",
    id,
    status: "ok",
    entries,
    slotsDone: floors.length,
    floors,
    cleared,
    entitled,
    isSame,
    after,
    isBusy,
  };
}

interface PageLimits {
  /** Entries up to this version are left out. */
  readonly since: number;
  readonly bytesMax: number;
  readonly entriesMax: number;
}

/** Collects the entries of one reply. */
class Page {
  readonly entries: Entry[] = [];
  /** The last key visited, if the page ends within a slot. */
  after = "";
  readonly #store: Store;
  readonly #limits: PageLimits;
  #bytes = 0;
  #visited = 0;

  constructor(store: Store, limits: PageLimits) {
    this.#store = store;
    this.#limits = limits;
  }

  /** Adds the slot's entries that follow the key `cursor`. Returns whether all of them had room. */
  add(slot: Slot, cursor: string): boolean {
    const { since, bytesMax, entriesMax } = this.#limits;
    let left = this.#store.digest(slot).count;
    const room = entriesMax - this.entries.length;
    if (room === 0 || this.#bytes >= bytesMax || this.#visited >= STEP_ENTRIES_MAX) return false;
    // A slot that arrives in parts costs the receiver more, so a small one is left to the next reply.
    if (left > room && 2 * left <= entriesMax) return false;
    const after = positionOf(this.#store, cursor);
    for (const entry of since === 0 ? this.#store.entries(slot, after) : this.#walkNewer(slot, after)) {
      if (entry.version > since) {
        this.entries.push(entry);
        this.#bytes += entry.key.length + (entry.value?.length ?? 0) + 32;
      }
      this.#visited++;
      const isFull = this.#bytes >= bytesMax + ANSWER_BYTES_MAX || this.entries.length >= entriesMax;
      if (--left > 0 && (isFull || this.#visited >= 2 * STEP_ENTRIES_MAX)) {
        this.after = entry.key;
        return false;
      }
    }
    return true;
  }

  /** Like {@link Store.entries}, but does not read the values that will be left out. */
  *#walkNewer(slot: Slot, after: WalkPosition): Generator<Entry, void> {
    for (const walk = new SlotWalk(this.#store, slot, after); !walk.isDone; ) {
      for (const head of walk.next()) {
        const isNewer = head.version > this.#limits.since;
        const entry = isNewer ? this.#store.peek(slot, head.key) : { ...head, value: undefined };
        if (entry !== undefined) yield entry;
      }
    }
  }
}
