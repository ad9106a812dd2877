// The calls of a key wait for each other, so a popular key would get one write per round trip. Instead, the
// write whose turn has come takes the calls behind it along, as one list (`core/write/apply-list.ts`). They
// take effect at one instant, so their order holds for other clients too.
//
// Plain sets need no list, which takes a proposal: the last one stands for all, and may take the fast path.

import type { Grants } from "../../base/connection/acl-grants.ts";
import { CacheError } from "../../base/errors.ts";
import { slotOfKey } from "../../base/hashing/hash.ts";
import { LIST_BYTES_MAX, LIST_CALLS_MAX } from "../../core/messages/limits.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { DELETE, type ListedCall, WRITE_MODES } from "../../core/messages/values.ts";
import { isListable, listedBytes, needsRecordedResult } from "../../core/replica/compute-write-effect.ts";
import { forbiddenCall } from "../../core/requests/permissions.ts";
import { HEAD } from "../../core/store/value-head.ts";
import { parseResults } from "../../core/write/list-results.ts";
import type { EntryTags } from "../core/order/call-order.ts";
import { isRemoval } from "../core/order/failed-removals.ts";
import { tagsIn, usesVersion } from "../core/order/step.ts";
import type { CallLimits, ClientDriver } from "../driver/client-driver.ts";
import type { CallResult } from "../driver/waiters.ts";
import type { OrderedCall } from "./ordered-call.ts";
import { TrimmedList } from "./trimmed-list.ts";

/** The share of its timeout that a call may lose by being in a list. */
const LOST_SHARE_MAX = 1 / 4;
/** A list yields one event. So a few waiting calls go one by one, unless they only set or count. */
const MIXED_CALLS_MIN = 4;
/** No node of the previous release can retry a list. Beside one, only a backlog is worth that risk. */
const UPGRADE_CALLS_MIN = 16;
/**
 * A burst's window may have only one call of each key, so a list fills up to this length with calls that are
 * held back. Longer lists would save little, and other clients would wait behind a window full of them.
 */
const HELD_CALLS_MAX = 64;
const TAKE: ListedCall = { read: { want: "value", select: undefined }, change: DELETE, keeping: undefined };

export interface Group {
  /** The write, and the calls behind it. */
  readonly calls: readonly OrderedCall[];
  /** Resolves to the results of the first calls. With none, the first must run by itself. */
  run(): Promise<readonly CallResult[]>;
}

export interface GroupPorts {
  readonly driver: ClientDriver;
  /** Whether no invalidation or clear must come before the call, given the entry's tags. */
  isClear(call: OrderedCall, entryTags: EntryTags): boolean;
  deadlineOf(call: OrderedCall): number;
}

/** Returns `undefined` if the call runs by itself. */
export function groupBehind(first: OrderedCall, ports: GroupPorts): Group | undefined {
  const { driver, isClear, deadlineOf } = ports;
  if (!first.isWrite) return undefined;
  const isUpgraded = driver.core.allSpeak(PROTOCOL_3);
  const mayList = isUpgraded || driver.core.firstReplicaSpeaks(first.ticket.key, PROTOCOL_3, driver.nowMs());
  const strength = strengthOf(first, driver);
  const calls: OrderedCall[] = [];
  const listed: ListedCall[] = [];
  const trimmed = new TrimmedList();
  let [endMs, leastMs, largestBytes] = [Number.POSITIVE_INFINITY, 0, 0];
  for (let next: OrderedCall | undefined = first; next !== undefined; next = next.ticket.after?.call) {
    if (!next.ticket.isWanted && calls.length >= HELD_CALLS_MAX) break;
    const own = listedOf(next, driver.grants);
    const ownStrength = next.isWrite ? strengthOf(next, driver) : strength;
    if (own === undefined || ownStrength > strength || (next !== first && !isClear(next, []))) break;
    if (!mayList && !isPlainSet(own)) break;
    // A list with a delete ends by that call's deadline: later it could remove what followed the error.
    if (isRemoval(next.step)) endMs = Math.min(endMs, deadlineOf(next));
    // A weaker write may succeed where the first cannot, and must then have its time.
    const untilMs = deadlineOf(next) - LOST_SHARE_MAX * next.timeoutMs;
    if (ownStrength < strength && untilMs > deadlineOf(first)) break;
    leastMs = Math.max(leastMs, untilMs);
    if (endMs < leastMs || calls.length === LIST_CALLS_MAX) break;
    trimmed.add(own);
    largestBytes = Math.max(largestBytes, listedBytes(own));
    if (trimmed.bytes > Math.min(LIST_BYTES_MAX + largestBytes, driver.core.view.valueBytesMax)) break;
    calls.push(next);
    listed.push(own);
  }
  const usualMin = isPlainSet(listed[0]) || listed.every(isCounting) ? 2 : MIXED_CALLS_MIN;
  if (calls.length < (isUpgraded || listed.every(isPlainSet) ? usualMin : UPGRADE_CALLS_MIN))
    return undefined;
  return { calls, run: () => send(listed, calls, ports) };
}

