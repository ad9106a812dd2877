// Sets that this client coordinates itself: it gives the write its version, sends it to all replicas of the
// key at once, and counts their answers. One round trip, where a coordinator takes two.
//
//   sent to all --> the first replica and enough others have it: answered --> the last one has it: over
//              \--> anything else: a coordinator goes on, with the next attempt of the same operation
//
// Only in calm weather: all replicas are connected, well and of this build, the first is no slower than the
// others, and the value is small enough for three copies of it to cost less than a detour. What replicas look
// at themselves, `core/write/direct-writes.ts` says.
//
// Load is no weather. To the links such a set is what one is that the first replica coordinates: it waits for
// room there, and goes this way when its turn comes. A coordinator costs the nodes more, so load that led to
// it would keep itself up.
//
// Invariants:
// 1. Nothing is acknowledged without the key's first replica, which answers reads alone.
// 2. Answers count only within {@link ANSWERED_MS_MAX} of the sending. A replica that restarts in between
//    counts for nothing for longer than that (`core/replica/promises.ts`).
// 3. Whatever a replica may have missed is named to one that has it. The replicas remember all that this
//    client has not confirmed, so the same is done if it is gone before it says so.

import { slotOfKey } from "../../base/hash.ts";
import type { IdTable } from "../../base/id-table.ts";
import type { RingId, Slot } from "../../base/ids.ts";
import { DIRECT } from "../../core/capabilities.ts";
import { majorityOf } from "../../core/cluster/cluster-view.ts";
import { HybridClock } from "../../core/cluster/hybrid-clock.ts";
import type { Now } from "../../core/machine.ts";
import type { ReplicateReply } from "../../core/messages/replicas.ts";
import type { Failure, Pong } from "../../core/messages/replies.ts";
import type { Change, Entry, WriteMode } from "../../core/messages/values.ts";
import { hasMetadata } from "../../core/metadata.ts";
import { REPLICATION_DEFAULTS } from "../../core/options.ts";
import { decide } from "../../core/replica/decide.ts";
import { originOfClient } from "../../core/write/direct-writes.ts";
import type { CallRequest, ClientEffect, ClientInput } from "../client-machine.ts";
import { ClusterClock } from "../connections/cluster-clock.ts";
import type { LinkTable } from "../connections/link-table.ts";
import { ATTEMPT_BYTES, type NodeLink } from "../connections/node-link.ts";
import type { TopologyView } from "../connections/topology-view.ts";
import { CircuitBreaker } from "../flow-control/circuit-breaker.ts";

/** Of more copies a coordinator's cost less, for it sits next to them. */
const COPIES_MAX = 3;
const ANSWERED_MS_MAX = 500;
/** What has a time to live is left to coordinators while this client knows the time less well than this. */
const CLOCK_ERROR_MS_MAX = 20;
/** How often replicas are told what they need not remember; sooner when there is much. */
const CONFIRM_MS = 250;
const CONFIRM_SETS_MAX = 1_024;
/** Sets that one message names; the wire takes no more. The simulator has its own, to be here more often. */
const LACKING_MAX = 1_024;
/** Of a key that others write as well a coordinator puts the writes in order, for so long. */
const CONTESTED_MS = 1_000;
/** Such keys; past it the oldest are forgotten, and cost a round trip. */
const CONTESTED_MAX = 1_000;

type SetRequest = Extract<CallRequest, { kind: "write" }>;
type PlainSet = Extract<Change, { type: "set" }>;
type SetInput = Extract<ClientInput, { kind: "call" }>;

/** A set on its way to the replicas of its key, or answered, with one of them still to be heard. */
export class DirectSet {
  readonly id: number;
  readonly opSeq: number;
  readonly sentMs: number;
  /** Nobody is waited for any longer. */
  readonly endMs: number;
  readonly input: SetInput;
  /** Moved only when its caller gives it more time. */
  deadlineMs: number;
  /** To the replicas, in ring order; and what it weighs on each. */
  readonly links: readonly NodeLink[];
  readonly bytes: number;
  // One bit for each link.
  /** Who has not answered. */
  waiting: number;
  /** Who has stored it; and who of them counts. */
  stored = 0;
  counted = 0;
  /** Who has refused it. */
  refused = 0;
  /** The caller was told, or waits for a coordinator now. */
  isSettled = false;
  /** Somebody says that nobody else will take it either. */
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

