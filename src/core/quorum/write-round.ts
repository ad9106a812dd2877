// One version of a write on its way to the replicas: sent to all of them at once, under one ring, until each
// has it or a hint.
//
//   begin --> enough counted replicas stored it: acknowledged --> the others have it too, or a hint: over
//         \-> too few can take it, because others hold something newer: outdated. The owner begins anew, with
//         a higher version.
//
// A replica of another ring, or one that does not count yet, is sent the version again after a pause.
// Acknowledgements given under another ring do not count: when the ring changes, the same version begins
// again.
//
// One object serves all issues of a write, one after the other, because it remembers who may hold any of
// them.

import type { MemberId, RingId, Slot } from "../../base/ids.ts";
import { majorityOf } from "../cluster/cluster-view.ts";
import { MemberSet } from "../cluster/member-set.ts";
import type { Now } from "../machine.ts";
import type { Decide, Replicate, ReplicateReply } from "../messages/replicas.ts";
import type { Entry, WriteMode } from "../messages/values.ts";
import { askAgainMs } from "./read-round.ts";
import type { Registration, Task, TaskContext } from "./tasks.ts";

/**
 * Longest wait for the first replica when enough others have the write; well within the time a caller gives
 * one try.
 */
export const FIRST_REPLICA_MS = 50;

/** Who gave the version, and decides how to go on. Each call may begin the next issue or end the last one. */
export interface WriteRoundOwner {
  /** Enough counted replicas stored the version. Called once. */
  acknowledged(now: Now): void;
  /** A replica holds this version, which is newer than what was sent. */
  overtaken(heldVersion: number, now: Now): void;
  /** Too few replicas can take the version any more. */
  outdated(now: Now): void;
  /** A later attempt of the same operation took over. */
  fenced(now: Now): void;
  /** The deadline came before enough acknowledgements. */
  late(now: Now): void;
}

/**
 * What a replica must hold to take the version: nothing newer than `over`; or, for a change that was decided
 * on what is there, what {@link Decide} says.
 */
export type WriteBasis = number | Omit<Decide, "kind" | "id" | "ringId" | "entry" | "notAfter">;

/** What does not change from issue to issue. */
export interface WriteRoundPlan {
  readonly slot: Slot;
  readonly write: WriteMode;
  readonly deadlineMs: number;
}

/** See the top of the file. */
export class WriteRound implements Task {
  registration: Registration | undefined;
  readonly #context: TaskContext;
  readonly #plan: WriteRoundPlan;
  readonly #owner: WriteRoundOwner;
  #list: readonly MemberId[] = [];
  #ringId: RingId | undefined;
  #entry: Entry | undefined;
  #terms: WriteBasis = 0;
  #id = 0;
  #count = 0;
  #issuedMs = 0;
  /** Rounds of sending one issue again. */
  #sendRounds = 0;
  /** Acknowledged and counted; stored by a replica that does not count (yet); sent and not answered. */
  readonly #counted = new MemberSet();
  readonly #uncounted = new MemberSet();
  readonly #waiting = new MemberSet();
  /** Refused for a passing reason (another ring): to be sent again. */
  readonly #again = new MemberSet();
  /** Who stored some issue, or was sent one and has not refused it. Kept from issue to issue. */
  readonly #mayHold = new MemberSet();
  #wasSent = false;
  /** This node is a replica and has not stored the issue yet. */
  #isOwnDue = false;
  /** Some replica holds something newer than what was issued last. */
  #isRefused = false;
  #isAcknowledged = false;
  #isOver = false;

  constructor(context: TaskContext, plan: WriteRoundPlan, owner: WriteRoundOwner) {
    this.#context = context;
    this.#plan = plan;
    this.#owner = owner;
  }

  /** What was issued last; `undefined` before the first issue. */
  get entry(): Entry | undefined {
    return this.#entry;
  }

  /** How many versions were issued. */
  get count(): number {
    return this.#count;
  }

  /** Members that may hold some version that was issued. */
  get holders(): MemberSet {
    return this.#mayHold;
  }

  /**
   * Whether any version was sent to, or stored by, anybody: then the write may take effect whatever becomes
   * of it here.
   */
  get wasSent(): boolean {
    return this.#wasSent;
  }