async function send(
  listed: readonly ListedCall[],
  calls: readonly OrderedCall[],
  { driver, isClear, deadlineOf }: GroupPorts,
): Promise<readonly CallResult[]> {
  const first = calls[0]!; // a group has a write
  const { key } = first.ticket;
  // A call whose time is up fails by itself, and the list goes on for the others.
  const limits = (): CallLimits => ({
    deadlineMs: Math.min(
      Math.max(...calls.map(deadlineOf)),
      ...calls.filter(({ step }) => isRemoval(step)).map(deadlineOf),
    ),
    isSubCall: true,
    priority: calls.every(({ priority }) => priority === "bulk") ? "bulk" : "single",
    isPatient: calls.every(({ isPatient }) => isPatient === true),
    started: (callId) => {
      if (calls.every(({ set }) => set === first.set)) first.callId = callId;
    },
  });
  const endFor = (held: EntryTags): number | undefined => {
    let tags = held;
    for (const [index, call] of calls.entries()) {
      if (index > 0 && !isClear(call, tags)) return index;
      // Later calls may find the tags that this one attaches.
      if (call.ticket.tags.length > 0) tags &&= [...new Set([...tags, ...call.ticket.tags])];
    }
    return undefined;
  };
  // Only the entry's tags show that an invalidation between the calls does not concern it.
  const head = { kind: "get", key, want: "entry", select: HEAD, skipsNear: true } as const;
  const tags = (): Promise<EntryTags> =>
    (driver.call(head, limits()) as Promise<GetReply>).then(tagsIn, () => undefined);
  const sent = listed.slice(0, endFor(undefined) && endFor(await tags()));
  const write = WRITE_MODES[strengthOf(first, driver)];
  if (sent.every(isPlainSet)) {
    const written = await driver.call({ kind: "write", key, change: sent.at(-1)!.change!, write }, limits());
    return sent.map(() => written);
  }
  const trimmed = new TrimmedList();
  for (const call of sent) trimmed.add(call);
  const change = { type: "list", calls: trimmed.calls } as const;
  const reply = await driver.call({ kind: "write", key, change, write }, limits());
  const results = reply.kind === "written" && reply.results ? parseResults(reply.results, sent) : undefined;
  if (results === undefined)
    throw new CacheError("ERR_PROTOCOL", "A node sent malformed results", { applied: "maybe" });
  return results.map((result) =>
    result.kind === "failed"
      ? new CacheError(result.code, result.message, { details: { slot: slotOfKey(key) }, applied: "no" })
      : result,
  );
}

/** The call as a part of a list; `undefined` if it cannot be one. */
function listedOf(call: OrderedCall, grants: Grants | undefined): ListedCall | undefined {
  const listed = call.mustRunAlone ? undefined : describe(call);
  // A node must see each call that it forbids by itself.
  return listed && (!grants || forbiddenCall(listed, call.ticket.key, grants) === undefined)
    ? listed
    : undefined;
}

function describe({ step, task }: OrderedCall): ListedCall | undefined {
  if (step.kind === "take") return TAKE;
  if (step.kind === "write" && (task !== undefined || !isListable(step.change)))
    return step.listed && { read: undefined, ...step.listed };
  if (step.kind === "write") return { read: undefined, change: step.change, keeping: undefined };
  if (step.kind !== "get" || task !== undefined) return undefined;
  const want = step.get.want === "entry" && !usesVersion(step) ? "value" : step.get.want;
  return { read: { want, select: step.select ?? step.listedSelect }, change: undefined, keeping: undefined };
}

/** The index of a write's mode in `WRITE_MODES`. A list has the mode of its first call. */
function strengthOf({ step }: OrderedCall, { core }: ClientDriver): number {
  const mode = ("write" in step ? step.write : undefined) ?? core.view.defaultWrite;
  const isRecorded = step.kind === "write" && needsRecordedResult(step.change);
  return WRITE_MODES.indexOf(mode === "async" && isRecorded ? "quorum" : mode);
}

function isPlainSet(call: ListedCall | undefined): boolean {
  return call?.change?.type === "set" && call.change.condition === "none" && call.keeping === undefined;
}

function isCounting({ change }: ListedCall): boolean {
  return change === undefined || change.type === "increment" || change.type === "rateLimit";
}
