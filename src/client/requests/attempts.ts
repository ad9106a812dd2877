// The attempts of a client that no node has answered yet: what was sent, to whom, and what room it takes
// there.
//
// Reads that go to one node at one moment are one attempt together (read-group.ts). One of them that is not
// simply answered becomes a call of its own, as if it had always been one.
//
// Invariants:
// 1. The attempts at one write share an operation id, number themselves, and each carries a `notAfter` at or
//    before the moment at which the next one is sent because of silence: one that sat in a paused node cannot
//    start after the client has moved on.
// 2. No link has more attempts under way than its window (window.ts), but for its first. The calls behind
//    them wait in the link's queue, and go on when there is room. Attempts that wait for other clients do not
//    count, or they would hold up calls that the node could answer at once. The node bounds them.

import type { Alarms } from "../../base/alarms.ts";
import type { IdTable } from "../../base/id-table.ts";
import type { Now } from "../../core/machine.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { ReadScope } from "../../core/messages/values.ts";
import { needsCurrent } from "../../core/replica/decide.ts";
import type { CallRequest, ClientEffect, GetOptions } from "../client-machine.ts";
import type { LinkTable } from "../connections/link-table.ts";
import { ATTEMPT_MS_PER_CALL_BEFORE, ATTEMPT_MS_TOTAL_MAX, type NodeLink } from "../connections/node-link.ts";
import type { TopologyView } from "../connections/topology-view.ts";
import { type Attempt, buildRequest, type Call, requestBytes, scopeOf } from "./call.ts";
import { DirectSet } from "./direct-sets.ts";
import { ReadGroup } from "./read-group.ts";
import type { Router } from "./router.ts";

/**
 * A read that any replica may answer is asked of a second one when it takes longer than nearly all do at the
 * usual node, within these bounds (Dean and Barroso, "The tail at scale", 2013); at most one read in twenty
 * is (`HEDGES`).
 */
const HEDGE_MS_MIN = 2;
const HEDGE_MS_MAX = 50;

/** What marking a key takes at most on a busy node. */
const MARK_MS = 300;
/** After so long a node gives a transaction up by itself. Another attempt before that would abort it. */
const COMMIT_MS = 2_000;

/** What attempts are made with. */
export interface AttemptsParts {
  readonly clientId: number;
  readonly view: TopologyView;
  readonly links: LinkTable;
  readonly router: Router;
  readonly alarms: Alarms<Call | ReadGroup>;
  /** By the number of each: the attempt, or the group of reads or the set that it is one of. */
  readonly table: IdTable<Attempt | ReadGroup | DirectSet>;
  /** Makes a call of a read that was asked for in a group. */
  makeCall(callId: number, request: CallRequest, times: ReadTimes): Call;
  /** Sends a call that waited for room to all replicas, if it is a set that may go there: then it is none. */
  sendToAll(call: Call, now: Now, out: ClientEffect[]): boolean;
}

/** From when to when a call goes. */
export interface ReadTimes {
  readonly startMs: number;
  readonly deadlineMs: number;
}

/** What reads of one moment have in common, whichever nodes they go to. */
export interface ReadsInCommon {
  readonly get: GetOptions;
  /** Which replicas may answer, as `get` and the cluster say. */
  readonly read: ReadScope;
  readonly isPatient: boolean;
  readonly sentMs: number;
  readonly deadlineMs: number;
}

/** See the top of the file. */
export class Attempts {
  readonly #parts: AttemptsParts;
  readonly #table: AttemptsParts["table"];
  /** Reads that are open in groups. */
  #grouped = 0;
  /** Links with a group that is being put together. */
  #grouping: NodeLink[] = [];

  constructor(parts: AttemptsParts) {
    this.#parts = parts;
    this.#table = parts.table;
  }

  /** Reads that are open in groups, and no calls of their own. */
  get grouped(): number {
    return this.#grouped;
  }

  // ---- sending