  /** What each replica has said so far. */
  story(): readonly (readonly [NodeLink, "stored" | "refused" | "no answer"])[] {
    return this.links.map((link, index) => {
      const bit = 1 << index;
      const isRefused = (this.refused & bit) !== 0;
      return [link, isRefused ? "refused" : (this.stored & bit) !== 0 ? "stored" : "no answer"];
    });
  }

  /** Whether nothing more is to come of it here. */
  get isOver(): boolean {
    return this.isSettled && this.waiting === 0;
  }
}

/** Why a coordinator has to go on. */
export type Trouble =
  | { readonly kind: "refused" | "silent" }
  | { readonly kind: "overloaded"; readonly link: NodeLink; readonly retryAfterMs: number };

export interface DirectSetsParts {
  readonly clientId: number;
  readonly view: TopologyView;
  readonly links: LinkTable;
  /** Shared with all other attempts, so that no two have one number. */
  readonly table: IdTable<DirectSet | object>;
  /** The largest value that goes this way; 0 for none. */
  readonly bytesMax: number;
  /** There may be room on the link again. */
  roomOn(link: NodeLink, now: Now, out: ClientEffect[]): void;
  /** A node has not answered in its time. */
  missed(link: NodeLink, sentMs: number, now: Now, out: ClientEffect[]): void;
  /** The set is to be made by a coordinator, as its second attempt. */
  handOver(set: DirectSet, trouble: Trouble, now: Now, out: ClientEffect[]): void;
}

/** See the top of the file. */
export class DirectSets {
  readonly #parts: DirectSetsParts;
  readonly #origin: number;
  readonly #clock = new HybridClock(REPLICATION_DEFAULTS.clockSkewMsMax);
  readonly #time = new ClusterClock();
  /**
   * Of the cluster as a whole: from a refusal on, nothing goes this way for seconds, and then one set first.
   */
  readonly #weather = new CircuitBreaker();
  /** Keys that others write as well, and until when. */
  readonly #contested = new Map<string, number>();
  /** In the order of their numbers; with some that are over. */
  #sets: DirectSet[] = [];
  #overCount = 0;
  /** Calls that wait for an answer. */
  #pending = 0;
  /** The earliest end of any set, or before that. */
  #endsMs = Number.POSITIVE_INFINITY;
  // What the replicas remember of this client.
  #confirmMs = Number.POSITIVE_INFINITY;
  #unconfirmed = 0;
  #lastSeq = 0;
  /** Who has anything to be confirmed, and which sets others lack that this one has. */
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

  // ---- sending

