// Implements `take`, and `set` with `keepTtl`, outside a list of calls. The protocol has no single request
// for either, so the client reads the entry, replaces exactly that version, and retries on a conflict.

import type { GetReply } from "../../core/messages/replies.ts";
import {
  type Change,
  DELETE_IF_ABSENT,
  deleteOf,
  type Keeping,
  type ReadMode,
} from "../../core/messages/values.ts";
import { keptAttributes, putKeepingTtl } from "../../core/shared/keep-ttl.ts";
import { sleep } from "../../io/time/real-timers.ts";
import { nothingWritten } from "../driver/call-errors.ts";
import { checkTagCount } from "./keep-options.ts";

/** How many compare-and-set attempts are made without a pause. Later attempts back off. */
const ROUNDS_WITHOUT_BACKOFF = 3;
const PAUSE_MS_MAX = 50;

type Put = Extract<Change, { type: "put" }>;
type Set = Extract<Change, { type: "set" }>;

/** The read and the conditional write that a compare-and-set retry loop performs on one key. */
export interface ReadThenWritePorts {
  read(mode: ReadMode | undefined): Promise<GetReply>;
  /** Sends a conditional write, and returns whether its condition held. */
  write(change: Set | Put): Promise<boolean>;
}

/** A `set` with `keepTtl`. */
export interface KeepingSet {
  readonly change: Set;
  readonly keeping: Keeping;
}

/**
 * Stores a value but keeps the existing entry's expiry; `change.ttlMs` applies only if the key is absent.
 * Returns `false` when the condition of `change` did not hold.
 */
export async function setKeepingTtl(set: KeepingSet, { read, write }: ReadThenWritePorts): Promise<boolean> {
  const { change } = set;
  const { condition, ifVersion } = change;
  for (let round = 0; ; round++) {
    // Retries use a quorum read. A single replica may lag, so it cannot prove that the condition is false.
    const isQuorumRead = round > 0;
    const held = await read(isQuorumRead ? "quorum" : undefined).catch(nothingWritten);
    const isMet = condition === "version" ? held.found && held.version === ifVersion : held.found;
    if (isMet) {
      if (await write(over(held, set))) return true;
    } else if (condition === "none") {
      if (await write({ ...change, condition: "absent" })) return true;
    } else if (isQuorumRead) {
      return false;
    }
    await pauseAfter(round);
  }
}

/** Deletes the entry and returns it; `undefined` on a miss. Only one concurrent caller gets the entry. */
export async function take({ read, write }: ReadThenWritePorts): Promise<GetReply | undefined> {
  for (let round = 0; ; round++) {
    const held = await read(round === 0 ? undefined : "quorum").catch(nothingWritten);
    // Send a delete even on a miss. The key may hold an expired value that is kept for `staleFor`, or a
    // `getOrSet` load may be about to store a value. The delete discards both.
    if (await write(held.found ? deleteOf(held.version) : DELETE_IF_ABSENT))
      return held.found ? held : undefined;
    await pauseAfter(round);
  }
}

async function pauseAfter(round: number): Promise<void> {
  if (round >= ROUNDS_WITHOUT_BACKOFF) await sleep(Math.random() * Math.min(PAUSE_MS_MAX, 2 ** round));
}

function over(held: GetReply, { change, keeping }: KeepingSet): Put {
  const attributes = keptAttributes(held, change, keeping);
  checkTagCount(attributes.tags);
  return putKeepingTtl(held, change, attributes);
}