  /** @param isHedge Whether the call stays where its attempt before is */
  send(call: Call, link: NodeLink, now: Now, out: ClientEffect[], isHedge = false): void {
    const { clientId, links, view } = this.#parts;
    const { request } = call;
    const attemptMs = link.attemptMs(requestBytes(request), links) + waitingMs(request);
    const untilMs = Math.min(call.deadlineMs, now.monoMs + attemptMs);
    const id = this.#table.nextId();
    const bytes = link.weightOf(request);
    call.attemptCount += 1;
    const attempt: Attempt = { id, call, number: call.attemptCount, link, sentMs: now.monoMs, bytes };
    call.addAttempt(attempt);
    this.#table.add(id, attempt);
    if (waitsForOthers(request)) link.sentAside(bytes, now.monoMs);
    else link.sent(bytes, now.monoMs);
    // A read may still be answered late; a write must not start when the client has moved on.
    const notAfter = link.clock.toRemoteMs(request.kind === "get" ? call.deadlineMs : untilMs);
    const message = buildRequest(call, id, {
      notAfter,
      begunAt: link.clock.toRemoteMs(call.startMs),
      clientId,
      read: view.defaultRead,
      write: view.defaultWrite,
      isDecidedThere: this.#isDecidedThere(call, link),
    });
    out.push({ kind: "send", address: link.address, message });
    if (isHedge) return;
    const read = request.kind === "get" ? scopeOf(request, view.defaultRead) : undefined;
    this.#waitFor(attempt, untilMs, this.#hedgeAtMs(read, now.monoMs));
  }

  /** Sends a read, in one group with the others that go there before {@link endGroups}. */
  sendRead(
    link: NodeLink,
    { key, callId }: { readonly key: string; readonly callId: number },
    common: ReadsInCommon,
    out: ClientEffect[],
  ): void {
    const { get, read, sentMs, deadlineMs } = common;
    let group = link.openGroup;
    if (group === undefined || group.isFull) {
      group = this.#openGroup(link, common);
      link.openGroup = group;
      this.#grouping.push(link);
    }
    const id = this.#table.nextId();
    this.#table.add(id, group);
    group.add(id, key, callId);
    this.#grouped++;
    link.sent(group.plan.bytes, sentMs);
    const notAfter = link.clock.toRemoteMs(deadlineMs);
    const message = { kind: "get", id, key, read, want: get.want, notAfter } as const;
    out.push({ kind: "send", address: link.address, message });
  }