  /** Sends a set to all replicas. False when it is to go to a coordinator: then nothing has been done. */
  send(input: SetInput, opSeq: number, now: Now, out: ClientEffect[]): boolean {
    const { bytesMax } = this.#parts;
    const change = bytesMax > 0 ? plainSetOf(input.request, this.#parts.view.defaultWrite) : undefined;
    if (change === undefined || now.monoMs >= input.deadlineMs) return false;
    const { key } = input.request as SetRequest;
    const size = change.value.length;
    if (size > bytesMax || this.#weather.isMarked(now.monoMs) || this.#isContested(key, now.monoMs))
      return false;
    if (change.ttlMs > 0 && this.#time.errorMs(now.monoMs) > CLOCK_ERROR_MS_MAX) return false;
    const wallMs = this.#time.wallMs(now.monoMs);
    const links = this.#linksFor(slotOfKey(key), ATTEMPT_BYTES + size, now.monoMs);
    if (wallMs === undefined || links === undefined) return false;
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
    this.#weather.sent(sentMs);
    for (const link of links) {
      if (link === links[0]) link.sent(bytes, sentMs);
      else link.sentAside(bytes, sentMs);
      const notAfter = link.clock.toRemoteMs(endMs);
      const message = { kind: "replicate", id, ringId, purpose: "client", entry, over, notAfter } as const;
      out.push({ kind: "send", address: link.address, message });
      if (!this.#lacking.has(link)) this.#lacking.set(link, []);
    }
  }

  /** `undefined` unless all replicas are well, and there is room. */
  #linksFor(slot: Slot, bytes: number, nowMs: number): readonly NodeLink[] | undefined {
    const { view, links: table } = this.#parts;
    const list = view.preferenceList(slot);
    if (list.length < 2 || list.length > COPIES_MAX) return undefined;
    const links = new Array<NodeLink>(list.length);
    for (let index = 0; index < list.length; index++) {
      const id = list[index]!;
      const member = view.member(id);
      const link = member === undefined ? undefined : table.get(member.address);
      if (link?.phase !== "up" || !link.isResponsive || !view.isWell(id) || !link.can(DIRECT))
        return undefined;
      const isFree =
        index === 0 ? link.hasRoom(bytes) && !table.isEjected(link, nowMs) : link.hasRoomAside(bytes);
      if (!isFree) return undefined;
      links[index] = link;
    }
    return links;
  }

  // ---- answers

  /** A heartbeat was answered. */
  beat(address: string, pong: Pong, now: Now): void {
    this.#time.heard(address, pong, now.monoMs);
  }

  /**
   * Takes the answer of one replica. Returns whether the message was one.
   *
   * @param ownMs how much of the round trip may have been this process's own
   */
  replied(
    link: NodeLink,
    message: ReplicateReply | Failure,
    { now, ownMs }: { readonly now: Now; readonly ownMs: number },
    out: ClientEffect[],
  ): boolean {
    const set = this.#on(link, message.id);
    if (set === undefined) return false;
    // Its time is over here as well, and the next tick sees to it.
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
      else this.#weather.missed(set.sentMs, now.monoMs);
    }
    this.#answered(set, link, REFUSED, now, out);
    return true;
  }

  /** The node begins nothing now. Returns whether it was asked for a set. */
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

  /** The set with that number, if the link's node still has to answer. */
  #on(link: NodeLink, id: number): DirectSet | undefined {
    const found = this.#parts.table.get(id);
    return found instanceof DirectSet && (found.waiting & bitOf(found, link)) !== 0 ? found : undefined;
  }

  /** What was under way there may have arrived. */
  linkDown(link: NodeLink, now: Now, out: ClientEffect[]): void {
    this.#time.forget(link.address);
    this.#lacking.delete(link);
    for (const set of this.#sets) {
      if ((set.waiting & bitOf(set, link)) !== 0) this.#answered(set, link, REFUSED, now, out);
    }
  }

  #answered(set: DirectSet, link: NodeLink, trouble: Trouble, now: Now, out: ClientEffect[]): void {
    this.#release(set, link);
    if (!set.isSettled) this.#progress(set, trouble, now, out);
    if (set.waiting === 0) this.#end(set);
    this.#parts.roomOn(link, now, out);
  }

