// Fast path for plain sets (direct writes): the client assigns the version, sends the write to all replicas
// of the key at once, and counts their acks. This takes one round trip instead of a coordinator's two.
//
//   sent to all --> a quorum (including the first replica) acks: success --> all have acked: done
//              \--> anything else: retry the same operation through a coordinator
//
// All replicas must be connected, be alive and support the fast path, and a quorum must be in sync. The key's
// first replica must be no slower than the others. The value must be so small that three copies cost less
// than the extra hop. `core/write/fast-path-handler.ts` has the checks that replicas make.
//
// An `async` set takes this path too if all replicas are about equally near. It then waits for a quorum,
// which is hardly slower, and costs the nodes less than coordinating it.
//
// The fast path stays in use under overload, because going through a coordinator would cost the nodes more.
// For flow control, a fast-path write counts as a write to the key's first replica. It waits in the queue for
// that replica, and is sent to all replicas when it leaves the queue.
//
// Invariants:
// 1. Nothing is acknowledged without the key's first replica, because that replica answers reads without
//    asking the others.
// 2. Acks are accepted only within {@link ANSWERED_MS_MAX} of sending. A replica that restarts in between
//    stays out of quorums for longer than that (`core/replica/paxos-promises.ts`).
// 3. If a replica may have missed a write, the client tells a replica that has the write. Replicas track each
//    write until the client reports it as finished, so they can also repair it if the client dies first.

import { slotOfKey } from "../../base/hash.ts";
import type { IdTable } from "../../base/id-table.ts";
import type { RingId, Slot } from "../../base/ids.ts";
import { majorityOf } from "../../core/cluster/cluster-view.ts";
import { HybridClock } from "../../core/cluster/hybrid-clock.ts";
import { DIRECT } from "../../core/messages/capabilities.ts";
import type { ReplicateReply } from "../../core/messages/replicas.ts";
import type { Failure, Pong } from "../../core/messages/replies.ts";
import type { Change, Entry, WriteMode } from "../../core/messages/values.ts";
import { REPLICATION_DEFAULTS } from "../../core/options.ts";
import { decide } from "../../core/replica/compute-write-effect.ts";
import { hasMetadata } from "../../core/shared/entry-metadata.ts";
import type { Now } from "../../core/state-machine.ts";
import { originOfClient } from "../../core/write/fast-path-handler.ts";
import { ClusterClock } from "../connections/cluster-clock.ts";
import type { ConnectionPool } from "../connections/connection-pool.ts";
import { ATTEMPT_BYTES, type NodeLink } from "../connections/node-link.ts";
import type { TopologyView } from "../connections/topology-view.ts";
import { CircuitBreaker } from "../flow-control/circuit-breaker.ts";
import type { CallRequest, ClientEffect, ClientInput } from "../state-machine-types.ts";

/** The most replicas to which a client writes directly. With more, going through one node costs less. */
const COPIES_MAX = 3;
const ANSWERED_MS_MAX = 500;
/** An `async` write does not wait for a replica whose round trip is this much longer than the first one's. */
const FARTHER_MS_MAX = 1;
/** A write with a TTL takes the fast path only if the client knows the cluster's clock this precisely. */
const CLOCK_ERROR_MS_MAX = 20;
/** How often the client reports finished fast-path writes, so that replicas can stop tracking them. */
const CONFIRM_MS = 250;
const CONFIRM_SETS_MAX = 1_024;
/** The most under-replicated writes that the wire format allows in one `confirm` message. */
const LACKING_MAX = 1_024;
/** How long the writes to a contended key go through a coordinator, which orders them. */
const CONTESTED_MS = 1_000;
/** The most keys remembered as having write conflicts. Forgetting one only costs a retry. */
const CONTESTED_MAX = 1_000;

type SetRequest = Extract<CallRequest, { kind: "write" }>;
type PlainSet = Extract<Change, { type: "set" }>;
type SetInput = Extract<ClientInput, { kind: "call" }>;

/** A `set` sent straight to all replicas. It is kept until the last replica answers or times out. */
export class DirectSet {
  readonly id: number;
  readonly opSeq: number;
  readonly sentMs: number;
  /** When the client stops waiting for acks. */
  readonly endMs: number;
  readonly input: SetInput;
  /** Changes only when the caller extends the deadline. */
  deadlineMs: number;
  /** The connections to the key's replicas, in ring order. */
  readonly links: readonly NodeLink[];
  readonly bytes: number;
  /** Bit mask, by index in `links`, of the replicas that have not answered. */
  waiting: number;
  /** Bit masks of the replicas that stored the write, and of the in-sync replicas among them. */
  stored = 0;
  counted = 0;
  /** Bit mask of the replicas that rejected the write. */
  refused = 0;
  /** The caller has its result, or the write was handed to a coordinator. */
  isSettled = false;
  /** A replica rejected the write with an error that every other node would return too. */
  isDenied = false;

