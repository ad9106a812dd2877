// Dissemination: updates piggybacked on every message (SWIM), gossip rounds in between, urgent updates sent
// to all peers at once, and full syncs of the whole table.
//
// A ring change travels whole. A part of its records would make the receiver adopt a ring that no other
// member has. So a message with one of them has all, until the receiver reports a settled ring again.

import type { Prng } from "../../base/hashing/prng.ts";
import type { MemberId } from "../../base/ids.ts";
import type { GossipMessage, MemberRecord, Sync, Update } from "../messages/members.ts";
import type { MembershipOptions } from "../options.ts";
import type { Effect, Now } from "../state-machine.ts";
import { BroadcastQueue, transmitsMax, UPDATES_PER_MESSAGE_MAX } from "./broadcast-queue.ts";
import { isFading, type Member, type MemberTable } from "./member-table.ts";

/** Up to this many live peers, urgent updates are sent directly to each. With more, they are gossiped. */
const TELL_ALL_MAX = 32;
/** Members marked dead still get gossip for this long, so that a live one can refute its death. */
const GOSSIP_TO_DEAD_MS = 30_000;
/** The shortest time between two full sync requests to one member. */
const SYNC_SPACING_MS = 20;
/** Shortest time between two redials of one member. */
const REDIAL_SPACING_MS = 1_000;
/** The shortest time between two messages that tell one member that it is suspect or dead. */
const TELL_SPACING_MS = 200;

/** The context for handling one input: the current time, and a list for outgoing messages and events. */
export interface Step {
  readonly now: Now;
  readonly out: Effect[];
}

/** The sender or receiver of a message. */
export interface Correspondent {
  readonly id: MemberId;
  readonly address: string;
}

/** Sends all membership messages, and owns the broadcast queue. */
export class GossipSender {
  readonly #table: MemberTable;
  readonly #options: MembershipOptions;
  readonly #prng: Prng;
  readonly #broadcasts = new BroadcastQueue();
  #isAnnounced: boolean;
  #gossipAtMs: number;
  /** The members that the latest ring change has moved, and each member's `settledRingId` at that time. */
  #moved: ReadonlySet<MemberId> = new Set();
  #settledBefore: ReadonlyMap<MemberId, string> = new Map();

  constructor(
    parts: { readonly table: MemberTable; readonly options: MembershipOptions; readonly prng: Prng },
    isAnnounced: boolean,
    nowMs: number,
  ) {
    this.#table = parts.table;
    this.#options = parts.options;
    this.#isAnnounced = isAnnounced;
    this.#prng = parts.prng;
    this.#gossipAtMs = nowMs;
  }

  /** Whether this node gossips its own record. It starts once it has a complete member table. */
  get isAnnounced(): boolean {
    return this.#isAnnounced;
  }

