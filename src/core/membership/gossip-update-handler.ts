// Applies gossiped updates to this node's view of other members and of itself.
//
// Invariants:
// 1. A record is only replaced by a newer one (record-merge.ts), and an update that changes nothing is not
//    passed on. One exception: when this node learns that it has left or was evicted, it resets its dead
//    peers to suspect. Those peers may only have been partitioned, and they send no refutations to a node
//    outside the ring.
// 2. Only a member itself raises its incarnation, and it refutes every accusation. A member also overrides
//    what others gossip about its ring state, unless they admit it to the ring or remove it.
// 3. `dead` in a full sync is merged as `suspect`, because it may be outdated and the member can refute it.
//    Views still converge: the suspicion either times out as `dead` or is refuted. A node that has left or
//    was evicted sends no probes, so it merges `dead` unchanged.
// 4. A restarted node learns whether it was in the ring before it announces itself, and then returns as
//    `warming` (in the ring, copying its slots). As `joining` it would briefly lose its slots. It keeps its
//    old zone and weight; different ones given at startup become a request (`wanted`).

import type { MemberId } from "../../base/ids.ts";
import type { NodeEvent } from "../events.ts";
import { MEMBERS_MAX } from "../messages/limits.ts";
import {
  configuredPlace,
  type DepartedBoot,
  isInRing,
  type MemberRecord,
  nextPlaceSeq,
  type Sync,
  type Update,
  wantedPlace,
} from "../messages/members.ts";
import { compareTransit } from "../messages/transit.ts";
import type { MembershipOptions } from "../options.ts";
import type { Zoned } from "../shared/zone-placement-rule.ts";
import { UPDATES_PER_MESSAGE_MAX } from "./broadcast-queue.ts";
import { outRecord } from "./departed-members.ts";
import type { DiscoverySchedule } from "./discovery-schedule.ts";
import { type Correspondent, type GossipSender, type Step, updateOf } from "./gossip-sender.ts";
import type { LocalHealthScore } from "./local-health-score.ts";
import type { MemberEvictionGuard } from "./member-eviction-guard.ts";
import { addWitness, type Member, type MemberTable } from "./member-table.ts";
import type { ProbeScheduler } from "./probe-scheduler.ts";
import {
  compareRing,
  isAwaited,
  isLeap,
  isOut,
  isPlausible,
  isSameLiveness,
  mergeRecords,
} from "./record-merge.ts";
import { Suspicion, suspicionTimes } from "./suspicion.ts";

/** The shortest time between two `duplicateId` events about another process with this node's id. */
const DUPLICATE_SPACING_MS = 10_000;

/** The most new members accepted in 10 s. High enough for a whole cluster to start at once. */
const NEW_MEMBERS_MAX = 1_024;
const NEW_MEMBERS_WINDOW_MS = 10_000;

interface ReceivedRecord {
  readonly record: MemberRecord;
  readonly accuser: MemberId;
  readonly from: MemberId;
  readonly isSync: boolean;
}

interface GossipUpdateHandlerParts {
  readonly options: MembershipOptions;
  readonly table: MemberTable;
  readonly messenger: GossipSender;
  readonly prober: ProbeScheduler;
  readonly awareness: LocalHealthScore;
  readonly contacts: DiscoverySchedule;
  readonly guard: MemberEvictionGuard;
  /** The last boot number (generation) under which this node left or was evicted; 0 for none. */
  readonly outGeneration: number;
}

/** Merges records into the member table, refutes accusations, and emits membership events. */
export class GossipUpdateHandler {
  readonly #parts: GossipUpdateHandlerParts;
  #duplicateAtMs = Number.NEGATIVE_INFINITY;
  /** The last boot number (generation) under which this node is known to have left or been evicted. */
  #outGeneration: number;
  readonly counters = { recordsRefused: 0, recordsIgnored: 0, recordsForged: 0, membersExcess: 0 };
  /** Whether this node took the place that a cluster restarted from snapshots was keeping for it. */
  wasAwaited = false;
  /** The last record of this node's previous run, if that left the ring or was evicted. */
  formerRecord: MemberRecord | undefined;
  /** New members in the current rate-limit window, and the window's start. */
  #newMembers = 0;
  #newMembersSinceMs = Number.NEGATIVE_INFINITY;
  /** While a message is being merged: the members whose place in the ring it has changed. */
  #moved: Set<Member> | undefined;