  constructor(
    input: SetInput,
    plan: Pick<DirectSet, "id" | "opSeq" | "sentMs" | "endMs" | "links" | "bytes">,
  ) {
    this.input = input;
    this.deadlineMs = input.deadlineMs;
    this.id = plan.id;
    this.opSeq = plan.opSeq;
    this.sentMs = plan.sentMs;
    this.endMs = plan.endMs;
    this.links = plan.links;
    this.bytes = plan.bytes;
    this.waiting = this.all;
  }

  get key(): string {
    return (this.input.request as SetRequest).key;
  }

  get all(): number {
    return (1 << this.links.length) - 1;
  }

  outcomes(): readonly (readonly [NodeLink, "stored" | "refused" | "no answer"])[] {
    return this.links.map((link, index) => {
      const bit = 1 << index;
      const isRefused = (this.refused & bit) !== 0;
      return [link, isRefused ? "refused" : (this.stored & bit) !== 0 ? "stored" : "no answer"];
    });
  }

  /** Whether the write can be forgotten: it succeeded or was passed to a coordinator, and no ack is due. */
  get isOver(): boolean {
    return this.isSettled && this.waiting === 0;
  }
}

/** Why a write that was sent straight to the replicas is retried through a coordinator node. */
export type FallbackReason =
  | { readonly kind: "refused" | "silent" }
  | { readonly kind: "overloaded"; readonly link: NodeLink; readonly retryAfterMs: number };

export interface DirectSetsParts {
  readonly clientId: number;
  readonly view: TopologyView;
  readonly links: ConnectionPool;
  /** The table of request IDs, shared with all other attempts so that IDs are unique. */
  readonly table: IdTable<DirectSet | object>;
  /** The size of the largest value that the client writes directly to all replicas; 0 for never. */
  readonly bytesMax: number;
  /** Called when a link has room again, to send its queued calls. */
  roomOn(link: NodeLink, now: Now, out: ClientEffect[]): void;
  /** Called when the first replica has not answered before the attempt's timeout. */
  missed(link: NodeLink, sentMs: number, now: Now, out: ClientEffect[]): void;
  /** Retries the write through a coordinator, as its second attempt. */
  handOver(set: DirectSet, reason: FallbackReason, now: Now, out: ClientEffect[]): void;
}

/** Sends writes straight to all replicas, counts the acks, and reports finished writes to the replicas. */
export class DirectSets {
  readonly #parts: DirectSetsParts;
  readonly #origin: number;
  readonly #clock = new HybridClock(REPLICATION_DEFAULTS.clockSkewMsMax);
  readonly #time = new ClusterClock();
  /** After a replica rejects a write, suspends the fast path for a few seconds and then tests it again. */
  readonly #circuitBreaker = new CircuitBreaker();
  /** Keys that other clients also write, each with the time until which it avoids the fast path. */
  readonly #contested = new Map<string, number>();
  /** The fast-path writes in order of sequence number. Finished writes are removed in batches. */
  #sets: DirectSet[] = [];
  #finishedCount = 0;
  /** The number of fast-path writes whose callers are still waiting. */
  #pending = 0;
  /** When to check for timeouts next: no later than the earliest timeout of any write. */
  #endsMs = Number.POSITIVE_INFINITY;
  // When the replicas must next be told which fast-path writes have finished.
  #confirmMs = Number.POSITIVE_INFINITY;
  #unconfirmed = 0;
  #lastSeq = 0;
  /** The under-replicated writes (as sequence numbers) that each replica will be asked to repair. */
  readonly #lacking = new Map<NodeLink, number[]>();

  constructor(parts: DirectSetsParts) {
    this.#parts = parts;
    this.#origin = originOfClient(parts.clientId);
  }

  get pending(): number {
    return this.#pending;
  }