  /** The node is not waited for any longer. */
  #release(set: DirectSet, link: NodeLink): void {
    const bit = bitOf(set, link);
    set.waiting &= ~bit;
    if (bit === FIRST) link.release(set.bytes);
    else link.releaseAside(set.bytes);
  }

  #progress(set: DirectSet, trouble: Trouble, now: Now, out: ClientEffect[]): void {
    const possible = set.counted | set.waiting;
    if (this.#hasEnough(set)) {
      this.#settle(set);
      this.#weather.answered(set.sentMs, now.monoMs);
      const result = { kind: "written", id: set.id, outcome: true } as const;
      out.push({ kind: "settle", callId: set.input.callId, result, address: set.links[0]!.address });
    } else if ((possible & FIRST) === 0 || countOf(possible) < majorityOf(set.links.length)) {
      // Where it is not allowed, it is not allowed to anybody: who says so last makes that certain.
      if (set.isDenied && set.waiting !== 0) return;
      this.#settle(set);
      this.#parts.handOver(set, trouble, now, out);
    }
  }

  #settle(set: DirectSet): void {
    set.isSettled = true;
    this.#pending--;
  }

  /** Everybody has answered, or has had time to. */
  #end(set: DirectSet): void {
    this.#parts.table.delete(set.id);
    if (2 * ++this.#overCount > this.#sets.length) this.#dropOver();
    if (set.stored === set.all) return;
    const isDone = this.#hasEnough(set);
    // Who has it, or may have it. One is enough, where that is certain.
    const holding = isDone ? set.stored : set.all & ~set.refused;
    for (const link of set.links) {
      const lacking = (holding & bitOf(set, link)) === 0 ? undefined : this.#lacking.get(link);
      lacking?.push(set.opSeq);
      if (isDone && lacking !== undefined) return;
    }
  }

  /** Soon: what outlives collections of young objects makes the engine take all its kind for old. */
  #dropOver(): void {
    this.#sets = this.#sets.filter((set) => !set.isOver);
    this.#overCount = 0;
  }

  /** Invariant 1. */
  #hasEnough({ counted, links }: DirectSet): boolean {
    return (counted & FIRST) !== 0 && countOf(counted) >= majorityOf(links.length);
  }

  // ---- time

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

  /** Invariant 3. */
  #confirm(now: Now, out: ClientEffect[]): void {
    this.#dropOver();
    const upTo = (this.#sets[0]?.opSeq ?? this.#lastSeq + 1) - 1;
    for (const [link, lacking] of this.#lacking) {
      while (lacking.length > LACKING_MAX) this.#tell(link, 0, lacking.splice(0, LACKING_MAX), out);
      this.#tell(link, upTo, lacking.splice(0), out);
    }
    this.#unconfirmed = 0;
    const isDone = this.#sets.length === 0;
    if (isDone) this.#lacking.clear();
    this.#confirmMs = isDone ? Number.POSITIVE_INFINITY : now.monoMs + CONFIRM_MS;
  }

  #tell(link: NodeLink, upTo: number, lacking: readonly number[], out: ClientEffect[]): void {
    const message = { kind: "confirm", id: 0, upTo, lacking, namedBefore: link.namedCount } as const;
    link.namedCount += lacking.length;
    out.push({ kind: "send", address: link.address, message });
  }

  // ---- contested keys

  /**
   * Somebody else writes the key, or is ahead of this client's clock: what it writes next is to be newer than
   * that.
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

  // ---- callers

  /** Nobody waits for the sets of these calls any more. They may take effect all the same. */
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

  /** Tells the replicas for the last time. Returns the calls that are open. */
  close(now: Now, out: ClientEffect[]): readonly number[] {
    const open = this.#sets.filter(({ isSettled }) => !isSettled);
    for (const set of open) this.#settle(set);
    if (this.#lacking.size > 0) this.#confirm(now, out);
    return open.map(({ input }) => input.callId);
  }
}

const FIRST = 1;

/** The change of a call that sets a value whatever is there, and is acknowledged by a majority. */
function plainSetOf(request: CallRequest, defaultWrite: WriteMode): PlainSet | undefined {
  if (request.kind !== "write" || request.change.type !== "set") return undefined;
  const { change, write = defaultWrite } = request;
  const isPlain = change.condition === "none" && change.wantsVersion !== true && write === "quorum";
  return isPlain && !hasMetadata(change.format, change.value) ? change : undefined;
}

const REFUSED: Trouble = Object.freeze({ kind: "refused" });

/** 0 for a link that it was not sent on. */
function bitOf({ links }: DirectSet, link: NodeLink): number {
  for (let index = 0; index < links.length; index++) if (links[index] === link) return 1 << index;
  return 0;
}

/** Bits that are set, of {@link COPIES_MAX}. */
function countOf(bits: number): number {
  return (bits & 1) + ((bits >> 1) & 1) + ((bits >> 2) & 1);
}