  /** Starts gossiping this node's own record. */
  announce(step: Step): void {
    if (this.#isAnnounced) return;
    this.#isAnnounced = true;
    this.tellAll([{ record: this.#table.self, accuser: "" }], step);
  }

  /** Notes the members whose place in the ring has just changed. */
  ringChanged(moved: readonly Member[]): void {
    this.#moved = new Set(moved.map(({ record }) => record.id));
    const records = [...this.#table.all()].map(({ record }) => record);
    this.#settledBefore = new Map(records.map(({ id, settledRingId }) => [id, settledRingId]));
  }

  send(to: Correspondent, given: GossipMessage, step: Step): void {
    const message =
      "updates" in given ? { ...given, updates: this.#withChange(given.updates, to.id) } : given;
    step.out.push({ kind: "send", to: to.id, address: to.address, path: "gossip", message });
  }

  #withChange(updates: readonly Update[], to: MemberId): readonly Update[] {
    if (!updates.some(({ record }) => this.#moved.has(record.id))) return updates;
    if (this.#settledBefore.get(to) !== this.#table.get(to)?.record.settledRingId) return updates;
    const told = new Set(updates.map(({ record }) => record.id));
    if (!this.#isAnnounced) told.add(this.#table.self.id);
    const others = [...this.#moved].flatMap((id) => (told.has(id) ? [] : (this.#table.get(id) ?? [])));
    return [...updates, ...others.map(updateOf)];
  }

  /** Sends a message to the address in the member's record. Ignores unknown members. */
  sendTo(id: MemberId, message: GossipMessage, step: Step): void {
    const member = this.#table.get(id);
    if (member !== undefined) this.send(member.record, message, step);
  }

  /**
   * Returns up to 32 membership updates to piggyback on a message to `target`. If this node considers
   * `target` suspect or dead, that update comes first, so that `target` can refute it.
   */
  updatesFor(target: MemberId): readonly Update[] {
    const member = this.#table.get(target);
    const limit = transmitsMax(this.#table.clusterSize, this.#options.retransmitMult);
    if (member === undefined || member.record.liveness === "alive") {
      return this.#broadcasts.take(UPDATES_PER_MESSAGE_MAX, limit);
    }
    const queued = this.#broadcasts.take(UPDATES_PER_MESSAGE_MAX - 1, limit, target);
    return [updateOf(member), ...queued];
  }

  /** Queues an update for gossip. Skips this node's own record until {@link announce} was called. */
  spread(update: Update): void {
    if (update.record.id === this.#table.self.id && !this.#isAnnounced) return;
    this.#broadcasts.put(update);
  }

  /** Queues this node's own record for gossip, unless it is queued already. Used if a peer has an old one. */
  remind(): void {
    const { self } = this.#table;
    if (!this.#broadcasts.has(self.id)) this.spread({ record: self, accuser: "" });
  }

  /**
   * Queues urgent updates, and sends them to all live peers at once when there are at most 32.
   *
   * @param leavers Given for a commit: the members that it has removed, which are told as well. A commit
   * goes to any number of peers, because gossip would deliver it in parts, and each part makes a ring.
   */
  tellAll(urgent: readonly Update[], step: Step, leavers?: readonly Member[]): void {
    const { self } = this.#table;
    const updates = urgent.filter(({ record }) => record.id !== self.id || this.#isAnnounced);
    for (const update of updates) this.spread(update);
    const livePeers = this.#table.livePeers();
    if (updates.length === 0 || (leavers === undefined && livePeers.length > TELL_ALL_MAX)) return;
    for (const { record } of livePeers.concat(leavers ?? []))
      this.send(record, { kind: "gossip", updates }, step);
  }

  /**
   * Announces at shutdown that this node is dead, which saves peers from detecting the failure. In a large
   * cluster only some random peers are told, and they gossip it.
   */
  farewell(step: Step): void {
    if (!this.#isAnnounced) return;
    const { self } = this.#table;
    const updates: readonly Update[] = [{ record: { ...self, liveness: "dead" }, accuser: self.id }];
    for (const { record } of this.#prng.shuffled(this.#table.livePeers()).slice(0, TELL_ALL_MAX))
      this.send(record, { kind: "gossip", updates }, step);
  }

  /** Tells a member that it is suspect, dead or evicted, at most once per `spacingMs`. */
  accuse(member: Member, address: string, step: Step, spacingMs = TELL_SPACING_MS): void {
    if (step.now.monoMs - member.toldMs < spacingMs) return;
    member.toldMs = step.now.monoMs;
    this.send({ id: member.record.id, address }, { kind: "gossip", updates: [updateOf(member)] }, step);
  }

  /** Redials the link to a silent member, at most once a second. */
  maybeRedial(member: Member, step: Step): void {
    const nowMs = step.now.monoMs;
    if (nowMs - member.heardMs <= 1.5 * this.#options.probeIntervalMs) return;
    if (nowMs - member.redialledMs < REDIAL_SPACING_MS) return;
    member.redialledMs = nowMs;
    step.out.push({ kind: "redial", member: member.record.id, path: "gossip" });
  }

  /** Asks a member for a full sync, at most every 20 ms. */
  askSync(member: Member, step: Step): void {
    if (step.now.monoMs - member.syncedMs < SYNC_SPACING_MS) return;
    member.syncedMs = step.now.monoMs;
    this.sendSync(member.record, true, step);
  }

  /**
   * Replies to a full sync with this node's member table. A node omits its own record from a full sync until
   * it has a complete table. Such a newly started node also receives the list of members that left long ago.
   */
  answerSync(to: Correspondent, { wantsReply, records }: Sync, step: Step): void {
    if (!wantsReply) return;
    if (records.every(({ id }) => id !== to.id)) {
      const boots = this.#table.departed.tell(step.now.monoMs);
      if (boots.length > 0) this.send(to, { kind: "departed", boots }, step);
    }
    this.sendSync(to, false, step);
  }

  /** Sends the whole member table as a full sync. */
  sendSync(to: Correspondent, wantsReply: boolean, step: Step): void {
    const records: MemberRecord[] = [];
    for (const member of this.#table.all()) {
      const { id } = member.record;
      const isTold =
        id === this.#table.self.id ? this.#isAnnounced : id === to.id || !isFading(member, step.now.monoMs);
      if (isTold) records.push(member.record);
    }
    this.send(to, { kind: "sync", wantsReply, records }, step);
  }

  /** Drops the queued update about a member that was removed from the member table. */
  forget(id: MemberId): void {
    this.#broadcasts.drop(id);
  }

  /** Makes an overdue gossip round due now, so that a paused process does not report a past deadline. */
  resume(nowMs: number): void {
    this.#gossipAtMs = Math.max(this.#gossipAtMs, nowMs);
  }

  /** Runs a gossip round, if one is due and updates are queued. */
  tick(step: Step): void {
    const nowMs = step.now.monoMs;
    if (this.#broadcasts.size === 0 || nowMs < this.#gossipAtMs) return;
    this.#gossipAtMs = nowMs + this.#options.gossipIntervalMs;
    const targets = this.#prng.shuffled(this.#gossipTargets(nowMs)).slice(0, this.#options.gossipNodes);
    for (const { record } of targets) {
      const updates = this.updatesFor(record.id);
      if (updates.length > 0) this.send(record, { kind: "gossip", updates }, step);
    }
  }

  /** When the next gossip round is due; `Infinity` without updates or targets. */
  deadlineMs(): number {
    const canTell = this.#broadcasts.size > 0 && this.#gossipTargets(this.#gossipAtMs).length > 0;
    return canTell ? this.#gossipAtMs : Number.POSITIVE_INFINITY;
  }

  #gossipTargets(nowMs: number): readonly Member[] {
    const dead = this.#table.deadPeers();
    const recent = dead.filter(({ livenessSinceMs }) => nowMs - livenessSinceMs < GOSSIP_TO_DEAD_MS);
    return recent.length === 0 ? this.#table.livePeers() : [...this.#table.livePeers(), ...recent];
  }
}

export function updateOf(member: Member): Update {
  return { record: member.record, accuser: member.accuser };
}
