// Write combining. The writes of a key wait for each other, so a popular key would get one write per round
// trip. Instead, the write whose turn has come takes the calls behind it along, in one of four ways:
//
//   first call          requests                                   the other calls
//   a plain set         the last value is set, or deleted          are applied to a copy of the value
//   a delete            that delete                                are reads and deletes, and find nothing
//   an increment        one increment by the sum                   are increments and reads
//   a rate limit        one write with all costs                   have the same limit
//   any other write     a read, and a compare-and-set              are applied to a copy of what was read
//
// All calls take effect at the instant of that one write, so their order holds for other clients too.

import { utf8Bytes } from "../../base/text/utf8.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { CANCEL_RESERVATION_MS } from "../../core/messages/special-values.ts";
import { type Change, VALUE_FORMAT } from "../../core/messages/values.ts";
import type { CallReply } from "../core/contract/state-machine-types.ts";
import type { EntryTags } from "../core/order/call-order.ts";
import { CollectionDraft, needsAllMembers, selectionFor } from "../core/order/collection-draft.ts";
import { type Step, usesVersion } from "../core/order/step.ts";
import { DELETE, type Draft, MISS, ValueDraft } from "../core/order/value-draft.ts";
import { nothingWritten } from "../driver/call-errors.ts";
import { outcomeIn } from "../driver/waiters.ts";
import { leadingRateLimits, rateLimitOf, takeAll } from "./combined-rate-limit.ts";

/** A compare-and-set takes two round trips, and five after a conflict. It must replace at least this many. */
const ROUND_TRIPS_MIN = 4;
/** Other clients' writes wait this long at most for a reserved key. A round trip and a read fit into it. */
const RESERVATION_MS = 50;
/** Reading this many members costs as much as the round trips that one read of a range would add. */
const MEMBERS_PER_RANGE = 512;
/** A larger edit is worth a round trip of its own. */
const EDIT_BYTES_MAX = 16_384;

/** Versions count from 2025, and passed this number within its first days. */
const UNUSED_VERSIONS = 2 ** 40;

const UNCHANGED: CallReply = Object.freeze({ kind: "written", id: 0, outcome: false });

export interface CombiningPorts {
  /** Whether no invalidation or clear must come before the call at this index, given the entry's tags. */
  isClear(index: number, entryTags: EntryTags): boolean;
  read(select: Uint8Array | undefined): Promise<GetReply>;
  write(change: Change): Promise<CallReply>;
  wallMs(): number;
}

export interface Combination {
  /** How many of the first calls it may answer. */
  readonly count: number;
  /** Resolves to the replies of the first calls. With none, they must run one by one. */
  run(): Promise<readonly CallReply[]>;
}

/** Whether the call can be a part of a combined write. */
export function isCombinable(step: Step): boolean {
  if (step.kind !== "write") return step.kind === "get" || step.kind === "take";
  const { change } = step;
  if (change.type === "edit") return change.members.length <= EDIT_BYTES_MAX;
  return ["set", "delete", "touch", "increment", "rateLimit"].includes(change.type);
}

/**
 * Plans one write for the calls of a key, of which the first is a write; `undefined` if that gains nothing.
 */
export function combine(steps: readonly Step[], ports: CombiningPorts): Combination | undefined {
  // Only a node can decide a rate limit, by the cluster's clock.
  const limited = steps.findIndex(rateLimitOf);
  if (limited > 0) return combine(steps.slice(0, limited), ports);
  if (limited === 0) {
    const changes = leadingRateLimits(steps);
    return changes.length > 1 ? { count: changes.length, run: () => takeAll(changes, ports) } : undefined;
  }
  if (isPlainSet(steps[0]!)) {
    const draft = new ValueDraft(undefined, ports.wallMs());
    const replies = repliesOf(draft, steps, ports);
    const run = () => ports.write(draft.change()!).then(() => replies); // the first call has changed it
    return replies.length > 1 ? { count: replies.length, run } : undefined;
  }
  const [count, write] = isDelete(steps[0]!)
    ? [deletedCount(steps, ports), deleteOnce]
    : [summedCount(steps, ports), addUp];
  if (roundTripsOf(steps.slice(count)) + 1 >= ROUND_TRIPS_MIN && count < steps.length / 2)
    return { count: steps.length, run: () => compareAndSet(steps, ports) };
  return count > 1 ? { count, run: () => write(steps.slice(0, count), ports) } : undefined;
}

function repliesOf(draft: Draft, steps: readonly Step[], ports: CombiningPorts): readonly CallReply[] {
  const replies: CallReply[] = [];
  for (const [index, step] of steps.entries()) {
    const reply = index === 0 || ports.isClear(index, draft.tags) ? draft.apply(step) : undefined;
    if (reply === undefined) break;
    replies.push(reply);
  }
  return withVersions(replies, steps);
}

/**
 * A value that a later call of the group replaces is never stored, so a read of it gets a version that no
 * entry has. Only a node knows the version of the last value, so the group ends before a read that needs it.
 */
function withVersions(replies: CallReply[], steps: readonly Step[]): readonly CallReply[] {
  const lastWrite = replies.findLastIndex(
    (reply, index) => steps[index]!.kind === "take" || (reply.kind === "written" && reply.outcome !== false),
  );
  for (const [index, reply] of replies.entries()) {
    const step = steps[index]!; // each reply has its call
    if (step.kind !== "get" || !usesVersion(step) || reply.kind !== "got") continue;
    if (!reply.found || reply.version > 0) continue;
    if (index > lastWrite) return replies.slice(0, index);
    replies[index] = { ...reply, version: 1 + Math.floor(Math.random() * UNUSED_VERSIONS) };
  }
  return replies;
}