  #openGroup(link: NodeLink, { get, read, isPatient, sentMs, deadlineMs }: ReadsInCommon): ReadGroup {
    const { alarms, links } = this.#parts;
    const attemptEndsMs = sentMs + link.attemptMs(0, links);
    const hedgeAtMs = this.#hedgeAtMs(read, sentMs);
    const bytes = link.answerWeight(get);
    const group = new ReadGroup({
      link,
      get,
      isPatient,
      sentMs,
      deadlineMs,
      attemptEndsMs,
      hedgeAtMs,
      bytes,
    });
    alarms.set(group, Math.min(deadlineMs, attemptEndsMs, hedgeAtMs));
    return group;
  }

  /** Reads that are sent from now on make other groups. */
  endGroups(): void {
    for (const link of this.#grouping) link.openGroup = undefined;
    if (this.#grouping.length > 0) this.#grouping = [];
  }

  /** From now on the call is where this attempt is. */
  #waitFor(attempt: Attempt, untilMs: number, hedgeAtMs: number): void {
    const { call } = attempt;
    call.phase = "sent";
    call.current = attempt;
    call.attemptEndsMs = untilMs;
    this.#parts.alarms.set(call, Math.min(untilMs, hedgeAtMs, call.deadlineMs));
  }

  /** When somebody else is to be asked as well about a read that is sent now. */
  #hedgeAtMs(read: ReadScope | undefined, nowMs: number): number {
    if (read !== "any") return Number.POSITIVE_INFINITY;
    return nowMs + Math.min(HEDGE_MS_MAX, Math.max(HEDGE_MS_MIN, this.#parts.links.usualLatencyMs));
  }

  /**
   * A node hands a write that depends on what is there on to the first replica that it can reach, so that one
   * node decides: the very one that is passed over here.
   */
  #isDecidedThere(call: Call, link: NodeLink): boolean {
    return isDependent(call.request) && this.#parts.router.isPassingOver(call, link);
  }

  // ---- what is under way

  /** The unanswered attempt with the number, if it is on the link. */
  on(link: NodeLink, id: number): Attempt | undefined {
    const found = this.#table.get(id);
    if (found instanceof DirectSet) return undefined;
    if (!(found instanceof ReadGroup)) return found?.link === link ? found : undefined;
    return found.plan.link === link ? this.single(found, id) : undefined;
  }

  /** All that are on the link. */
  allOn(link: NodeLink): readonly Attempt[] {
    return this.#table.ids().flatMap((id) => this.on(link, id) ?? []);
  }

  /** Makes calls of their own of the reads in groups: of those of certain calls, when these are given. */
  ungroup(callIds?: ReadonlySet<number>): void {
    for (const [group, id] of this.#openReads(callIds)) this.single(group, id);
  }

  #openReads(callIds?: ReadonlySet<number>): readonly (readonly [ReadGroup, number])[] {
    if (this.#grouped === 0) return [];
    const groups = [...new Set(this.#table.values())].filter((each) => each instanceof ReadGroup);
    return groups.flatMap((group) => group.openIds(callIds).map((id) => [group, id] as const));
  }

  /** Makes a call of its own of an open read, with this one attempt behind it. */
  single(group: ReadGroup, id: number): Attempt {
    const { link, get, isPatient, sentMs, deadlineMs, attemptEndsMs, hedgeAtMs, bytes } = group.plan;
    const index = group.indexOf(id);
    const request = { kind: "get", key: group.keyAt(index), ...get } as const;
    const call = this.#parts.makeCall(this.#take(group, index), request, { startMs: sentMs, deadlineMs });
    call.isPatient = isPatient;
    call.attemptCount = 1;
    const attempt: Attempt = { id, call, number: 1, link, sentMs, bytes };
    const ownEndMs = Math.min(
      sentMs + ATTEMPT_MS_TOTAL_MAX,
      attemptEndsMs + index * ATTEMPT_MS_PER_CALL_BEFORE,
    );
    call.addAttempt(attempt);
    this.#table.replace(id, attempt);
    this.#waitFor(attempt, ownEndMs, hedgeAtMs);
    return attempt;
  }

  /** Ends what the group has to do with a read. Returns its call. */
  #take(group: ReadGroup, index: number): number {
    this.#grouped--;
    const callId = group.take(index);
    if (group.size === 0) this.#parts.alarms.clear(group);
    return callId;
  }

  // ---- ends

  /**
   * Takes the answer to an open read of a group. Returns whether the message was one.
   *
   * @param ownMs how much of the round trip may have been this process's own
   */
  readAnswered(
    link: NodeLink,
    message: GetReply,
    { now, ownMs }: { readonly now: Now; readonly ownMs: number },
    out: ClientEffect[],
  ): boolean {
    const { id } = message;
    const group = this.#table.get(id);
    if (!(group instanceof ReadGroup) || group.plan.link !== link) return false;
    link.answered(group.plan.sentMs, now, ownMs);
    link.answerBytes.sample(message.value.length);
    const callId = this.#take(group, group.indexOf(id));
    out.push({ kind: "settle", callId, result: message, address: link.address });
    this.#release(id, link, group.plan.bytes, now, out);
    return true;
  }

  /** Nobody waits for the reads of these calls any more. */
  cancelReads(callIds: ReadonlySet<number>, now: Now, out: ClientEffect[]): void {
    for (const [group, id] of this.#openReads(callIds)) {
      this.#take(group, group.indexOf(id));
      this.#release(id, group.plan.link, group.plan.bytes, now, out);
    }
  }

  /** The attempt needs no answer any more. */
  end(attempt: Attempt, now: Now, out: ClientEffect[]): void {
    const { id, call, link, bytes } = attempt;
    call.removeAttempt(attempt);
    this.#table.delete(id);
    if (waitsForOthers(call.request)) link.releaseAside(bytes);
    else link.release(bytes);
    this.roomOn(link, now, out);
  }

  /** Its room is free for others: who waits for it goes on. */
  #release(id: number, link: NodeLink, bytes: number, now: Now, out: ClientEffect[]): void {
    this.#table.delete(id);
    link.release(bytes);
    this.roomOn(link, now, out);
  }

  /** There may be room on the link for others. */
  roomOn(link: NodeLink, now: Now, out: ClientEffect[]): void {
    if (link.phase !== "up") return;
    for (let call = link.queue.next; call !== undefined; call = link.queue.next) {
      if (!link.hasRoom(link.weightOf(call.request))) return;
      link.queue.delete(call);
      if (!this.#parts.sendToAll(call, now, out)) this.send(call, link, now, out);
    }
  }

  clear(): void {
    this.#table.clear();
  }
}

/** Whether the call is a write that depends on what is there. */
export function isDependent(request: CallRequest): boolean {
  return request.kind === "write" && needsCurrent(request.change);
}

function waitsForOthers(request: CallRequest): boolean {
  return (request.kind === "queue" || request.kind === "claim") && request.waitMs > 0;
}

/** What the node takes beside its own work: it may wait for what another client does. */
function waitingMs(request: CallRequest): number {
  if (request.kind === "queue" || request.kind === "claim") return request.waitMs + MARK_MS;
  return request.kind === "write" && request.change.type === "commit" ? COMMIT_MS : 0;
}
