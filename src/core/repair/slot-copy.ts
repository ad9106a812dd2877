// The state of one slot in a copy job (`slot-copy-job.ts`).

import type { Slot } from "../../base/ids.ts";
import { invariant } from "../../base/invariants.ts";
import type { KeyFingerprints } from "./key-fingerprints.ts";

export type CopyState =
  /** No source has been chosen yet. */
  | "new"
  /** It is in its source's queue. */
  | "queued"
  /** It is part of a pull in flight. */
  | "pulling"
  /** The job is looking for local values that the sources lack, or is asking why they do. */
  | "checking"
  /** No source can be asked now, for example because none is reachable. */
  | "waiting"
  | "done";

const NEXT_STATES: Readonly<Record<CopyState, readonly CopyState[]>> = {
  new: ["queued", "checking", "waiting"],
  queued: ["pulling", "waiting"],
  pulling: ["queued", "checking", "waiting"],
  checking: ["queued", "checking", "waiting", "done"],
  waiting: ["queued", "checking", "waiting"],
  done: [],
};

export const isMoving = (state: CopyState): boolean => state === "queued" || state === "pulling";

/** A slot that arrives in several replies. */
export interface PartialSlot {
  /** The last key received. */
  after: string;
  /** When the slot was first requested. */
  readonly askedMs: number;
  /** This node's newest version in the slot at the first reply. The source may omit keys written later. */
  readonly newest: number;
  /** The keys received so far; `undefined` if this node held none of the slot, and so has no other key. */
  readonly keys: KeyFingerprints | undefined;
  /** The key hashes that the source has named so far, if the slot is listed. */
  readonly unmatched: number[];
}

export class SlotCopy {
  readonly slot: Slot;
  state: CopyState = "new";
  /** From how many members the slot was copied, and how many had nothing as they are copying it too. */
  copied = 0;
  blank = 0;
  /** Whether a client request is known to be waiting for the slot. */
  isDemanded = false;
  /** The job's round in which a request for the slot last arrived. */
  requestedRound = -1;
  /** Set while the slot is `queued` or `pulling`. The fields below describe the transfer from this source. */
  source: { promote(copy: SlotCopy): void } | undefined = undefined;
  /** Whether the source has asked for the slot's fingerprints. */
  isListed = false;
  /** Whether the source has announced a large value. */
  isLarge = false;
  /** Whether a received entry could not be stored yet. */
  isRefused = false;
  /** Whether a delta did not apply. The slot is then pulled as if this node held none of it. */
  needsWhole = false;
  partial: PartialSlot | undefined = undefined;

  constructor(slot: Slot) {
    this.slot = slot;
  }

  enter(state: CopyState): void {
    invariant(NEXT_STATES[this.state].includes(state), "a slot's copy goes through its states in order");
    this.state = state;
    if (!isMoving(state)) this.endTransfer();
  }

  endTransfer(): void {
    this.source = undefined;
    this.isListed = false;
    this.isLarge = false;
    this.isRefused = false;
    this.needsWhole = false;
    this.partial = undefined;
  }
}