/** The round trips that the calls before the first plain set take. A read or a delete takes reads along. */
function roundTripsOf(steps: readonly Step[]): number {
  let count = 0;
  let leader: Step | undefined;
  for (const step of steps) {
    if (isPlainSet(step)) break;
    if (leader !== undefined && (isDelete(leader) ? findsNothing(step) : isRead(leader) && isRead(step)))
      continue;
    leader = step;
    count++;
  }
  return count;
}

function isRead(step: Step): boolean {
  return step.kind === "get";
}

function isDelete(step: Step): boolean {
  return step.kind === "write" && step.change.type === "delete";
}

/** Whether the call's result is known, and the key stays empty, if it follows a delete. */
function findsNothing(step: Step): boolean {
  if (step.kind !== "write") return isRead(step) || step.kind === "take";
  return step.change.type === "delete" || step.change.type === "touch";
}

/** How many of the first calls one delete can answer. */
function deletedCount(steps: readonly Step[], ports: CombiningPorts): number {
  const end = steps.findIndex(
    (step, index) => index > 0 && !(findsNothing(step) && ports.isClear(index, [])),
  );
  return end < 0 ? steps.length : end;
}

async function deleteOnce(steps: readonly Step[], ports: CombiningPorts): Promise<readonly CallReply[]> {
  const deleted = await ports.write(DELETE);
  return [deleted, ...steps.slice(1).map((step) => (step.kind === "write" ? UNCHANGED : MISS))];
}

function isPlainSet(step: Step): boolean {
  return step.kind === "write" && step.change.type === "set" && step.change.condition === "none";
}

type Increment = Extract<Change, { type: "increment" }>;

function incrementOf(step: Step): Increment | undefined {
  return step.kind === "write" && step.change.type === "increment" ? step.change : undefined;
}

/** How many of the first calls one increment can answer; at least the first itself. */
function summedCount(steps: readonly Step[], ports: CombiningPorts): number {
  const first = incrementOf(steps[0]!);
  if (first === undefined) return 1;
  let sum = first.by;
  let count = 1;
  for (; count < steps.length && ports.isClear(count, undefined); count++) {
    const step = steps[count]!; // below the length
    if (step.kind === "get" && !usesVersion(step)) continue;
    const next = incrementOf(step);
    if (next === undefined || !isAlike(first, next) || !isAlike(next, first)) break;
    // A sum of fractions would round differently, and a sum of mixed signs could hide an overflow.
    if (!Number.isSafeInteger(sum) || !Number.isSafeInteger(sum + next.by) || sum * next.by < 0) break;
    sum += next.by;
  }
  return count;
}

function isAlike(a: Increment, b: Increment): boolean {
  for (const name in a)
    if (name !== "by" && a[name as keyof Increment] !== b[name as keyof Increment]) return false;
  return true;
}

async function addUp(steps: readonly Step[], ports: CombiningPorts): Promise<readonly CallReply[]> {
  let later = steps.reduce((sum, step) => sum + (incrementOf(step)?.by ?? 0), 0);
  const reply = await ports.write({ ...incrementOf(steps[0]!)!, by: later }); // the first is an increment
  const total = Number(outcomeIn(reply));
  return steps.map((step): CallReply => {
    later -= incrementOf(step)?.by ?? 0;
    if (step.kind !== "get") return { ...reply, kind: "written", id: 0, outcome: total - later };
    return { ...MISS, found: true, format: VALUE_FORMAT.number, value: utf8Bytes(String(total - later)) };
  });
}

/** Tries once optimistically, and once more while the key's other writes wait. */
async function compareAndSet(steps: readonly Step[], ports: CombiningPorts): Promise<readonly CallReply[]> {
  for (const isReserved of [false, true]) {
    if (isReserved) await ports.write({ type: "reserve", holdMs: RESERVATION_MS }).catch(nothingWritten);
    const draft = await readDraft(steps, ports).catch(nothingWritten);
    const replies = draft === undefined ? [] : repliesOf(draft, steps, ports);
    const change = draft?.change();
    if (change === undefined) {
      if (isReserved) ports.write({ type: "reserve", holdMs: CANCEL_RESERVATION_MS }).catch(() => undefined);
      const [first] = steps;
      // The trim of a set that is too large to read must not make all calls behind it run one by one.
      const isTooLarge = replies.length === 0 && first?.kind === "write" && needsAllMembers(first);
      return isTooLarge ? [await ports.write(first.change)] : replies;
    }
    if (outcomeIn(await ports.write(change)) !== false) return replies;
  }
  return [];
}

/** Returns `undefined` if the first call edits a collection that the key does not hold. */
async function readDraft(steps: readonly Step[], ports: CombiningPorts): Promise<Draft | undefined> {
  const [first] = steps;
  const isEdit = first?.kind === "write" && first.change.type === "edit";
  if (!isEdit) return new ValueDraft(await ports.read(undefined), ports.wallMs());
  const draft = CollectionDraft.open(await ports.read(selectionFor(steps, ports.wallMs())), ports.wallMs());
  if (draft === undefined || draft.unknownCount === 0) return draft;
  const isWholeCheaper = draft.unknownCount <= MEMBERS_PER_RANGE * steps.filter(needsAllMembers).length;
  return isWholeCheaper ? CollectionDraft.open(await ports.read(undefined), ports.wallMs()) : draft;
}
