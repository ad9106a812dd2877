// The member table: one record per known member, this node included, plus local state that is not gossiped
// (since when it is dead here, when it was last heard, which members hold it dead). Lists are always sorted
// by id, so that a random pick depends on the generator alone.

import { assert } from "../../base/assert.ts";
import { compareIds, type MemberId } from "../../base/ids.ts";
import type { MemberRecord } from "../messages/members.ts";
import { DepartedMembers } from "./departed.ts";
import { isOut, isSameLiveness } from "./record.ts";
import type { Suspicion } from "./suspicion.ts";

/** Members in one view. Records of further members are ignored (and counted) until some are forgotten. */
export const MEMBERS_MAX = 4_096;

/**
 * How long the table keeps members that left, were evicted, or died before entering the ring. Longer than a
 * member that left waits for its successors (`node/ring-lifecycle.ts`). With a day instead, three
 * redeployments of 1,000 uniquely named nodes would fill the table.
 */
const OUT_MS = 900_000;

/** Witnesses remembered for one member's death; more than any rule asks for. */
const WITNESSES_MAX = 16;

/** One member as this node sees it. Times are monotonic milliseconds, `-Infinity` for never. */
export interface Member {
  record: MemberRecord;
  /** When (generation, incarnation, liveness) last changed here. Stalls of this node move it forward. */
  livenessSinceMs: number;
  /** Since when it is `left` or `evicted` here. */
  outSinceMs: number;
  /** When it last spoke to this node itself. */
  heardMs: number;
  /** The member that accused it, "" while alive. Gossiped with the record. */
  accuser: MemberId | "";
  suspicion: Suspicion | undefined;
  /** Members that said it is dead in its present incarnation. At most 16. */
  readonly witnesses: Set<MemberId>;
  /** For rate limits: the last full sync request, redial, accusation sent to it, and urgent probe. */
  syncedMs: number;
  redialledMs: number;
  toldMs: number;
  urgentMs: number;
}

/** Notes that `witness` holds the member dead. Ignored past 16: no rule asks for more. */
export function addWitness(member: Member, witness: MemberId): void {
  if (witness !== member.record.id && member.witnesses.size < WITNESSES_MAX) member.witnesses.add(witness);
}

/**
 * Whether a member that died before entering the ring is about to be forgotten. Its record is no longer sent
 * then, or two nodes would keep restoring it to each other.
 */
export function isFading({ record, livenessSinceMs }: Member, nowMs: number): boolean {
  return neverCame(record) && nowMs - livenessSinceMs >= OUT_MS / 2;
}

function neverCame({ ringState, liveness }: MemberRecord): boolean {
  return ringState === "joining" && liveness === "dead";
}

/** The view. */
export class MemberTable {
  readonly #selfId: MemberId;
  readonly #members = new Map<MemberId, Member>();
  /** Tombstones of members that were out for so long that the table dropped them. */
  readonly departed = new DepartedMembers();
  #version = 0;
  /** Members that are `left` or `evicted`. */
  #outCount = 0;
  /** Sorted by id on insertion, never re-sorted: the members of a large cluster all arrive at once. */
  readonly #all: Member[] = [];
  /** Caches. A change of the member set or of liveness resets `#lists`; any change resets `#records`. */
  #lists: Lists | undefined;
  #records: readonly MemberRecord[] | undefined;

  constructor(self: MemberRecord, nowMs: number) {
    this.#selfId = self.id;
    this.put(self, nowMs);
  }

  /** +1 whenever any record changed. */
  get version(): number {
    return this.#version;
  }

  get size(): number {
    return this.#members.size;
  }