  deadline(): number {
    return Math.min(this.#endsMs, this.#confirmMs);
  }

  /** Sends a set to all replicas. Returns false, having sent nothing, if it must go to a coordinator. */
  send(input: SetInput, opSeq: number, now: Now, out: ClientEffect[]): boolean {
    const { bytesMax } = this.#parts;
    const change = bytesMax > 0 ? plainSetOf(input.request, this.#parts.view.defaultWrite) : undefined;
    if (change === undefined || now.monoMs >= input.deadlineMs) return false;
    const { key, write = this.#parts.view.defaultWrite } = input.request as SetRequest;
    const size = change.value.length;
    if (size > bytesMax || this.#circuitBreaker.isOpen(now.monoMs) || this.#isContested(key, now.monoMs))
      return false;
    if (change.ttlMs > 0 && this.#time.errorMs(now.monoMs) > CLOCK_ERROR_MS_MAX) return false;
    const wallMs = this.#time.wallMs(now.monoMs);
    const links = this.#linksFor(slotOfKey(key), ATTEMPT_BYTES + size, now.monoMs);
    if (wallMs === undefined || links === undefined) return false;
    if (write === "async" && !areEquallyNear(links)) return false;
    const { table, links: linkTable } = this.#parts;
    const sentMs = now.monoMs;
    const attemptMs = Math.min(ANSWERED_MS_MAX, links[0]!.attemptMs(size, linkTable));
    const endMs = Math.min(input.deadlineMs, sentMs + attemptMs);
    const id = table.nextId();
    const set = new DirectSet(input, { id, opSeq, sentMs, endMs, links, bytes: ATTEMPT_BYTES + size });
    table.add(id, set);
    this.#sendAll(set, this.#entryOf(key, change, opSeq, wallMs), out);
    this.#sets.push(set);
    this.#pending++;
    this.#lastSeq = opSeq;
    this.#endsMs = Math.min(this.#endsMs, endMs);
    this.#confirmMs = Math.min(this.#confirmMs, sentMs + CONFIRM_MS);
    if (++this.#unconfirmed >= CONFIRM_SETS_MAX) this.#confirm(now, out);
    return true;
  }

  #entryOf(key: string, change: PlainSet, opSeq: number, wallMs: number): Entry {
    const { format, value } = change;
    const version = this.#clock.next(wallMs);
    const decision = decide(change, undefined, wallMs);
    const expiresAt = decision.type === "write" ? decision.expiresAt : 0;
    const opClient = this.#parts.clientId;
    return { key, version, origin: this.#origin, expiresAt, format, value, opClient, opSeq, opAttempt: 1 };
  }

  #sendAll({ id, links, bytes, sentMs, endMs }: DirectSet, entry: Entry, out: ClientEffect[]): void {
    const ringId = this.#parts.view.ringId as RingId; // there are replicas, so there is a ring
    const over = entry.version - 1;
    this.#circuitBreaker.sent(sentMs);
    for (const link of links) {
      if (link === links[0]) link.sent(bytes, sentMs);
      else link.sentAside(bytes, sentMs);
      const notAfter = link.clock.toRemoteMs(endMs);
      const message = { kind: "replicate", id, ringId, purpose: "client", entry, over, notAfter } as const;
      out.push({ kind: "send", address: link.address, message });
      if (!this.#lacking.has(link)) this.#lacking.set(link, []);
    }
  }

  /** The links to the slot's replicas; `undefined` unless all are fit and have room. */
  #linksFor(slot: Slot, bytes: number, nowMs: number): readonly NodeLink[] | undefined {
    const { view, links: table } = this.#parts;
    const list = view.preferenceList(slot);
    if (list.length < 2 || list.length > COPIES_MAX) return undefined;
    const links = new Array<NodeLink>(list.length);
    let spare = list.length - majorityOf(list.length);
    for (let index = 0; index < list.length; index++) {
      const id = list[index]!;
      const member = view.member(id);
      const link = member === undefined ? undefined : table.get(member.address);
      if (link?.phase !== "up" || !link.isResponsive || !link.can(DIRECT)) return undefined;
      // A replica that is still copying stores the write, but the quorum must do without it.
      const isSpare = index > 0 && member?.ringState === "warming" && member.liveness === "alive";
      if (isSpare ? spare-- === 0 : !view.isHealthy(id)) return undefined;
      const isFree =
        index === 0 ? link.hasRoom(bytes) && !table.isEjected(link, nowMs) : link.hasRoomAside(bytes);
      if (!isFree) return undefined;
      links[index] = link;
    }
    return links;
  }

  /** Reopens the fast path: the replicas' rejections so far were due to the outdated ring. */
  ringChanged(now: Now): void {
    this.#circuitBreaker.excuse(now.monoMs);
  }

  /** Updates the estimate of the cluster's wall clock from a heartbeat reply. */
  beat(address: string, pong: Pong, now: Now): void {
    this.#time.heard(address, pong, now.monoMs);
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
    const bit = bitOf(set, link);
    if (bit === FIRST) link.answered(set.sentMs, now, ownMs);
    if (message.kind === "failed") {
      set.refused |= bit;
      if (!message.elsewhere) set.isDenied = true;
    } else if (message.status === "stored") {
      set.stored |= bit;
      if (message.counts) set.counted |= bit;
    } else {
      set.refused |= bit;
      if (message.status === "newer") this.#contest(set.key, message.heldVersion, now);
      else this.#circuitBreaker.missed(set.sentMs, now.monoMs);
    }
    this.#answered(set, link, REFUSED, now, out);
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
    set.refused |= bitOf(set, link);
    link.window.refused(set.sentMs, now.monoMs);
    this.#answered(set, link, { kind: "overloaded", link, retryAfterMs }, now, out);
    return true;
  }

  /** Returns the fast-path write with this request ID, if it still awaits a reply on the link. */
  #on(link: NodeLink, id: number): DirectSet | undefined {
    const found = this.#parts.table.get(id);
    return found instanceof DirectSet && (found.waiting & bitOf(found, link)) !== 0 ? found : undefined;
  }

  /** Stops waiting for acks on a lost link. An unacknowledged write may or may not have been stored. */
  linkDown(link: NodeLink, now: Now, out: ClientEffect[]): void {
    this.#time.forget(link.address);
    this.#lacking.delete(link);
    for (const set of this.#sets) {
      if ((set.waiting & bitOf(set, link)) !== 0) this.#answered(set, link, REFUSED, now, out);
    }
  }

  #answered(set: DirectSet, link: NodeLink, reason: FallbackReason, now: Now, out: ClientEffect[]): void {
    this.#release(set, link);
    if (!set.isSettled) this.#progress(set, reason, now, out);
    if (set.waiting === 0) this.#end(set);
    this.#parts.roomOn(link, now, out);
  }

  /** Stops waiting for this replica. */
  #release(set: DirectSet, link: NodeLink): void {
    const bit = bitOf(set, link);
    set.waiting &= ~bit;
    if (bit === FIRST) link.release(set.bytes);
    else link.releaseAside(set.bytes);
  }

  #progress(set: DirectSet, reason: FallbackReason, now: Now, out: ClientEffect[]): void {
    const possible = set.counted | set.waiting;
    if (this.#hasQuorum(set)) {
      this.#settle(set);
      this.#circuitBreaker.answered(set.sentMs, now.monoMs);
      const result = { kind: "written", id: set.id, outcome: true } as const;
      out.push({ kind: "settle", callId: set.input.callId, result, address: set.links[0]!.address });
    } else if ((possible & FIRST) === 0 || countOf(possible) < majorityOf(set.links.length)) {
      // After a rejection that every replica will repeat, await all replies. The caller's error can then say
      // that no replica stored the write.
      if (set.isDenied && set.waiting !== 0) return;
      this.#settle(set);
      this.#parts.handOver(set, reason, now, out);
    }
  }

  #settle(set: DirectSet): void {
    set.isSettled = true;
    this.#pending--;
  }

