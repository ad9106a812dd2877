// Fast path for plain sets (direct writes): the client assigns the version, sends the write to all replicas
// of the key at once, and counts their acks. This takes one round trip instead of a coordinator's two.
//
//   sent to all --> a quorum and the first replica ack: success --> all have acked: done
//              |--> refused while the ring changes: send the same version again, under the new ring
//              |--> refused by all for a conflict: start over as a new operation, through a coordinator
//              \--> anything else: retry the same operation through a coordinator
//
// All replicas must be connected, be alive and support the fast path, and a quorum must be in sync. The key's
// first replica must be no slower than the others. The value must be so small that three copies cost less
// than the extra hop. `core/write/fast-path-handler.ts` has the checks that replicas make.
//
// An `async` set never takes this path, because the first replica must order it among the key's other writes.
// No set does while conflicts are frequent or costly (`fast-path-gate.ts`).
//
// For flow control, a fast-path write counts as a write to the key's first replica. It waits in the queue for
// that replica, and is sent to all replicas when it leaves the queue.
//
// Invariants:
// 1. Nothing is acknowledged without the key's first replica, because that replica answers reads without
//    asking the others. If it is still copying the slot, it must store the write, but is not in the quorum.
// 2. Acks are accepted only within `FAST_PATH_MS` of sending. A replica that restarts in between
//    stays out of quorums for longer than that (`core/replica/paxos-promises.ts`).
// 3. If a replica may have missed a write, the client tells a replica that has the write. Replicas track each
//    write until the client reports it as finished, so they can also repair it if the client dies first.

import { slotOfKey } from "../../../base/hashing/hash.ts";
import type { RingId, Slot } from "../../../base/ids.ts";
import { filledArray } from "../../../base/structures/filled-array.ts";
import type { IdTable } from "../../../base/structures/id-table.ts";
import { majorityOf } from "../../../core/cluster/cluster-view.ts";
import { NO_LANE } from "../../../core/cluster/version-lanes.ts";
import { LACKING_MAX } from "../../../core/messages/limits.ts";
import type { ReplicateReply } from "../../../core/messages/replicas.ts";
import type { Failure, Pong } from "../../../core/messages/replies.ts";
import type { Change, Entry, WriteMode } from "../../../core/messages/values.ts";
import { decide } from "../../../core/replica/compute-write-effect.ts";
import { hasMetadata } from "../../../core/shared/entry-metadata.ts";
import { ASK_AGAIN_MS, CONFIRM_MS, SILENCE_MS } from "../../../core/shared/failover-timing.ts";
import type { Now } from "../../../core/state-machine.ts";
import { originOfClient } from "../../../core/write/fast-path-handler.ts";
import type { CallRequest, ClientEffect, TroubleCounts } from "../contract/state-machine-types.ts";
import { ATTEMPT_BYTES } from "../flow-control/link-load.ts";
import { ClusterClock } from "../links/cluster-clock.ts";
import type { ConnectionPool } from "../links/connection-pool.ts";
import type { NodeLink } from "../links/node-link.ts";
import type { TopologyView } from "../links/topology-view.ts";
import { FastPathGate } from "./fast-path-gate.ts";
import { FastPathVersions } from "./fast-path-versions.ts";
import { FastPathWrite, FIRST, type SetInput } from "./fast-path-write.ts";
import { type OverdueAttempt, recheckMs } from "./overdue-attempts.ts";

/** The most replicas to which a client writes directly. With more, going through one node costs less. */
const COPIES_MAX = 3;
/** A write with a TTL takes the fast path only if the client knows the cluster's clock this precisely. */
const CLOCK_ERROR_MS_MAX = 20;
/** How long before or after this client some nodes may learn of a new ring. */
const RING_SPREAD_MS = 500;
/** Finding the overdue writes visits all of them, so it is done no more often than this. */
const SCAN_SPACING_MS = 10;
const CONFIRM_SETS_MAX = 1_024;
/** The most under-replicated writes that the wire format allows in one `confirm` message. */
const CONFIRM_LACKING_MAX = LACKING_MAX;

