// Implements `take`, and `set` with `keepTtl`, on top of compare-and-set. The protocol has no request for
// either, so the client reads the entry, replaces exactly that version, and retries on a conflict. This works
// with nodes of every release and costs an extra read.

import type { GetReply } from "../../core/messages/replies.ts";
import { type Change, DELETE_IF_ABSENT, deleteOf, type ReadMode } from "../../core/messages/values.ts";
import {
  type Attributes,
  attributesOf,
  isSameAttributes,
  NO_ATTRIBUTES,
  tagsBeyond,
  withAttributes,
} from "../../core/shared/entry-attributes.ts";
import { bareValue, freshUntil } from "../../core/shared/entry-metadata.ts";
import { sleep } from "../../io/time/real-timers.ts";
import { nothingWritten } from "../driver/call-errors.ts";
import type { KeepPlan } from "../driver/client-settings.ts";
import type { KeepOptions } from "./arguments.ts";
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
  /** The call's own options, and the same with the defaults of its view. */
  readonly given: KeepOptions;
  readonly keep: KeepPlan;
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

/** Builds a compare-and-set that replaces the entry that was read, and keeps its expiry. */
function over(held: GetReply, set: KeepingSet): Put {
  const { value, format } = bareValue(set.change);
  const expiresAt = freshUntil(held);
  const put: Put = { type: "put", value, format, expiresAt, condition: "version", ifVersion: held.version };
  const before = attributesOf(held) ?? NO_ATTRIBUTES;
  const after = changedAttributes(before, set);
  return isSameAttributes(before, after) ? put : withAttributes(put, after);
}

/** The call's own options replace an attribute. Defaults only add to what the entry has. */
function changedAttributes(held: Attributes, { change, given, keep }: KeepingSet): Attributes {
  const own = attributesOf(change) ?? NO_ATTRIBUTES;
  const kept = given.tags !== undefined ? [] : tagsBeyond(held, own);
  const tags = [...own.tags, ...kept];
  checkTagCount(tags);
  return {
    staleMs: given.staleFor === undefined ? held.staleMs || keep.staleMs : keep.staleMs,
    tags,
    isPinned: given.pinned ?? (held.isPinned || keep.isPinned),
    isEvictedLast: given.evictLast ?? (held.isEvictedLast || keep.isEvictedLast === true),
  };
}