  begin(entry: Entry, terms: WriteBasis, now: Now): void {
    const { view, clock } = this.#context;
    this.#adopt(entry);
    this.#terms = terms;
    this.#count++;
    this.#sendRounds = 0;
    this.#issuedMs = now.monoMs;
    this.#isRefused = false;
    this.#isOwnDue = false;
    this.#id = this.#context.register(this);
    clock.observe(entry.version, now.wallMs);
    if (this.#plan.write === "async") this.#context.purges.wroteAsync(this.#plan.slot, entry.version);
    if (this.#list.includes(view.self) && !this.#admitSelf(now)) return;
    for (const member of this.#list) if (member !== view.self) this.#send(member, now);
    if (this.#needed() === 1) this.#storeOwn(now);
    this.#progress(now);
  }

  /**
   * A reader has brought this issue to a majority: what is left is to tell newcomers, and to keep hints for
   * the others.
   */
  completed(entry: Entry, now: Now): void {
    this.#adopt(entry);
    this.#tellNewcomers();
    this.#isAcknowledged = true;
    this.#owner.acknowledged(now);
    this.end(now);
  }

  #adopt(entry: Entry): void {
    const { ring } = this.#context.view;
    this.#entry = entry;
    this.#ringId = ring?.id;
    this.#list = ring?.preferenceList(this.#plan.slot) ?? [];
    for (const set of [this.#counted, this.#uncounted, this.#waiting, this.#again]) set.clear();
  }

  /** Answers to this issue are not heard any more; the next one may begin. */
  abandon(): void {
    this.#context.forget(this);
    this.#waiting.clear();
    this.#isRefused = false;
  }

  /** Nothing more is sent: members that are not known to have the version get a hint. */
  end(now: Now): void {
    if (this.#isOver) return;
    this.#isOver = true;
    // Others may have stored what was then not stored here.
    const { view, slots } = this.#context;
    if (this.#mayHold.size > 0 && !this.#mayHold.has(view.self)) slots.flagForRepair(this.#plan.slot);
    for (const member of this.#list)
      if (!this.#counted.has(member) && !this.#uncounted.has(member)) this.#hint(member, now);
    this.#context.forget(this);
  }

  /**
   * The own copy is asked first, for it refuses at once what is not newer, and stored last, once another
   * replica that counts accepted: an attempt that others have shut out must leave nothing behind here that
   * nobody else will ever hold. False when the write was issued anew, or ended.
   */
  #admitSelf(now: Now): boolean {
    const { acceptor, replica, view } = this.#context;
    const own = { from: view.self, slot: this.#plan.slot };
    const message = this.#messageTo(view.self);
    const verdict =
      message.kind === "decide" ? acceptor.judge(message, own, now) : replica.judge(message, own, now);
    if (verdict.status === "newer") {
      this.#owner.overtaken(verdict.heldVersion, now);
      this.#owner.outdated(now);
      return false;
    }
    if (verdict.status === "fenced") {
      this.#owner.fenced(now);
      return false;
    }
    this.#isOwnDue = true;
    return true;
  }

  #storeOwn(now: Now): void {
    if (!this.#isOwnDue) return;
    this.#isOwnDue = false;
    const { acceptor, replica, view } = this.#context;
    this.#waiting.add(view.self);
    const message = this.#messageTo(view.self);
    const reply =
      message.kind === "decide"
        ? acceptor.decide(message, view.self, now)
        : replica.replicate(message, view.self, now);
    this.replicated(view.self, reply, now);
  }

  #send(member: MemberId, now: Now): void {
    const { view, outbox } = this.#context;
    if (!view.isUsable(member)) {
      this.#hint(member, now);
      return;
    }
    const message = this.#messageTo(member);
    if (message.kind === "decide" && message.notAfter === 0) {
      // Where its clock is not known yet, the version might be stored long after the promises for it are
      // over.
      this.#again.add(member);
      return;
    }
    this.#waiting.add(member);
    this.#mayHold.add(member);
    this.#wasSent = true;
    outbox.peer(member, message);
  }

  #messageTo(member: MemberId): Replicate | Decide {
    const { view } = this.#context;
    const notAfter = member === view.self ? 0 : view.toPeerMono(member, this.#plan.deadlineMs);
    const ringId = this.#ringId ?? ("" as RingId);
    const [id, entry, terms] = [this.#id, this.#entry!, this.#terms];
    if (typeof terms === "number")
      return { kind: "replicate", id, ringId, purpose: "client", entry, over: terms, notAfter };
    // Field by field: it is made four times for each change, and copying objects is slow.
    const { basis, baseVersion, baseOrigin, hadValue, operations } = terms;
    return {
      kind: "decide",
      id,
      ringId,
      entry,
      basis,
      baseVersion,
      baseOrigin,
      hadValue,
      operations,
      notAfter,
    };
  }

  #isChange(): boolean {
    return typeof this.#terms !== "number";
  }

  replicated(from: MemberId, reply: ReplicateReply, now: Now): void {
    if (this.#isOver || !this.#waiting.delete(from)) return;
    switch (reply.status) {
      case "stored":
        this.#mayHold.add(from);
        this.#wasSent = true;
        this.#uncounted.delete(from);
        (reply.counts ? this.#counted : this.#uncounted).add(from);
        if (reply.counts) this.#storeOwn(now);
        break;
      case "newer":
        this.#isRefused = true;
        this.#owner.overtaken(reply.heldVersion, now);
        // It would have said `stored` if it had ever held this version; an earlier issue is another matter.
        if (this.#count === 1) this.#mayHold.delete(from);
        // Nobody waits any more, but the replica holds something that the others may not.
        if (this.#isAcknowledged) this.#repair(now);
        break;
      case "ring":
      case "notReplica":
        this.#again.add(from);
        break;
      case "fenced":
        // What this attempt may have left somewhere is settled by a repair.
        this.#repair(now);
        if (this.#isAcknowledged) this.end(now);
        else this.#owner.fenced(now);
        return;
      case "late":
      case "clock":
      case "full":
        break;
    }
    this.#progress(now);
  }

  #repair(now: Now): void {
    if (this.#entry !== undefined) this.#context.repair(this.#entry.key, now);
  }

  /** Tells the owner when enough replicas have it; ends when nobody is left to wait for. */
  #progress(now: Now): void {
    if (!this.#isAcknowledged && this.#isEnough()) {
      if (this.#waitsForFirst(now)) {
        this.#context.wake(this, this.#issuedMs + FIRST_REPLICA_MS);
        return;
      }
      this.#tellNewcomers();
      this.#isAcknowledged = true;
      this.#owner.acknowledged(now);
    }
    if (this.#isOver) return;
    if (this.#isAcknowledged && this.#waiting.size === 0) {
      this.end(now);
      return;
    }
    // Whoever accepted it proves that nothing newer was acknowledged before: only when too few can is it
    // issued anew.
    const own = this.#isOwnDue ? 1 : 0;
    const reachable = own + this.#counted.size + this.#uncounted.size + this.#waiting.size + this.#again.size;
    if (!this.#isAcknowledged && this.#isRefused && reachable < this.#needed()) {
      this.#owner.outdated(now);
      return;
    }
    const { replicaTimeoutMs } = this.#context.options;
    // Asking again helps only when those who are still waited for are too few.
    const hasStragglers = this.#again.size > 0 || this.#uncounted.size > 0;
    const needsSoon =
      !this.#isAcknowledged &&
      hasStragglers &&
      own + this.#counted.size + this.#waiting.size < this.#needed();
    const nextMs = needsSoon
      ? now.monoMs + askAgainMs(this.#sendRounds)
      : Math.max(now.monoMs + 1, this.#issuedMs + replicaTimeoutMs);
    this.#context.wake(this, this.#isAcknowledged ? nextMs : Math.min(nextMs, this.#plan.deadlineMs));
  }

  /**
   * Reads of mode `one` are answered by the first replica alone. Where another one coordinates although the
   * first can be reached (its caller could not), the first gets a moment to store the write before it is
   * acknowledged.
   */
  #waitsForFirst(now: Now): boolean {
    const first = this.#list[0];
    const isFallback =
      this.#plan.write !== "async" && first !== undefined && first !== this.#context.view.self;
    return isFallback && this.#waiting.has(first) && now.monoMs < this.#issuedMs + FIRST_REPLICA_MS;
  }

  #isEnough(): boolean {
    return this.#counted.size >= this.#needed();
  }

  #needed(): number {
    switch (this.#plan.write) {
      case "async":
        return 1;
      case "quorum":
        return majorityOf(this.#list.length);
      case "all":
        // Without a ring the list is empty, and nothing is acknowledged.
        return Math.max(1, this.#list.length);
    }
  }

  timer(now: Now): void {
    if (this.#isAcknowledged) {
      this.end(now);
    } else if (this.#isEnough()) {
      this.#progress(now);
    } else if (now.monoMs >= this.#plan.deadlineMs) {
      this.#owner.late(now);
    } else if (this.#isRefused && now.monoMs - this.#issuedMs >= this.#context.options.replicaTimeoutMs) {
      this.#owner.outdated(now);
    } else {
      this.#sendAgain(now);
    }
  }

  /**
   * To replicas that answered for another ring or did not count, and to those that have been silent for long.
   */
  #sendAgain(now: Now): void {
    this.#sendRounds++;
    const { options, view } = this.#context;
    const members = new Set([...this.#again.values(), ...this.#uncounted.values()]);
    this.#again.clear();
    if (now.monoMs - this.#issuedMs >= options.replicaTimeoutMs) {
      for (const member of this.#list) if (!this.#counted.has(member)) members.add(member);
      this.#issuedMs = now.monoMs;
    }
    for (const member of members) {
      if (member !== view.self) {
        this.#send(member, now);
      } else if (!this.#isOwnDue) {
        this.#isOwnDue = true;
        this.#storeOwn(now);
      }
      if (this.#isOver) return;
    }
    this.#progress(now);
  }

  memberLost(member: MemberId, now: Now): void {
    if (!this.#waiting.delete(member)) return;
    this.#hint(member, now);
    this.#progress(now);
  }

  /**
   * An acknowledgement from before a restart does not count with later ones: the member may have filled up
   * since, from others that had not stored the write yet, and would count without it.
   */
  memberRestarted(member: MemberId, now: Now): void {
    if (this.#isAcknowledged || !(this.#counted.has(member) || this.#uncounted.has(member))) return;
    this.#counted.delete(member);
    this.#uncounted.delete(member);
    this.#send(member, now);
    this.#progress(now);
  }

  /**
   * Acknowledgements of another ring do not count: the same version goes to the new list. A change was
   * promised by the one before.
   */
  ringChanged(now: Now): void {
    if (this.#entry === undefined || this.#isOver) return;
    if (this.#isAcknowledged) this.end(now);
    else if (this.#isChange()) this.#owner.outdated(now);
    else this.begin(this.#entry, this.#terms, now);
  }

  /**
   * What is stored while the next ring is rehearsed goes to its replicas as well. What they miss is found by
   * the final comparison. Only what enough replicas stored: a write that ends without may have issued what
   * all of them refused, and to a newcomer it would be the newest.
   */
  #tellNewcomers(): void {
    const { view, outbox } = this.#context;
    for (const member of view.newcomers(this.#plan.slot)) {
      if (member === view.self || !view.isUsable(member)) continue;
      const entry = this.#entry!; // it was issued, or completed
      const message = { id: this.#id, ringId: this.#ringId ?? ("" as RingId), entry, notAfter: 0 } as const;
      outbox.peer(member, { kind: "replicate", purpose: "rehearsal", over: entry.version - 1, ...message });
    }
  }

  /**
   * Mostly this node is a replica itself: the hint names the key, the store has the value. Where the ring has
   * taken the slot from it meanwhile, the member is to compare it with the others.
   */
  #hint(member: MemberId, now: Now): void {
    const { view, hints } = this.#context;
    if (member === view.self || this.#entry === undefined) return;
    const { slot } = this.#plan;
    if (this.#list.includes(view.self)) hints.add(member, { key: this.#entry.key, slot }, now);
    else hints.addSlot(member, slot, now);
  }
}