type SetRequest = Extract<CallRequest, { kind: "write" }>;
type PlainSet = Extract<Change, { type: "set" }>;

/** Why a write that was sent straight to the replicas is retried through a coordinator node. */
export type FallbackReason =
  | { readonly kind: "failed" | "expired" }
  | { readonly kind: "overloaded"; readonly link: NodeLink; readonly retryAfterMs: number };

export interface FastPathWritesParts {
  readonly counts: TroubleCounts;
  readonly clientId: number;
  readonly view: TopologyView;
  readonly links: ConnectionPool;
  /** The table of request IDs, shared with all other attempts so that IDs are unique. */
  readonly table: IdTable<FastPathWrite | object>;
  /** The size of the largest value that the client writes directly to all replicas; 0 for never. */
  readonly bytesMax: number;
  /** Called when a link has room again, to send its queued calls. */
  roomOn(link: NodeLink, now: Now, out: ClientEffect[]): void;
  /** Called while a write is overdue. Returns whether to retry it through a coordinator. */
  maybeGiveUp(overdue: OverdueAttempt, now: Now, out: ClientEffect[]): boolean;
  /** Retries the write through a coordinator, as its second attempt. */
  handOver(set: FastPathWrite, reason: FallbackReason, now: Now, out: ClientEffect[]): void;
}

/** Sends writes straight to all replicas, counts the acks, and reports finished writes to the replicas. */
export class FastPathWrites {
  readonly #parts: FastPathWritesParts;
  readonly #origin: number;
  readonly #versions = new FastPathVersions();
  readonly #time = new ClusterClock();
  readonly #gate = new FastPathGate();
  /** The fast-path writes in order of sequence number. Finished writes are removed in batches. */
  #sets: FastPathWrite[] = [];
  #finishedCount = 0;
  /** The number of fast-path writes whose callers are still waiting. */
  #pending = 0;
  /** When to look for writes whose `checkMs` has come. */
  #checkMs = Number.POSITIVE_INFINITY;
  #ringChangedMs = Number.NEGATIVE_INFINITY;
  // When the replicas must next be told which fast-path writes have finished.
  #confirmMs = Number.POSITIVE_INFINITY;
  #unconfirmed = 0;
  #lastSeq = 0;
  /** The under-replicated writes (as sequence numbers) that each replica will be asked to repair. */
  readonly #lacking = new Map<NodeLink, number[]>();

  constructor(parts: FastPathWritesParts) {
    this.#parts = parts;
    this.#origin = originOfClient(parts.clientId);
  }

  get pending(): number {
    return this.#pending;
  }