  /** Finishes a fast-path write once every replica has answered or timed out. */
  #end(set: DirectSet): void {
    this.#parts.table.delete(set.id);
    if (2 * ++this.#finishedCount > this.#sets.length) this.#dropFinished();
    if (set.stored === set.all) return;
    const isDone = this.#hasQuorum(set);
    // Some replica may lack the write. Ask each replica that may have stored the write to send it to the
    // others. If a quorum has acknowledged the write, asking one replica of that quorum is enough.
    const holding = isDone ? set.stored : set.all & ~set.refused;
    for (const link of set.links) {
      const lacking = (holding & bitOf(set, link)) === 0 ? undefined : this.#lacking.get(link);
      lacking?.push(set.opSeq);
      if (isDone && lacking !== undefined) return;
    }
  }

  /** Removes finished writes from `#sets`. Done promptly, because long-lived objects slow down V8's GC. */
  #dropFinished(): void {
    this.#sets = this.#sets.filter((set) => !set.isOver);
    this.#finishedCount = 0;
  }

  /**
   * Whether a majority of the key's replicas stored the write. Only in-sync replicas count, and the key's
   * first replica must be among them.
   */
  #hasQuorum({ counted, links }: DirectSet): boolean {
    return (counted & FIRST) !== 0 && countOf(counted) >= majorityOf(links.length);
  }

  tick(now: Now, out: ClientEffect[]): void {
    if (now.monoMs >= this.#endsMs) {
      this.#endsMs = Number.POSITIVE_INFINITY;
      for (const set of this.#sets) {
        if (set.isOver) continue;
        if (now.monoMs >= set.endMs) this.#timedOut(set, now, out);
        else this.#endsMs = Math.min(this.#endsMs, set.endMs);
      }
    }
    if (now.monoMs >= this.#confirmMs) this.#confirm(now, out);
  }

  #timedOut(set: DirectSet, now: Now, out: ClientEffect[]): void {
    const silent = set.links.filter((link) => (set.waiting & bitOf(set, link)) !== 0);
    if ((set.waiting & FIRST) !== 0) this.#parts.missed(set.links[0]!, set.sentMs, now, out);
    for (const link of silent) this.#release(set, link);
    if (!set.isSettled) {
      this.#settle(set);
      this.#parts.handOver(set, { kind: "silent" }, now, out);
    }
    this.#end(set);
    for (const link of silent) this.#parts.roomOn(link, now, out);
  }

  /** Tells replicas which writes have finished, and which of those another replica may lack. */
  #confirm(now: Now, out: ClientEffect[]): void {
    this.#dropFinished();
    const upTo = (this.#sets[0]?.opSeq ?? this.#lastSeq + 1) - 1;
    for (const [link, lacking] of this.#lacking) {
      while (lacking.length > LACKING_MAX)
        this.#sendConfirmation(link, 0, lacking.splice(0, LACKING_MAX), out);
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

  /**
   * Handles a write conflict: a replica already holds a newer version of the key, usually from another
   * client. Moves this client's logical clock past that version, and disables the fast path for the key for a
   * second.
   */
  #contest(key: string, heldVersion: number, now: Now): void {
    this.#clock.observe(heldVersion, this.#time.wallMs(now.monoMs) ?? 0);
    this.#contested.delete(key);
    this.#contested.set(key, now.monoMs + CONTESTED_MS);
    for (const [oldest, untilMs] of this.#contested) {
      if (this.#contested.size <= CONTESTED_MAX && untilMs > now.monoMs) break;
      this.#contested.delete(oldest);
    }
  }

  #isContested(key: string, nowMs: number): boolean {
    return this.#contested.size > 0 && (this.#contested.get(key) ?? 0) > nowMs;
  }

  /** Cancels the fast-path writes of these calls. They may still take effect. */
  cancel(callIds: ReadonlySet<number>): void {
    for (const set of this.#openOf(callIds)) this.#settle(set);
  }

  extend(callIds: ReadonlySet<number>, deadlineMs: number): void {
    for (const set of this.#openOf(callIds)) set.deadlineMs = deadlineMs;
  }

  #openOf(callIds: ReadonlySet<number>): readonly DirectSet[] {
    if (this.#pending === 0) return [];
    return this.#sets.filter(({ isSettled, input }) => !isSettled && callIds.has(input.callId));
  }

  /** Tells the replicas one last time which writes have finished. Returns the IDs of the unfinished calls. */
  close(now: Now, out: ClientEffect[]): readonly number[] {
    const open = this.#sets.filter(({ isSettled }) => !isSettled);
    for (const set of open) this.#settle(set);
    if (this.#lacking.size > 0) this.#confirm(now, out);
    return open.map(({ input }) => input.callId);
  }
}

const FIRST = 1;

/** Returns the request's change if it suits the fast path: a `set` with no condition or metadata. */
function plainSetOf(request: CallRequest, defaultWrite: WriteMode): PlainSet | undefined {
  if (request.kind !== "write" || request.change.type !== "set") return undefined;
  const { change, write = defaultWrite } = request;
  const isPlain = change.condition === "none" && change.wantsVersion !== true && write !== "all";
  return isPlain && !hasMetadata(change.format, change.value) ? change : undefined;
}

/** Whether all replicas have answered a call, and none has a much longer round trip than the first. */
function areEquallyNear(links: readonly NodeLink[]): boolean {
  const limitMs = links[0]!.window.baseMs + FARTHER_MS_MAX;
  return links.every(({ meanLatency, window }) => meanLatency.ms > 0 && window.baseMs <= limitMs);
}

const REFUSED: FallbackReason = Object.freeze({ kind: "refused" });

/** Returns the link's bit in the write's masks; 0 if the write was not sent on the link. */
function bitOf({ links }: DirectSet, link: NodeLink): number {
  for (let index = 0; index < links.length; index++) if (links[index] === link) return 1 << index;
  return 0;
}

/** Counts the set bits in a mask of at most {@link COPIES_MAX} replicas. */
function countOf(bits: number): number {
  return (bits & 1) + ((bits >> 1) & 1) + ((bits >> 2) & 1);
}
