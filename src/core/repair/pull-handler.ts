// Answers a pull: another node's request to copy hash slots from this node's store. The handler keeps no
// state. It sends a slot's entries in hash order (`store/slot-walk.ts`), and each request names the last key
// received. The receiver does not depend on the order: releases up to 0.4.0 send in key order.
//
// A slot is skipped if its digests agree, compared if the request lists it (`slot-comparison.ts`), and
// otherwise sent whole. A node that could list it, and holds much of it, is asked to do so first.

import type { Slot } from "../../base/ids.ts";
import { PackedKeys } from "../eviction/packed-keys.ts";
import { LISTED_ENTRIES_MAX, PULL_ENTRIES_MAX } from "../messages/limits.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import { REFUSED } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";
import { Fingerprints } from "../store/fingerprints.ts";
import { positionOf, SlotWalk, STEP_ENTRIES_MAX } from "../store/slot-walk.ts";
import type { Store, WalkPosition } from "../store/store.ts";
import type { CopyParts } from "./copy-job.ts";
import { compareRange, type DifferenceSink, type ListedRange } from "./slot-comparison.ts";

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
  /** Collects the uses of the reply's keys, which the receiver should count. */
  readonly used?: PackedKeys;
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
  const listing = pull.kind === "pullNewer" ? undefined : pull.listing;
  if ((pull.kind !== "pull" || !pull.isRehearsal) && view.ring?.id !== pull.ringId)
    return { kind: "pulled", id, status: REFUSED.otherRing, ...nothing, isBusy };

  const page = new Page(parts, {
    since,
    bytesMax: (parts.isHurried === true ? 4 : 1) * ANSWER_BYTES_MAX,
    entriesMax: (parts.isHurried === true || !isBusy ? 2 : 1) * ANSWER_ENTRIES_MAX,
  });
  const [floors, cleared, entitled, isSame]: [number[], number[], boolean[], boolean[]] = [[], [], [], []];
  const unlisted: Slot[] = [];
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
    const listed = listing?.fingerprints[index];
    if (isEntitled && listed !== undefined) {
      const until = index === pull.slots.length - 1 ? (listing?.until ?? "") : "";
      const floor = listing?.floors[index] ?? 0;
      if (!page.compare({ slot, listed: new Fingerprints(listed), floor, after: cursor, until })) break;
    } else if (isEntitled && !isEqual) {
      const holdsMuch = held.count > 0 && 2 * (asked?.count ?? 0) > held.count;
      if (listing !== undefined && cursor === "" && holdsMuch) unlisted.push(slot);
      else if (!page.add(slot, cursor)) break;
    }
    // The highest version evicted from the slot. For snapshot data, only evictions before the snapshot count.
    floors.push(isSource ? store.floor(slot) : purges.inheritedFloor(slot));
    cleared.push(store.clearedVersion(slot));
    entitled.push(isEntitled && unlisted.at(-1) !== slot);
    isSame.push(isEntitled ? isEqual : slots.isFilling(slot));
  }
  const { entries, after } = page;
  const unmatched = page.unmatchedKeys.bytes;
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
    ...(unlisted.length + unmatched.length > 0 && { differences: { unlisted, unmatched } }),
  };
}

interface PageLimits {
  /** Entries up to this version are left out. */
  readonly since: number;
  readonly bytesMax: number;
  readonly entriesMax: number;
}

/** Collects the entries of one reply. */
class Page implements DifferenceSink {
  readonly entries: Entry[] = [];
  /** The last key visited, if the page ends within a slot. */
  after = "";
  readonly unmatchedKeys = new PackedKeys();
  readonly #store: Store;
  readonly #used: PackedKeys | undefined;
  readonly #limits: PageLimits;
  #bytes = 0;
  #visited = 0;
  #skipped = 0;

  constructor({ store, used }: PullParts, limits: PageLimits) {
    this.#used = used;
    this.#store = store;
    this.#limits = limits;
  }

  /** Adds the slot's entries that follow the key `cursor`. Returns whether all of them had room. */
  add(slot: Slot, cursor: string): boolean {
    const store = this.#store;
    const { since, entriesMax } = this.#limits;
    let left = store.digest(slot).count;
    if (!this.#takesSlot()) return false;
    // A slot that arrives in parts costs the receiver more, so a small one is left to the next reply.
    if (left > entriesMax - this.entries.length && 2 * left <= entriesMax) return false;
    const after = positionOf(store, cursor);
    for (const entry of since === 0 ? store.entries(slot, after) : this.#walkNewer(slot, after)) {
      const hasRoom = entry.version <= since || this.send(entry);
      this.#visited++;
      if (--left > 0 && (!hasRoom || this.#visited >= 2 * STEP_ENTRIES_MAX)) {
        this.after = entry.key;
        break;
      }
    }
    const last = this.after === "" ? undefined : positionOf(store, this.after);
    const isWhole = cursor === "" && last === undefined;
    for (const hash of store.usedHashes(slot, isWhole ? undefined : after, last)) this.used(slot, hash);
    return last === undefined;
  }

  /** Adds the entries that differ from the listed ones. Returns whether that completes the slot. */
  compare(range: ListedRange): boolean {
    if (!this.#takesSlot()) return false;
    this.after = compareRange(this.#store, range, this);
    return this.after === "";
  }

  send(entry: Entry): boolean {
    const { bytesMax, entriesMax } = this.#limits;
    this.entries.push(entry);
    this.#bytes += entry.key.length + (entry.value?.length ?? 0) + 32;
    return this.#bytes < bytesMax + ANSWER_BYTES_MAX && this.entries.length < entriesMax;
  }

  skip(): boolean {
    return ++this.#skipped <= LISTED_ENTRIES_MAX;
  }

  unmatched(slot: Slot, hash: number): void {
    this.unmatchedKeys.add(slot, hash);
  }

  used(slot: Slot, hash: number): void {
    this.#used?.add(slot, hash);
  }

  #takesSlot(): boolean {
    const { bytesMax, entriesMax } = this.#limits;
    return this.entries.length < entriesMax && this.#bytes < bytesMax && this.#visited < STEP_ENTRIES_MAX;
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