  deadline(): number {
    return Math.min(this.#checkMs, this.#confirmMs);
  }

  /**
   * Sends a set to all replicas. Returns `undefined`, having sent nothing, if it must go to a coordinator.
   */
  send(input: SetInput, opSeq: number, now: Now, out: ClientEffect[]): FastPathWrite | undefined {
    const { bytesMax } = this.#parts;
    const change = bytesMax > 0 ? plainSetOf(input.request, this.#parts.view.defaultWrite) : undefined;
    if (change === undefined || now.monoMs >= input.deadlineMs) return undefined;
    const { key } = input.request as SetRequest;
    const size = change.value.length;
    if (size > bytesMax) return undefined;
    if (change.ttlMs > 0 && this.#time.errorMs(now.monoMs) > CLOCK_ERROR_MS_MAX) return undefined;
    const wallMs = this.#time.wallMs(now.monoMs);
    const links = this.#linksFor(slotOfKey(key), ATTEMPT_BYTES + size, now.monoMs);
    if (wallMs === undefined || links === undefined) return undefined;
    const { lane } = links[0]!; // a key has replicas
    if (lane.stride === NO_LANE.stride || !this.#gate.admit(key, now.monoMs, links)) return undefined;
    const version = this.#versions.next(key, lane, wallMs);
    if (version === undefined) {
      this.#gate.pause(now.monoMs);
      return undefined;
    }
    const set = new FastPathWrite(input, this.#entryOf(key, change, { opSeq, version, wallMs }), now.monoMs);
    this.#sendRound(set, links, now.monoMs, out);
    this.#sets.push(set);
    this.#pending++;
    this.#lastSeq = opSeq;
    this.#confirmMs = Math.min(this.#confirmMs, now.monoMs + CONFIRM_MS);
    if (++this.#unconfirmed >= CONFIRM_SETS_MAX) this.#confirm(now, out);
    return set;
  }

  #entryOf(
    key: string,
    change: PlainSet,
    { opSeq, version, wallMs }: Record<"opSeq" | "version" | "wallMs", number>,
  ): Entry {
    const { format, value } = change;
    const decision = decide(change, undefined, wallMs);
    const expiresAt = decision.type === "write" ? decision.expiresAt : 0;
    const opClient = this.#parts.clientId;
    return { key, version, origin: this.#origin, expiresAt, format, value, opClient, opSeq, opAttempt: 1 };
  }

  #sendRound(set: FastPathWrite, links: readonly NodeLink[], sentMs: number, out: ClientEffect[]): void {
    const { table, view } = this.#parts;
    const { entry, bytes, endMs } = set;
    const ringId = view.ringId as RingId; // there are replicas, so there is a ring
    const over = entry.version - 1;
    const id = table.nextId();
    table.add(id, set);
    set.beginRound(id, links);
    this.#checkAt(set, sentMs + links[0]!.health.attemptMs(0, this.#parts.links));
    for (const link of links) {
      if (link === links[0]) link.sent(set, sentMs);
      else link.load.sentAside(bytes, sentMs);
      link.health.expectReply(sentMs);
      const notAfter = link.clock.toRemoteMs(endMs);
      const message = { kind: "replicate", id, ringId, purpose: "client", entry, over, notAfter } as const;
      out.push({ kind: "send", address: link.address, message });
      if (!this.#lacking.has(link)) this.#lacking.set(link, []);
    }
  }

  #checkAt(set: FastPathWrite, atMs: number): void {
    set.checkMs = Math.min(set.endMs, atMs);
    this.#checkMs = Math.min(this.#checkMs, set.checkMs);
  }

  /** The links to the slot's replicas; `undefined` unless all are fit and have room. */
  #linksFor(slot: Slot, bytes: number, nowMs: number): readonly NodeLink[] | undefined {
    const { view, links: table } = this.#parts;
    const list = view.preferenceList(slot);
    if (list.length < 2 || list.length > COPIES_MAX) return undefined;
    const links = filledArray<NodeLink>(list.length);
    let spare = list.length - majorityOf(list.length);
    for (let index = 0; index < list.length; index++) {
      const id = list[index]!;
      const member = view.member(id);
      const link = member === undefined ? undefined : table.get(member.address);
      if (link?.phase !== "up" || !link.health.isResponsive || !link.acceptsDirect) return undefined;
      // A replica that is still copying stores the write, but the quorum must do without it. A first replica
      // that has just restarted is slow, and a coordinator waits only briefly for it.
      const isCopying = member?.ringState === "warming" && member.liveness === "alive";
      const isSpare = isCopying && (index > 0 || this.#isRingChanging(nowMs));
      if (isSpare ? spare-- === 0 : !view.isHealthy(id)) return undefined;
      const isFree =
        index === 0
          ? link.load.hasRoom(bytes) && !link.health.isEjected(nowMs)
          : link.load.hasRoomAside(bytes);
      if (!isFree) return undefined;
      links[index] = link;
    }
    return links;
  }

  ringChanged(now: Now): void {
    this.#ringChangedMs = now.monoMs;
    this.#gate.reopen(now.monoMs - RING_SPREAD_MS);
  }

  /** Whether some nodes may still have another ring than this client. */
  #isRingChanging(nowMs: number): boolean {
    return nowMs - this.#ringChangedMs < RING_SPREAD_MS;
  }

  /** Updates the estimate of the cluster's wall clock from a heartbeat reply, and returns it. */
  beat(address: string, pong: Pong, now: Now): number {
    this.#time.heard(address, pong, now.monoMs);
    return this.#time.wallMs(now.monoMs) ?? pong.wallMs;
  }

  /** Handles one replica's reply. Returns false if the reply is not for a fast-path write. */
  replied(
    link: NodeLink,
    message: ReplicateReply | Failure,
    { now, ownMs }: { readonly now: Now; readonly ownMs: number },
    out: ClientEffect[],
  ): boolean {
    const set = this.#on(link, message.id);
    if (set === undefined) return false;
    // The write reached the replica after its deadline. Ignore the reply: the client's timeout handles it.
    if (message.kind === "replicated" && message.status === "late") return true;
    const bit = set.bitOf(link);
    if (bit === FIRST) link.answered(set, { nowMs: now.monoMs, ownMs });
    if (message.kind === "failed") {
      set.refused |= bit;
      set.mayResend = false;
      if (!message.elsewhere) set.isDenied = true;
    } else if (message.status === "stored") {
      set.stored |= bit;
      if (message.isInSync) set.counted |= bit;
    } else {
      set.refused |= bit;
      set.hasConflict ||= message.status === "newer";
      set.mayResend &&= message.status === "ring";
      if (message.status === "newer")
        this.#versions.observe(message.heldVersion, this.#time.wallMs(now.monoMs) ?? 0);
    }
    this.#answered(set, link, FAILED, now, out);
    return true;
  }

  /** Handles a node's overload rejection. Returns whether it was for a fast-path write. */
  overloaded(
    link: NodeLink,
    { id, retryAfterMs }: { readonly id: number; readonly retryAfterMs: number },
    now: Now,
    out: ClientEffect[],
  ): boolean {
    const set = this.#on(link, id);
    if (set === undefined) return false;
    set.refused |= set.bitOf(link);
    set.mayResend = false;
    link.load.refused(set, now.monoMs);
    this.#answered(set, link, { kind: "overloaded", link, retryAfterMs }, now, out);
    return true;
  }

  /** Returns the fast-path write with this request ID, if it still awaits a reply on the link. */
  #on(link: NodeLink, id: number): FastPathWrite | undefined {
    const found = this.#parts.table.get(id);
    return found instanceof FastPathWrite && (found.waiting & found.bitOf(link)) !== 0 ? found : undefined;
  }

  /** Stops waiting for acks on a lost link. An unacknowledged write may or may not have been stored. */
  linkDown(link: NodeLink, now: Now, out: ClientEffect[]): void {
    this.#time.forget(link.address);
    this.#lacking.delete(link);
    for (const set of this.#sets) {
      if ((set.waiting & set.bitOf(link)) === 0) continue;
      set.mayResend = false;
      this.#answered(set, link, FAILED, now, out);
    }
  }

  #answered(set: FastPathWrite, link: NodeLink, reason: FallbackReason, now: Now, out: ClientEffect[]): void {
    this.#release(set, link);
    if (!set.isSettled) this.#progress(set, reason, now, out);
    if (set.isOver) this.#end(set);
    this.#parts.roomOn(link, now, out);
  }

  /** Stops waiting for this replica. */
  #release(set: FastPathWrite, link: NodeLink): void {
    const bit = set.bitOf(link);
    set.waiting &= ~bit;
    if (bit === FIRST) link.load.release(set);
    else link.load.releaseAside(set.bytes);
  }

  #progress(set: FastPathWrite, reason: FallbackReason, now: Now, out: ClientEffect[]): void {
    if (set.isAcknowledged) {
      this.#settle(set);
      this.#gate.succeeded();
      const result = { kind: "written", id: set.id, outcome: true } as const;
      out.push({ kind: "settle", callId: set.input.callId, result, address: set.links[0]!.address });
    } else if (!set.maySucceed) {
      // While all replicas may yet refuse, await their replies. The write then certainly had no effect.
      if ((set.isDenied || (set.hasConflict && set.stored === 0)) && set.waiting !== 0) return;
      if (!this.#mayResend(set, now)) this.#handOver(set, reason, now, out);
      else if (set.waiting === 0) this.#checkAt(set, now.monoMs + ASK_AGAIN_MS);
    }
  }

  /** Whether another round may succeed, and soon. A coordinator would have to run Paxos for the retry. */
  #mayResend(set: FastPathWrite, now: Now): boolean {
    return (
      set.mayResend &&
      this.#isRingChanging(now.monoMs) &&
      now.monoMs - Math.max(set.sentMs, this.#ringChangedMs) < SILENCE_MS
    );
  }

  #handOver(set: FastPathWrite, reason: FallbackReason, now: Now, out: ClientEffect[]): void {
    this.#settle(set);
    // The other causes, a lost link and a ring change, pass by themselves.
    const isRefused = set.refused !== 0 && !set.isDenied && !this.#isRingChanging(now.monoMs);
    if (isRefused || reason.kind === "expired") this.#gate.fellBack(now.monoMs);
    this.#parts.handOver(set, reason, now, out);
  }