  /**
   * Whether a dead member's process has ended for certain: it said so itself, or a later one has its address.
   * Others may merely be cut off.
   */
  isGone({ record, accuser }: Member): boolean {
    if (record.liveness !== "dead") return false;
    if (accuser === record.id) return true;
    return this.#all.some(
      ({ record: other }) => other.address === record.address && other.generation > record.generation,
    );
  }

  get self(): MemberRecord {
    const self = this.#members.get(this.#selfId);
    assert(self !== undefined, "own record in the table");
    return self.record;
  }

  get(id: MemberId): Member | undefined {
    return this.#members.get(id);
  }

  /** Stores a merged record, and keeps the local state that is still valid. */
  put(record: MemberRecord, nowMs: number): Member {
    this.#version++;
    this.#records = undefined;
    const member = this.#members.get(record.id);
    if (member === undefined) return this.#insert(record, nowMs);
    const before = member.record;
    if (before.liveness !== record.liveness || isOut(before.ringState) !== isOut(record.ringState))
      this.#lists = undefined;
    member.record = record;
    this.#outCount += Number(isOut(record.ringState)) - Number(isOut(before.ringState));
    if (!isSameLiveness(before, record)) member.livenessSinceMs = nowMs;
    if (before.generation !== record.generation || before.incarnation !== record.incarnation) {
      member.witnesses.clear();
    }
    if (isOut(record.ringState) && (!isOut(before.ringState) || before.generation !== record.generation)) {
      member.outSinceMs = nowMs;
    }
    return member;
  }

  /**
   * Drops members that have long been out, or that died long ago without entering the ring. Returns their
   * ids.
   */
  sweep(nowMs: number): readonly MemberId[] {
    this.departed.forgetOld(nowMs);
    const forgotten: MemberId[] = [];
    for (const { record, outSinceMs, livenessSinceMs } of [...this.#all]) {
      const wasOut = isOut(record.ringState);
      const sinceMs = wasOut ? outSinceMs : livenessSinceMs;
      if (record.id === this.#selfId || !(wasOut || neverCame(record)) || nowMs - sinceMs < OUT_MS) continue;
      if (wasOut) this.departed.add(record, outSinceMs);
      this.delete(record.id);
      forgotten.push(record.id);
    }
    return forgotten;
  }

  /**
   * Like {@link get}, but restores a departed member to the table, as evicted, until the next sweep. Used
   * when a message comes from the member or mentions it.
   */
  recall(id: MemberId): Member | undefined {
    const member = this.#members.get(id);
    if (member !== undefined || this.size >= MEMBERS_MAX) return member;
    const departed = this.departed.take(id);
    return departed && this.put(departed.record, departed.outSinceMs);
  }

  delete(id: MemberId): void {
    assert(id !== this.#selfId, "never to forget oneself");
    const member = this.#members.get(id);
    if (member === undefined) return;
    this.#members.delete(id);
    this.#all.splice(this.#placeOf(id), 1);
    this.#outCount -= Number(isOut(member.record.ringState));
    this.#version++;
    this.#lists = undefined;
    this.#records = undefined;
  }

  /** All members, including this node and those that are out: a live view. */
  all(): readonly Member[] {
    return this.#all;
  }

  /** Their records, same order. The same array until something changes. */
  records(): readonly MemberRecord[] {
    this.#records ??= Object.freeze(this.#all.map((member) => member.record));
    return this.#records;
  }

  /** Other members that are neither `left` nor `evicted`. */
  peers(): readonly Member[] {
    return this.#derived().peers;
  }

  /** Peers that are alive or suspect. */
  livePeers(): readonly Member[] {
    return this.#derived().livePeers;
  }

  /** Peers that are suspect. */
  suspects(): readonly Member[] {
    return this.#derived().suspects;
  }

  /** Peers that are dead. */
  deadPeers(): readonly Member[] {
    return this.#derived().deadPeers;
  }

  /** The n of the formulas: all members that are not out, dead or not. */
  get clusterSize(): number {
    return this.#members.size - this.#outCount;
  }

  #insert(record: MemberRecord, nowMs: number): Member {
    const member: Member = {
      record,
      livenessSinceMs: nowMs,
      outSinceMs: nowMs,
      heardMs: Number.NEGATIVE_INFINITY,
      accuser: "",
      suspicion: undefined,
      witnesses: new Set(),
      syncedMs: Number.NEGATIVE_INFINITY,
      redialledMs: Number.NEGATIVE_INFINITY,
      toldMs: Number.NEGATIVE_INFINITY,
      urgentMs: Number.NEGATIVE_INFINITY,
    };
    this.#members.set(record.id, member);
    this.#all.splice(this.#placeOf(record.id), 0, member);
    this.#lists = undefined;
    this.#outCount += Number(isOut(record.ringState));
    return member;
  }

  /** The member's index in `#all`, or its insertion point (binary search). */
  #placeOf(id: MemberId): number {
    let low = 0;
    let high = this.#all.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareIds(this.#all[middle]!.record.id, id) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #derived(): Lists {
    if (this.#lists !== undefined) return this.#lists;
    const peers = this.#all.filter(({ record }) => record.id !== this.#selfId && !isOut(record.ringState));
    this.#lists = {
      peers,
      livePeers: peers.filter(({ record }) => record.liveness !== "dead"),
      suspects: peers.filter(({ record }) => record.liveness === "suspect"),
      deadPeers: peers.filter(({ record }) => record.liveness === "dead"),
    };
    return this.#lists;
  }
}

interface Lists {
  readonly peers: readonly Member[];
  readonly livePeers: readonly Member[];
  readonly suspects: readonly Member[];
  readonly deadPeers: readonly Member[];
}
