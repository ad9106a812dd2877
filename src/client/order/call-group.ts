// Picks the waiting calls that a write takes along, and connects their combined write to the cluster.

import { type CommandClass, type Grants, mayUseKey } from "../../base/connection/acl-grants.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { CallReply } from "../core/contract/state-machine-types.ts";
import type { EntryTags } from "../core/order/call-order.ts";
import { isRemoval } from "../core/order/failed-removals.ts";
import type { Step } from "../core/order/step.ts";
import type { CallLimits, ClientDriver } from "../driver/client-driver.ts";
import { combine, isCombinable } from "./combined-write.ts";
import type { OrderedCall } from "./ordered-call.ts";

/** The most calls in one write, which bounds the work of a single step. The next write takes the others. */
const GROUP_CALLS_MAX = 4_096;
/** The share of its timeout that a call may lose by sharing a write with a delete. */
const LOST_SHARE_MAX = 1 / 4;

export interface Group {
  /** The write, and the calls behind it. */
  readonly calls: readonly OrderedCall[];
  /** Resolves to the replies of the first calls. With none, they must run one by one. */
  run(): Promise<readonly CallReply[]>;
}

export interface GroupPorts {
  readonly driver: ClientDriver;
  isClear(call: OrderedCall, entryTags: EntryTags): boolean;
  deadlineOf(call: OrderedCall): number;
}

/** Returns `undefined` if the call runs by itself. */
export function groupBehind(
  first: OrderedCall,
  { driver, isClear, deadlineOf }: GroupPorts,
): Group | undefined {
  const { step } = first;
  const { grants } = driver;
  if ((step.kind !== "write" && step.kind !== "take") || !mayJoin(first, grants)) return undefined;
  const { key, write } = step;
  // A write with a delete ends by that call's deadline: later it could remove what followed the error.
  const endMsOf = (call: OrderedCall): number =>
    isRemoval(call.step) ? deadlineOf(call) : Number.POSITIVE_INFINITY;
  const leastMsOf = (call: OrderedCall): number => deadlineOf(call) - LOST_SHARE_MAX * call.timeoutMs;
  let [endMs, leastMs] = [endMsOf(first), leastMsOf(first)];
  const calls = [first];
  for (
    let next = first.ticket.after;
    next?.isWanted === true && calls.length < GROUP_CALLS_MAX;
    next = next.after
  ) {
    const { call } = next;
    if (!mayJoin(call, grants) || ("write" in call.step && call.step.write !== write)) break;
    endMs = Math.min(endMs, endMsOf(call));
    leastMs = Math.max(leastMs, leastMsOf(call));
    if (endMs < leastMs) break;
    calls.push(call);
  }
  if (calls.length === 1) return undefined;

  // A call whose time is up fails by itself, and the write goes on for the others.
  const limits = (): CallLimits => ({
    deadlineMs: Math.min(Math.max(...calls.map(deadlineOf)), ...calls.map(endMsOf)),
    isSubCall: true,
    priority: calls.every(({ priority }) => priority === "bulk") ? "bulk" : "single",
    isPatient: calls.every(({ isPatient }) => isPatient === true),
  });
  const isAsync = (write ?? driver.core.view.defaultWrite) === "async";
  const read = {
    kind: "get",
    key,
    want: "entry",
    read: isAsync ? "one" : "quorum",
    skipsNear: true,
  } as const;
  const combination = combine(
    calls.map((call) => call.step),
    {
      isClear: (index, entryTags) => isClear(calls[index]!, entryTags),
      read: (select) => driver.call({ ...read, ...(select && { select }) }, limits()) as Promise<GetReply>,
      write: (change) => driver.call({ kind: "write", key, change, write }, limits()),
      wallMs: driver.wallMs,
    },
  );
  if (combination === undefined) return undefined;
  calls.length = combination.count;
  return { calls, run: combination.run };
}

function mayJoin({ step, task, mustRunAlone, ticket }: OrderedCall, grants: Grants | undefined): boolean {
  if (mustRunAlone || !isCombinable(step) || (task !== undefined && step.kind !== "take")) return false;
  // A node must see each call that it forbids.
  return grants === undefined || classesOf(step).every((each) => mayUseKey(grants, each, ticket.key));
}

function classesOf(step: Step): readonly CommandClass[] {
  if (step.kind === "write") return [step.change.type === "delete" ? "delete" : "write"];
  return step.kind === "take" ? ["read", "delete"] : ["read"];
}