  #settle(set: FastPathWrite): void {
    set.isSettled = true;
    this.#pending--;
  }

  /** Finishes a fast-path write once every replica has answered or timed out. */
  #end(set: FastPathWrite): void {
    if (2 * ++this.#finishedCount > this.#sets.length) this.#dropFinished();
    this.#endRound(set);
  }

  #endRound(set: FastPathWrite): void {
    this.#parts.table.delete(set.id);
    if (set.stored === set.all) return;
    const isDone = set.isAcknowledged;
    // Some replica may lack the write. Ask each replica that may have stored the write to send it to the
    // others. If a quorum has acknowledged the write, asking one replica of that quorum is enough.
    const holding = isDone ? set.stored : set.all & ~set.refused;
    for (const link of set.links) {
      const lacking = (holding & set.bitOf(link)) === 0 ? undefined : this.#lacking.get(link);
      lacking?.push(set.opSeq);
      if (isDone && lacking !== undefined) return;
    }
  }

  /** Removes finished writes from `#sets`. Done promptly, because long-lived objects slow down V8's GC. */
  #dropFinished(): void {
    this.#sets = this.#sets.filter((set) => !set.isOver);
    this.#finishedCount = 0;
  }

  tick(now: Now, out: ClientEffect[]): void {
    if (now.monoMs >= this.#checkMs) {
      this.#checkMs = Number.POSITIVE_INFINITY;
      for (const set of this.#sets) {
        if (set.isOver) continue;
        if (now.monoMs < set.checkMs) this.#checkAt(set, set.checkMs);
        else if (now.monoMs >= set.endMs) this.#giveUp(set, now, out);
        else if (set.waiting === 0) this.#resend(set, now, out);
        else this.#overdue(set, now, out);
      }
      this.#checkMs = Math.max(this.#checkMs, now.monoMs + SCAN_SPACING_MS);
    }
    if (now.monoMs >= this.#confirmMs) this.#confirm(now, out);
  }

  #resend(set: FastPathWrite, now: Now, out: ClientEffect[]): void {
    const links = this.#linksFor(slotOfKey(set.entry.key), set.bytes, now.monoMs);
    if (links === undefined) {
      this.#giveUp(set, now, out);
      return;
    }
    this.#parts.counts.retries++;
    this.#endRound(set);
    this.#sendRound(set, links, now.monoMs, out);
  }

  /** Late acks still count after a hand-over, because each saves a hint. */
  #overdue(set: FastPathWrite, now: Now, out: ClientEffect[]): void {
    const { sentMs, deadlineMs, waiting } = set;
    const link = set.linksIn(waiting)[0]!; // an ack is due
    const isNodeAtFault = (waiting & FIRST) !== 0;
    const overdue = { link, sentMs, deadlineMs, kind: "other", isNodeAtFault } as const;
    if (!set.isSettled && this.#parts.maybeGiveUp(overdue, now, out)) this.#handOver(set, FAILED, now, out);
    this.#checkAt(set, set.isSettled ? set.endMs : recheckMs(link, now.monoMs));
  }

  #giveUp(set: FastPathWrite, now: Now, out: ClientEffect[]): void {
    const silent = set.linksIn(set.waiting);
    for (const link of silent) this.#release(set, link);
    if (!set.isSettled) this.#handOver(set, { kind: "expired" }, now, out);
    this.#end(set);
    for (const link of silent) this.#parts.roomOn(link, now, out);
  }

  /** Tells replicas which writes have finished, and which of those another replica may lack. */
  #confirm(now: Now, out: ClientEffect[]): void {
    this.#dropFinished();
    const upTo = (this.#sets[0]?.opSeq ?? this.#lastSeq + 1) - 1;
    for (const [link, lacking] of this.#lacking) {
      while (lacking.length > CONFIRM_LACKING_MAX)
        this.#sendConfirmation(link, 0, lacking.splice(0, CONFIRM_LACKING_MAX), out);
      this.#sendConfirmation(link, upTo, lacking.splice(0), out);
    }
    this.#unconfirmed = 0;
    const isDone = this.#sets.length === 0;
    if (isDone) this.#lacking.clear();
    this.#confirmMs = isDone ? Number.POSITIVE_INFINITY : now.monoMs + CONFIRM_MS;
  }

  #sendConfirmation(link: NodeLink, upTo: number, lacking: readonly number[], out: ClientEffect[]): void {
    const message = { kind: "confirm", id: 0, upTo, lacking, namedBefore: link.namedCount } as const;
    link.namedCount += lacking.length;
    out.push({ kind: "send", address: link.address, message });
  }

  /** Cancels the fast-path writes of these calls. They may still take effect. */
  cancel(callIds: ReadonlySet<number>): void {
    for (const set of this.#openOf(callIds)) this.#abandon(set);
  }

  #abandon(set: FastPathWrite): void {
    this.#settle(set);
    if (set.isOver) this.#end(set);
  }

  extend(callIds: ReadonlySet<number>, deadlineMs: number): void {
    for (const set of this.#openOf(callIds)) set.deadlineMs = deadlineMs;
  }

  #openOf(callIds: ReadonlySet<number>): readonly FastPathWrite[] {
    if (this.#pending === 0) return [];
    return this.#sets.filter(({ isSettled, input }) => !isSettled && callIds.has(input.callId));
  }

  /** Tells the replicas one last time which writes have finished. Returns the IDs of the unfinished calls. */
  close(now: Now, out: ClientEffect[]): readonly number[] {
    const open = this.#sets.filter(({ isSettled }) => !isSettled);
    for (const set of open) this.#abandon(set);
    if (this.#lacking.size > 0) this.#confirm(now, out);
    return open.map(({ input }) => input.callId);
  }
}

/** Returns the request's change if it suits the fast path: a `set` with no condition or metadata. */
function plainSetOf(request: CallRequest, defaultWrite: WriteMode): PlainSet | undefined {
  if (request.kind !== "write" || request.change.type !== "set") return undefined;
  const { change, write = defaultWrite } = request;
  const isPlain = change.condition === "none" && change.wantsVersion !== true && write === "quorum";
  return isPlain && !hasMetadata(change.format, change.value) ? change : undefined;
}

const FAILED: FallbackReason = Object.freeze({ kind: "failed" });