  constructor(parts: GossipUpdateHandlerParts) {
    this.#parts = parts;
    this.#outGeneration = parts.outGeneration;
  }

  /** Merges the updates of a gossip message. Ignores updates past 4,096, the most members in a table. */
  learnUpdates(sender: Correspondent, received: readonly Update[], step: Step): void {
    this.counters.recordsIgnored += Math.max(0, received.length - MEMBERS_MAX);
    const updates = received.slice(0, MEMBERS_MAX);
    this.#learnAll(
      updates.map(({ record, accuser }) => ({
        record,
        accuser: accuser || sender.id,
        from: sender.id,
        isSync: false,
      })),
      step,
    );
    const records = updates.map(({ record }) => record);
    this.#correct(sender, records, step);
  }

  /** Merges the member table of a full sync. Ignores records past 4,096: no valid table has more. */
  learnSync(sender: Correspondent, sync: Sync, step: Step): void {
    this.counters.recordsIgnored += Math.max(0, sync.records.length - MEMBERS_MAX);
    const records = sync.records.slice(0, MEMBERS_MAX);
    this.#learnAll(
      records.map((record) => ({ record, accuser: sender.id, from: sender.id, isSync: true })),
      step,
    );
    // Send the sender newer versions of its outdated records, unless the reply will carry the whole table.
    if (!sync.wantsReply) this.#correct(sender, records, step);
  }

  /** Merges the records of one message. If they move this node, it announces that once all are merged. */
  #learnAll(received: readonly ReceivedRecord[], step: Step): void {
    const { table, messenger } = this.#parts;
    const moved = new Set<Member>();
    this.#moved = moved;
    for (const each of received) this.#learn(each, step);
    this.#moved = undefined;
    if (moved.size === 0) return;
    messenger.ringChanged([...moved]);
    const self = table.get(table.self.id)!;
    if (moved.has(self)) messenger.tellAll([updateOf(self)], step);
  }

  /** Stores received tombstones of departed members, or merges them if the members are in the table. */
  learnDeparted(sender: Correspondent, boots: readonly DepartedBoot[], step: Step): void {
    const { table } = this.#parts;
    for (const boot of boots) {
      const record = outRecord(boot);
      if (table.get(boot.id) !== undefined)
        this.#learn({ record, accuser: sender.id, from: sender.id, isSync: true }, step);
      else if (isPlausible(record, step.now.wallMs))
        table.departed.add(boot, step.now.monoMs - boot.outForMs);
    }
  }

  /**
   * Stores a new or newer member record, and queues it for gossip. A change to this node's own record also
   * goes to all peers at once, unless `isToldByCaller` says that the caller will send it.
   */
  change(record: MemberRecord, accuser: MemberId | "", step: Step, isToldByCaller = false): void {
    const { table, messenger, guard, contacts } = this.#parts;
    const nowMs = step.now.monoMs;
    const before = table.get(record.id)?.record;
    const member = table.put(record, nowMs);
    if (before === undefined || !isSameLiveness(before, record)) this.#takeLiveness(member, accuser, nowMs);
    if (isOut(record.ringState)) this.#takeOut(member, nowMs);
    // Gossip does not say when a member was evicted. For the eviction rate limit, assume that it was just
    // now.
    const isNewEviction = before === undefined || isInRing(before.ringState);
    if (record.ringState === "evicted" && isNewEviction)
      guard.note({ ...record, zone: configuredPlace(record).zone }, nowMs, table.isGone(member));
    if (before?.ringState === "joining" && isInRing(record.ringState)) {
      guard.noteNewcomer(nowMs);
      contacts.memberEntered(nowMs);
    }
    const growth = weightInRing(record) - weightInRing(before);
    if (growth > 0) guard.noteArrival(growth, nowMs);
    if (before === undefined && table.clusterSize === 2) contacts.changed(nowMs);
    emitChange(before, member, step);
    if (before !== undefined && isMoved(before, record)) this.#moved?.add(member);
    const isToldLater = isToldByCaller || this.#moved?.has(member) === true;
    if (record.id === table.self.id && !isToldLater) messenger.tellAll([updateOf(member)], step);
    else messenger.spread(updateOf(member));
  }

  /** Suspects a member that failed this node's own probe. */
  accuse(member: Member, step: Step): void {
    const { table, messenger } = this.#parts;
    const self = table.self.id;
    // If the member is already suspect, this node confirms the suspicion, so the member is declared dead
    // sooner. Send the confirmation to all peers directly: in the gossip queue, another node's confirmation
    // about the same member would replace it.
    if (member.suspicion?.confirm(self, step.now.monoMs)) {
      messenger.tellAll([{ record: member.record, accuser: self }], step);
    }
    if (member.record.liveness !== "alive") return;
    this.change({ ...member.record, liveness: "suspect" }, self, step);
    messenger.tellAll([{ record: member.record, accuser: self }], step);
    // Tell the suspected member directly, so that it can prove early that it is alive (as in Lifeguard).
    messenger.accuse(member, member.record.address, step, 0);
  }

  /** Declares dead the suspects that did not refute in time. */
  tickSuspicions(step: Step): void {
    const { table } = this.#parts;
    for (const member of table.suspects()) {
      if (member.suspicion === undefined || member.suspicion.deadlineMs > step.now.monoMs) continue;
      for (const accuser of member.suspicion.accusers) addWitness(member, accuser);
      this.change({ ...member.record, liveness: "dead" }, table.self.id, step);
    }
  }

  /**
   * Reports another live process with this node's ID. This node does not override that process's record,
   * because the two would then keep overriding each other.
   */
  reportDuplicate(address: string, step: Step): void {
    if (step.now.monoMs < this.#duplicateAtMs + DUPLICATE_SPACING_MS) return;
    this.#duplicateAtMs = step.now.monoMs;
    emit({ type: "duplicateId", member: this.#parts.table.self.id, address }, step);
  }

  #learn(received: ReceivedRecord, step: Step): void {
    const { table } = this.#parts;
    if (!isPlausible(received.record, step.now.wallMs)) {
      this.counters.recordsRefused++;
      this.counters.recordsForged++;
      return;
    }
    if (isOut(received.record.ringState) && table.departed.covers(received.record)) return;
    const known = table.recall(received.record.id)?.record;
    if (known !== undefined && isLeap(known, received.record)) {
      this.counters.recordsRefused++;
      return;
    }
    if (received.record.id === table.self.id) {
      this.#learnOfSelf(received.record, step);
      return;
    }
    if (known === undefined && !this.#hasRoomForNewMember(step.now.monoMs)) {
      this.counters.recordsIgnored++;
      return;
    }
    const isSoftened = received.isSync && !isOut(table.self.ringState);
    const incoming = isSoftened ? deadAsSuspect(received.record, known) : received.record;
    const merged = known === undefined ? incoming : mergeRecords(known, incoming);
    if (merged !== known) this.change(merged, received.accuser, step);
    this.#countAccusation(received, step);
  }

  /** Whether another member fits the table's size and rate limits. The rate limit is off during startup. */
  #hasRoomForNewMember(nowMs: number): boolean {
    const { table, messenger } = this.#parts;
    if (table.size >= MEMBERS_MAX) return false;
    if (!messenger.isAnnounced) return true;
    if (nowMs - this.#newMembersSinceMs >= NEW_MEMBERS_WINDOW_MS) {
      this.#newMembersSinceMs = nowMs;
      this.#newMembers = 0;
    }
    if (++this.#newMembers <= NEW_MEMBERS_MAX) return true;
    this.counters.membersExcess++;
    return false;
  }

  /** Records who reported the member as suspect or dead, even if this node already knew that status. */
  #countAccusation(received: ReceivedRecord, step: Step): void {
    const { record: said, accuser, from } = received;
    const member = this.#parts.table.get(said.id);
    if (member === undefined || said.liveness === "alive") return;
    const { generation, incarnation } = member.record;
    if (said.generation !== generation || said.incarnation !== incarnation) return;
    if (said.liveness === "dead") {
      addWitness(member, from);
      addWitness(member, accuser);
    }
    // An exchanged member table does not say who raised a suspicion, so it does not count as a confirmation.
    if (received.isSync && said.liveness === "suspect") return;
    if (!member.suspicion?.confirm(accuser, step.now.monoMs)) return;
    this.#parts.messenger.spread({ record: member.record, accuser });
  }

  /** Sends newer records, in one message, to a sender that missed a restart, a leave or an eviction. */
  #correct(sender: Correspondent, received: readonly MemberRecord[], step: Step): void {
    const { table, messenger } = this.#parts;
    const updates: Update[] = [];
    for (const record of received) {
      const known = record.id === table.self.id ? undefined : table.get(record.id);
      if (known === undefined || updates.length >= UPDATES_PER_MESSAGE_MAX) continue;
      if (isOutdated(record, known.record)) updates.push(updateOf(known));
    }
    if (updates.length > 0) messenger.send(sender, { kind: "gossip", updates }, step);
  }

  /** Handles gossip about this node itself, such as a suspicion, an eviction or a pre-restart record. */
  #learnOfSelf(received: MemberRecord, step: Step): void {
    const { self } = this.#parts.table;
    if (isOut(self.ringState)) return;
    if (received.generation < self.generation) {
      this.#learnOfEarlierSelf(received, step);
      return;
    }
    if (received.generation > self.generation && received.address === self.address) {
      this.#outrank(received, step);
      return;
    }
    if (received.generation > self.generation || received.address !== self.address) {
      this.reportDuplicate(received.address, step);
    }
    if (received.generation > self.generation) return;
    const isAccused = received.liveness !== "alive" && received.incarnation >= self.incarnation;
    if (isAccused || received.incarnation > self.incarnation) this.#refute(received.incarnation, step);
    const { zone, weight, transit, placeSeq, wanted } = mergeRecords(self, received);
    const isSamePlace = zone === self.zone && weight === self.weight && transit === self.transit;
    if (placeSeq > 0 && (placeSeq !== self.placeSeq || !isSamePlace))
      this.change(
        { ...this.#parts.table.self, zone, weight, transit, placeSeq, wanted: self.wanted ?? wanted },
        "",
        step,
      );
    if (isOut(received.ringState)) {
      const { ringSeq, ringState, settledRingId, preparedRingId } = received;
      this.change({ ...this.#parts.table.self, ringSeq, ringState, settledRingId, preparedRingId }, "", step);
    } else if (self.ringState === "joining" && isInRing(received.ringState)) {
      const ringSeq = Math.max(received.ringSeq, self.ringSeq) + 1;
      this.change({ ...this.#parts.table.self, ringSeq, ringState: "warming" }, "", step);
    } else if (compareRing(received, self) > 0) {
      this.change({ ...this.#parts.table.self, ringSeq: received.ringSeq + 1 }, "", step);
    }
  }

  /** Raises this node's boot number above that of its previous run, whose clock must have been ahead. */
  #outrank(received: MemberRecord, step: Step): void {
    this.change({ ...this.#parts.table.self, generation: received.generation + 1 }, "", step);
    this.#learnOfEarlierSelf(received, step);
  }

  #learnOfEarlierSelf(received: MemberRecord, step: Step): void {
    const { table, messenger } = this.#parts;
    const { self } = table;
    if (isOut(received.ringState)) this.#outGeneration = Math.max(this.#outGeneration, received.generation);
    if (isOut(received.ringState) && received.generation === this.#outGeneration)
      this.formerRecord = received;
    // Ignore delayed gossip from before this node last left the ring or was evicted.
    const isStale = received.generation <= this.#outGeneration;
    if (self.ringState !== "joining" || !isInRing(received.ringState) || isStale) {
      messenger.remind();
      return;
    }
    this.wasAwaited = isAwaited(received);
    const resumed = { ...self, ...placeAfterRestart(self, received) };
    this.change({ ...resumed, ringState: "warming", ringSeq: self.ringSeq + 1 }, "", step);
  }

  #refute(incarnation: number, step: Step): void {
    const { table, awareness } = this.#parts;
    const refuted = Math.max(table.self.incarnation, incarnation) + 1;
    // Being suspected suggests that this node is slow, so worsen its local health score (as in Lifeguard).
    awareness.apply(1);
    this.change({ ...table.self, incarnation: refuted }, "", step);
    emit({ type: "refuted", incarnation: refuted }, step);
  }

  #takeLiveness(member: Member, accuser: MemberId | "", nowMs: number): void {
    const { contacts, table, prober, options } = this.#parts;
    const { id, liveness } = member.record;
    member.suspicion = undefined;
    member.accuser = liveness === "alive" ? "" : accuser;
    if (id === table.self.id) return;
    if (liveness === "dead") {
      prober.drop(id);
      contacts.changed(nowMs);
    }
    if (liveness === "alive") prober.add(id, nowMs);
    if (liveness === "suspect" && accuser !== "") {
      member.suspicion = new Suspicion(suspicionTimes(table.clusterSize, options), accuser, nowMs);
      prober.prefer(id, nowMs);
    }
  }

  #takeOut(member: Member, nowMs: number): void {
    const { contacts, table, prober } = this.#parts;
    contacts.changed(nowMs);
    member.suspicion = undefined;
    prober.drop(member.record.id);
    if (member.record.id !== table.self.id) return;
    for (const { record } of table.deadPeers()) table.put({ ...record, liveness: "suspect" }, nowMs);
  }
}

/**
 * The zone and weight of a restarted ring member. The member keeps the values from before the restart.
 * Different startup values become a request (`wanted`), which a later ring change applies. Starting with the
 * defaults (no zone, weight 1) requests no change.
 */
export function placeAfterRestart(
  self: MemberRecord,
  received: MemberRecord,
): Pick<MemberRecord, "zone" | "weight" | "transit" | "placeSeq" | "wanted"> {
  const { zone, weight, transit } = received;
  const asked = configuredPlace(received);
  const wanted = {
    seq: nextPlaceSeq(self),
    zone: self.zone === "" ? asked.zone : self.zone,
    weight: self.weight === 1 ? asked.weight : self.weight,
  };
  const isWanted = (place: Zoned) => wanted.zone === place.zone && wanted.weight === place.weight;
  if (isWanted(received)) return { zone, weight, transit, placeSeq: self.placeSeq, wanted: undefined };
  // A member of a zone group stays in it.
  const isServed = isWanted(asked) && wantedPlace(received) === undefined;
  return { zone, weight, transit, placeSeq: isServed ? wanted.seq : self.placeSeq, wanted };
}

/** The member's weight in the ring; 0 if the member is not in the ring. */
function weightInRing(record: MemberRecord | undefined): number {
  return record !== undefined && isInRing(record.ringState) ? record.weight : 0;
}

/** Whether the member has entered or left the ring, or has another weight, zone or transit in it. */
function isMoved(before: MemberRecord, after: MemberRecord): boolean {
  if (weightInRing(before) !== weightInRing(after)) return true;
  return isInRing(after.ringState) && (before.zone !== after.zone || compareTransit(before, after) !== 0);
}

/** Whether `received` predates a restart, departure or eviction that `known` already shows. */
function isOutdated(received: MemberRecord, known: MemberRecord): boolean {
  if (received.generation !== known.generation) return received.generation < known.generation;
  return isOut(known.ringState) && !isOut(received.ringState);
}

/** Downgrades a peer's `dead` to `suspect`, so that a member still in the cluster can refute it. */
function deadAsSuspect(record: MemberRecord, known: MemberRecord | undefined): MemberRecord {
  const isFinal = isOut(record.ringState) || (known !== undefined && isOut(known.ringState));
  return record.liveness === "dead" && !isFinal ? { ...record, liveness: "suspect" } : record;
}

function emitChange(before: MemberRecord | undefined, member: Member, step: Step): void {
  const { id, liveness, incarnation, ringState, address, zone, weight } = member.record;
  if (before?.liveness !== liveness) {
    emit({ type: "memberLiveness", member: id, liveness, incarnation, by: member.accuser }, step);
  }
  if (before?.ringState !== ringState) emit({ type: "memberRingState", member: id, ringState }, step);
  if (before !== undefined && before.address !== address) {
    emit({ type: "memberAddress", member: id, address }, step);
  }
  if (before !== undefined && (before.zone !== zone || before.weight !== weight)) {
    emit({ type: "memberPlace", member: id, zone, weight }, step);
  }
}

function emit(event: NodeEvent, step: Step): void {
  step.out.push({ kind: "event", event });
}
