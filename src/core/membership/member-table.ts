// The member table: one record per known member, including this node. It also holds local state that is not
// gossiped, such as when each member was last heard from. Lists are always sorted by ID, so that a random
// pick from them is reproducible with the same seed.

import { assert } from "../../base/assert.ts";
import { isSameMachine } from "../../base/connection/address.ts";
import { compareIds, type MemberId } from "../../base/ids.ts";
import { MEMBERS_MAX } from "../messages/limits.ts";
import type { MemberRecord } from "../messages/members.ts";
import { DepartedMembers } from "./departed-members.ts";
import { isOut, isSameLiveness } from "./record-merge.ts";
import type { Suspicion } from "./suspicion.ts";

/**
 * How long the table keeps members that left, were evicted, or died before entering the ring. This time
 * exceeds a leaving member's data handover (`lifecycle/ring-lifecycle.ts`), but is short enough that repeated
 * deployments with new node names do not fill the table.
 */
const OUT_MS = 900_000;

/** The most members remembered as confirming one member's death; more than any eviction rule needs. */
const WITNESSES_MAX = 16;

/** One member as this node sees it. Times are monotonic milliseconds, `-Infinity` for never. */
export interface Member {
  record: MemberRecord;
  /** When the member's generation, incarnation or liveness last changed. Moved later if this node stalls. */
  livenessSinceMs: number;
  /** When this node learned that the member left or was evicted. */
  outSinceMs: number;
  /** When this node last received a message directly from the member. */
  heardMs: number;
  /** When the member's address last refused a connection. */
  refusedMs: number;
  /** When the member last said that it is saving or loading its snapshot. */
  busyMs: number;
  /** The member that reported this member as suspect or dead; "" while alive. Gossiped with the record. */
  accuser: MemberId | "";
  suspicion: Suspicion | undefined;
  /** The members that reported this member dead in its current incarnation. At most 16. */
  readonly witnesses: Set<MemberId>;
  /**
   * The next four fields rate-limit actions towards the member. Each holds when this node last exchanged
   * member tables with it, redialled it, told it that it is suspected, or probed it urgently.
   */
  syncedMs: number;
  redialledMs: number;
  toldMs: number;
  urgentMs: number;
}

/** Records that `witness` considers the member dead. Witnesses beyond 16 are ignored. */
export function addWitness(member: Member, witness: MemberId): void {
  if (witness !== member.record.id && member.witnesses.size < WITNESSES_MAX) member.witnesses.add(witness);
}

/**
 * Whether the member died while joining, so long ago that its record is left out of full syncs. Otherwise a
 * node that has dropped the record would get it back from a node that has not.
 */
export function isFading({ record, livenessSinceMs }: Member, nowMs: number): boolean {
  return diedWhileJoining(record) && nowMs - livenessSinceMs >= OUT_MS / 2;
}

/** Whether no process listens at the member's address, or a firewall pretends so. */
export function isRefusing({ refusedMs, heardMs }: Member): boolean {
  return refusedMs > heardMs;
}

function diedWhileJoining({ ringState, liveness }: MemberRecord): boolean {
  return ringState === "joining" && liveness === "dead";
}

type Lists = Readonly<Record<"peers" | "livePeers" | "suspects" | "deadPeers", readonly Member[]>>;

/** This node's table of all known members, including itself. */
export class MemberTable {
  readonly #selfId: MemberId;
  readonly #members = new Map<MemberId, Member>();
  /** Tombstones of members that left or were evicted so long ago that the table dropped them. */
  readonly departed = new DepartedMembers();
  #version = 0;
  /** How many members are `left` or `evicted`. */
  #outCount = 0;
  /** All members, sorted by ID. Each is inserted in place: re-sorting is too slow when many join. */
  readonly #all: Member[] = [];
  /** Cached member lists (live, suspect, dead). Reset when a member is added, removed or changes status. */
  #lists: Lists | undefined;
  #records: readonly MemberRecord[] | undefined;

  constructor(self: MemberRecord, nowMs: number) {
    this.#selfId = self.id;
    this.put(self, nowMs);
  }

  /** Increases whenever any member record changes. */
  get version(): number {
    return this.#version;
  }

  get size(): number {
    return this.#members.size;
  }

  /**
   * Whether a dead member's process has certainly ended: it announced its shutdown, or was replaced. Other
   * dead members may only be partitioned.
   */
  isGone(member: Member): boolean {
    const { record, accuser } = member;
    return record.liveness === "dead" && (accuser === record.id || this.isReplaced(member));
  }

