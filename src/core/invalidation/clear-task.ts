// Clears whole slots, in two quorum phases.
//
//   ask a majority for their newest version --> send a higher one to every replica
//   --> done when in-sync replicas that form a majority of each slot have cleared; all with `--write all`
//
// 1. The clear's version must exceed every acknowledged write, even if this node's clock is behind. Asking a
//    majority is enough, because one of its members has each such write.
// 2. Each replica that has not acknowledged by the end gets the clear later by hinted handoff. Otherwise it
//    would keep serving cleared entries. If this node is not a replica of a slot, the replicas that cleared
//    the slot also pass the clear on to its other replicas (`repair/hinted-handoff.ts`).
// 3. This node clears its own copy of a slot only after another replica has. Otherwise a clear that the other
//    replicas reject would exist on this node alone and hide later writes here.
// 4. A client may retry a clear. The retry reuses the earlier attempt's version if any replica knows it, so
//    later writes survive. A replica that has answered the retry's version query rejects earlier attempts.
// 5. The clear is announced ahead of the version query (`replica/pending-cutoffs.ts`).

import { type MemberId, type RingId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { majorityOf, toPeerBegunAt } from "../cluster/cluster-view.ts";
import type { ClearReplica, ClearReplicaReply } from "../messages/replicas.ts";
import type { ClearReply } from "../messages/replies.ts";
import type { ClearRequest } from "../messages/requests.ts";
import { VERSION_UNCHOSEN } from "../messages/special-values.ts";
import { isTooLate, knownBegunAt } from "../quorum/deadlines.ts";
import type { Registration, Task, TaskContext } from "../quorum/in-flight-tasks.ts";
import type { Announcement } from "../replica/pending-cutoffs.ts";
import type { Ring } from "../ring/ring.ts";
import { ASK_AGAIN_MS, FIRST_REPLICA_MS, LAST_REPLICA_WAIT_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";
import type { Removal } from "./lease-revocation.ts";

/**
 * Coordinates one clear of whole slots. Calls `done` exactly once, with true when a majority has cleared each
 * slot. It may then keep waiting for the remaining replicas.
 */
export class ClearTask implements Task {
  registration: Registration | undefined;
  readonly #context: TaskContext;
  readonly #request: ClearRequest;
  readonly #deadlineMs: number;
  readonly #done: (isCleared: boolean, now: Now) => void;
  /** The clear removes entries up to this version. 0 while replicas are asked for their newest version. */
  #version = VERSION_UNCHOSEN;
  /** The newest version that any replica holds in the slots to clear. */
  #newest = 0;
  /** If the client is retrying: the version that its earlier attempt cleared up to. 0 if none is known. */
  #earlierVersion = 0;
  /** For each member, a flag for every slot that it has acknowledged while in sync. */
  readonly #acknowledged = new Map<MemberId, Uint8Array>();
  #byMember = new Map<MemberId, readonly Slot[]>();
  readonly #waiting = new Set<MemberId>();
  /** The peers that have acknowledged the clear, whether or not they are in sync. */
  readonly #cleared = new Set<MemberId>();
  readonly #clearedSlots = new Uint8Array(SLOT_COUNT);
  /** A resend keeps the ID. Otherwise replicas that are slower than the resends would never be heard. */
  #messageId = 0;
  #sentMs = 0;
  /** When a quorum had cleared each slot. */
  #quorumMs = Number.POSITIVE_INFINITY;
  /** Whether a client's retry has superseded this attempt, which then skips hinted handoff. */
  #isFenced = false;
  #isAnswered = false;
  #isOver = false;
  #announcement: Announcement | undefined;

  constructor(
    context: TaskContext,
    request: ClearRequest,
    deadlineMs: number,
    done: (isCleared: boolean, now: Now) => void,
  ) {
    this.#context = context;
    this.#request = request;
    this.#deadlineMs = deadlineMs;
    this.#done = done;
  }

  reply(): ClearReply {
    return { kind: "cleared", id: this.#request.id };
  }

  get removal(): Removal {
    return { slots: this.#request.slots, hasStored: (member) => this.#acknowledged.has(member) };
  }

  start(now: Now): void {
    const { slots } = this.#request;
    const range = { firstSlot: Math.min(SLOT_COUNT - 1, ...slots), lastSlot: Math.max(0, ...slots) };
    this.#announcement = this.#context.cutoffs.open(range, now);
    this.ringChanged(now);
  }

  ringChanged(now: Now): void {
    if (this.#isAnswered) {
      this.#end();
      return;
    }
    this.#byMember = slotsByReplica(this.#context.view.ring, this.#request.slots);
    this.#beginPhase(now);
  }

  #beginPhase(now: Now): void {
    this.#acknowledged.clear();
    this.#waiting.clear();
    this.#cleared.clear();
    this.#clearedSlots.fill(0);
    this.#quorumMs = Number.POSITIVE_INFINITY;
    this.#messageId = this.#context.register(this);
    this.#send(now);
  }

  #send(now: Now): void {
    const { view, outbox } = this.#context;
    this.#sentMs = now.monoMs;
    if (view.ring !== undefined) {
      for (const [member, slots] of this.#byMember) {
        if (member === view.self) {
          this.#clearOwn(slots, now);
        } else if (view.isUsable(member)) {
          this.#waiting.add(member);
          if (this.#announcement !== undefined) this.#context.cutoffs.send(this.#announcement, member, now);
          outbox.peer(member, this.#messageTo(member, slots, this.#messageId, now));
        }
        if (this.#isOver) return;
      }
    }
    this.#progress(now);
  }

  #messageTo(member: MemberId, slots: readonly Slot[], id: number, now: Now): ClearReplica {
    const { view } = this.#context;
    const { opClient, opSeq, attempt } = this.#request;
    const begun = knownBegunAt(this.#request.begunAt, now);
    const begunAt = member === view.self ? begun : toPeerBegunAt(view, member, begun);
    const ringId = view.ring?.id ?? ("" as RingId);
    const version = this.#version;
    return { kind: "clearReplica", id, ringId, slots, version, opClient, opSeq, attempt, begunAt };
  }

  /** Runs the current phase on this node: reads the slots' newest version, or clears the slots. */
  #clearOwn(slots: readonly Slot[], now: Now): void {
    const { view, replica } = this.#context;
    const isDue = this.#version === VERSION_UNCHOSEN || view.ring?.copies === 1;
    const own = isDue ? slots : slots.filter((slot) => this.#clearedSlots[slot] === 1);
    if (own.length > 0)
      this.#recordReply(view.self, own, replica.clear(this.#messageTo(view.self, own, 0, now), now), now);
  }

  clearReplied(from: MemberId, reply: ClearReplicaReply, now: Now): void {
    if (!this.#waiting.delete(from)) return;
    this.#recordReply(from, this.#byMember.get(from) ?? [], reply, now);
    this.#progress(now);
  }

  #recordReply(from: MemberId, slots: readonly Slot[], reply: ClearReplicaReply, now: Now): void {
    if (reply.status === "fenced" && !this.#isAnswered) {
      this.#isFenced = true;
      this.#giveUp(now);
    }
    if (reply.status !== "ok") return;
    const flags = this.#acknowledged.get(from) ?? new Uint8Array(SLOT_COUNT);
    this.#acknowledged.set(from, flags);
    for (let index = 0; index < slots.length; index++)
      if (reply.isInSync[index] === true) flags[slots[index]!] = 1;
    if (this.#version === VERSION_UNCHOSEN) {
      this.#newest = Math.max(this.#newest, reply.newest);
      this.#earlierVersion = Math.max(this.#earlierVersion, reply.known);
      this.#context.clock.observe(reply.newest, now.wallMs);
    } else if (from !== this.#context.view.self) {
      this.#cleared.add(from);
      const pending = this.#byMember
        .get(this.#context.view.self)
        ?.filter((slot) => this.#clearedSlots[slot] === 0);
      for (const slot of slots) this.#clearedSlots[slot] = 1;
      this.#clearOwn(pending ?? [], now);
    }
  }

  /**
   * Acts once a quorum has replied: starts clearing after the version query, or reports success after the
   * clearing. The task then ends when the remaining replicas have replied.
   */
  #progress(now: Now): void {
    if (this.#isOver) return;
    if (!this.#isAnswered && this.#hasQuorum() && !this.#waitsForAll(now)) {
      if (this.#version === VERSION_UNCHOSEN) {
        // After the request's deadline, the client may have retried on another node and then written new
        // values. Clearing now would erase those values.
        if (this.#earlierVersion === 0 && isTooLate(this.#request.notAfter, now)) {
          this.#giveUp(now);
          return;
        }
        this.#version =
          this.#earlierVersion > 0
            ? this.#earlierVersion
            : this.#context.clock.next(now.wallMs, this.#newest);
        this.#closeAnnouncement(now);
        this.#beginPhase(now);
        return;
      }
      this.#quorumMs = Math.min(this.#quorumMs, now.monoMs);
      if (this.#waitsForFirst(now)) {
        this.#context.wake(this, this.#quorumMs + FIRST_REPLICA_MS);
        return;
      }
      this.#isAnswered = true;
      this.#done(true, now);
    }
    if (this.#isAnswered && this.#waiting.size === 0) this.#end();
    else if (this.#isAnswered)
      this.#context.wake(this, this.#sentMs + this.#context.options.replicaTimeoutMs);
    else this.#context.wake(this, Math.min(now.monoMs + ASK_AGAIN_MS, this.#deadlineMs));
  }

  #closeAnnouncement(now: Now): void {
    if (this.#announcement !== undefined) this.#context.cutoffs.close(this.#announcement, this.#version, now);
    this.#announcement = undefined;
  }

  /**
   * Whether the version query waits for more replicas. One of them may know an earlier attempt's version, or
   * take `async` writes without having the announcement.
   */
  #waitsForAll(now: Now): boolean {
    return (
      this.#version === VERSION_UNCHOSEN &&
      this.#waiting.size > 0 &&
      now.monoMs < this.#sentMs + LAST_REPLICA_WAIT_MS
    );
  }

  /** Whether to wait for a slot's first replica. That is quicker than revoking its read lease. */
  #waitsForFirst(now: Now): boolean {
    if (this.#waiting.size === 0 || now.monoMs >= this.#quorumMs + FIRST_REPLICA_MS) return false;
    const { ring } = this.#context.view;
    return this.#request.slots.some((slot) => {
      const first = ring?.ownerOf(slot);
      return first !== undefined && this.#waiting.has(first);
    });
  }

  #hasQuorum(): boolean {
    const { ring } = this.#context.view;
    if (ring === undefined) return false;
    const acknowledged = [...this.#acknowledged.values()];
    // The version query stores nothing, and a replica that has restarted since cannot answer a retry of it.
    const needsAll = this.#context.defaultWrite === "all" && this.#version !== VERSION_UNCHOSEN;
    const needed = needsAll ? ring.copies : majorityOf(ring.copies);
    return this.#request.slots.every((slot) => {
      let count = 0;
      for (const flags of acknowledged) count += flags[slot]!;
      return count >= needed;
    });
  }

  timer(now: Now): void {
    const isSilent = now.monoMs - this.#sentMs > this.#context.options.replicaTimeoutMs;
    if (this.#isAnswered) this.#end();
    else if (now.monoMs >= this.#deadlineMs) this.#giveUp(now);
    else if ((this.#waiting.size === 0 || isSilent) && !this.#hasQuorum()) this.#send(now);
    else this.#progress(now);
  }

  memberLost(member: MemberId, now: Now): void {
    if (this.#waiting.delete(member)) this.#progress(now);
  }

  /** Discards a restarted member's acknowledgement, so that the member is sent the clear again. */
  memberRestarted(member: MemberId): void {
    if (this.#isAnswered || this.#version === VERSION_UNCHOSEN) return;
    this.#cleared.delete(member);
    this.#acknowledged.delete(member);
  }

  /** Stops the clear, and reports failure unless a result was already reported. */
  #giveUp(now: Now): void {
    this.#closeAnnouncement(now);
    this.#end();
    if (!this.#isAnswered) this.#done(false, now);
    this.#isAnswered = true;
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#context.forget(this);
    if (this.#version === VERSION_UNCHOSEN) return;
    // A replica may have applied a fenced attempt before the retry, and the retry may fail.
    if (this.#isFenced) for (const slot of this.#request.slots) this.#context.slots.flagForRepair(slot);
    else this.#keepHints();
  }

  /**
   * Stores a hint for every other replica that has not acknowledged the clear. This node needs no hint for
   * itself: it clears its own copy when a replica accepts one of these hints (`repair/hinted-handoff.ts`).
   */
  #keepHints(): void {
    const { view, hints } = this.#context;
    const { opClient, opSeq, attempt } = this.#request;
    const clear = { version: this.#version, opClient, opSeq, attempt } as const;
    for (const [member, slots] of this.#byMember) {
      if (member === view.self || this.#cleared.has(member)) continue;
      for (const slot of slots) hints.addClear(member, slot, clear);
    }
  }
}

function slotsByReplica(ring: Ring | undefined, slots: readonly Slot[]): Map<MemberId, readonly Slot[]> {
  if (ring === undefined || slots[0] === undefined) return new Map();
  // In a small cluster, every member stores every slot.
  if (ring.copies === ring.members.length)
    return new Map(ring.preferenceList(slots[0]).map((member) => [member, slots]));
  const byMember = new Map<MemberId, Slot[]>();
  for (const slot of slots) {
    for (const member of ring.preferenceList(slot)) {
      const theirs = byMember.get(member);
      if (theirs === undefined) byMember.set(member, [slot]);
      else theirs.push(slot);
    }
  }
  return byMember;
}