  /**
   * Whether a newer process has taken the member's place: at its address, or on its machine while its port
   * refuses connections. Workers that share a machine get a new port with each start.
   */
  isReplaced(member: Member): boolean {
    const { address, generation } = member.record;
    return this.#all.some(({ record: other }) => {
      if (other.generation <= generation) return false;
      const isWaiting = other.ringState === "joining" && other.liveness === "alive";
      return (
        other.address === address ||
        (isWaiting && isRefusing(member) && isSameMachine(other.address, address))
      );
    });
  }

  get self(): MemberRecord {
    const self = this.#members.get(this.#selfId);
    assert(self !== undefined, "this node's own record in the member table");
    return self.record;
  }

  get(id: MemberId): Member | undefined {
    return this.#members.get(id);
  }

  /** Stores a member's new record, and resets any local timers and death reports that it outdates. */
  put(given: MemberRecord, nowMs: number): Member {
    const record = inOneShape(given);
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
      member.refusedMs = Number.NEGATIVE_INFINITY;
    }
    if (isOut(record.ringState) && (!isOut(before.ringState) || before.generation !== record.generation)) {
      member.outSinceMs = nowMs;
    }
    return member;
  }

  /** Drops members `OUT_MS` after they left, were evicted, or died while joining. Returns their IDs. */
  sweep(nowMs: number): readonly MemberId[] {
    this.departed.forgetOld(nowMs);
    const forgotten: MemberId[] = [];
    for (const { record, outSinceMs, livenessSinceMs } of [...this.#all]) {
      const wasOut = isOut(record.ringState);
      const sinceMs = wasOut ? outSinceMs : livenessSinceMs;
      if (record.id === this.#selfId || !(wasOut || diedWhileJoining(record)) || nowMs - sinceMs < OUT_MS)
        continue;
      if (wasOut) this.departed.add(record, outSinceMs);
      this.delete(record.id);
      forgotten.push(record.id);
    }
    return forgotten;
  }

  /**
   * Like {@link get}, but also finds a departed member of which only a tombstone remains. That member returns
   * to the table, marked `evicted`, until the next {@link sweep}. Used for messages from or about a member.
   */
  recall(id: MemberId): Member | undefined {
    const member = this.#members.get(id);
    if (member !== undefined || this.size >= MEMBERS_MAX) return member;
    const departed = this.departed.take(id);
    return departed && this.put(departed.record, departed.outSinceMs);
  }

  delete(id: MemberId): void {
    assert(id !== this.#selfId, "a member other than this node to be deleted");
    const member = this.#members.get(id);
    if (member === undefined) return;
    this.#members.delete(id);
    this.#all.splice(this.#placeOf(id), 1);
    this.#outCount -= Number(isOut(member.record.ringState));
    this.#version++;
    this.#lists = undefined;
    this.#records = undefined;
  }

  /** All members sorted by id, including this node and those that left or were evicted. Not a copy. */
  all(): readonly Member[] {
    return this.#all;
  }

  /** All member records sorted by id. Returns the same frozen array until a record changes. */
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

  suspects(): readonly Member[] {
    return this.#derived().suspects;
  }

  deadPeers(): readonly Member[] {
    return this.#derived().deadPeers;
  }

  /** The number of members that have not left or been evicted, including dead ones. */
  get clusterSize(): number {
    return this.#members.size - this.#outCount;
  }

  #insert(record: MemberRecord, nowMs: number): Member {
    const member: Member = {
      record,
      livenessSinceMs: nowMs,
      outSinceMs: nowMs,
      refusedMs: Number.NEGATIVE_INFINITY,
      busyMs: Number.NEGATIVE_INFINITY,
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

/** Spreads and the decoder give records many hidden classes, and each would deoptimize the request path. */
function inOneShape(record: MemberRecord): MemberRecord {
  return {
    id: record.id,
    address: record.address,
    zone: record.zone,
    weight: record.weight,
    transit: isOut(record.ringState) ? undefined : record.transit,
    placeSeq: record.placeSeq,
    wanted: record.wanted,
    generation: record.generation,
    incarnation: record.incarnation,
    liveness: record.liveness,
    ringSeq: record.ringSeq,
    ringState: record.ringState,
    settledRingId: record.settledRingId,
    preparedRingId: record.preparedRingId,
  };
}
