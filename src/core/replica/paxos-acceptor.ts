// The Paxos acceptor for conditional writes: it promises versions (ballots) and stores decided entries.
// `write/paxos-proposer.ts` is the proposer.
//
// A decided version arrives in one of two ways:
// 1. After a prepare phase, in which a majority promised it. It is stored unless a newer version was promised
//    or stored since.
// 2. Without a prepare phase: the coordinator computed the write from its own copy. Only an in-sync replica
//    that holds the same base version stores it; one that is still copying the slot cannot check that.
//    `write/paxos-proposer.ts` explains why this is safe with up to three replicas.
//
// One version may stand for a batch of operations. The batch's list is kept beside the entry for as long as a
// client may retry one of them, and travels with the version when it is proposed again: without the list a
// replica cannot tell which operations the version contains.

import { slotOfKey } from "../../base/hash.ts";
import type { MemberId, Slot } from "../../base/ids.ts";
import { isTooFarAhead } from "../cluster/hybrid-clock.ts";
import { isFromLoader, LOCK_KEPT_MS } from "../entry-metadata.ts";
import type {
  Decide,
  DecidedOperation,
  PromiseReply,
  PromiseRequest,
  RememberedOperation,
  ReplicateReply,
  ReplicateStatus,
} from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { Now } from "../state-machine.ts";
import {
  compareVersions,
  type EntryVersion,
  isBatched,
  isKept,
  isPrepared,
  isSameVersion,
  isWrittenBy,
} from "../store/entry.ts";
import type { EntryHead } from "../store/store.ts";
import { rememberedOf } from "./compute-write-effect.ts";
import { ABOVE_HELD, PLAIN } from "./deduplication-table.ts";
import { mayBeHeldUnseen } from "./majority-loss-clear.ts";
import { isDead, mayBeRepeated, type Replica, type ReplicaParts, wasStored } from "./replica.ts";
import { isSettledFrom } from "./write-intents.ts";

/** Bound on stored operation lists (one per key, of its latest batch). Past it the oldest are dropped. */
const LISTS_MAX = 10_000;
/** How long a batch's operation list is kept: as long as a client may retry one of its operations. */
const LIST_MS_MAX = 10_000;

interface DecidedList {
  readonly version: number;
  readonly operations: readonly DecidedOperation[];
  readonly atMs: number;
}

/** Handles the prepare (`promise`) and accept (`decide`) messages of Paxos on one replica. */
export class Acceptor {
  readonly #parts: ReplicaParts;
  readonly #replica: Replica;
  /** The operation list of each key's latest batch, oldest first. */
  readonly #lists = new Map<string, DecidedList>();

  constructor(parts: ReplicaParts, replica: Replica) {
    this.#parts = parts;
    this.#replica = replica;
  }

  /**
   * Prepare phase: promises the version unless one at least as new is held or promised. The reply carries the
   * held entry in either case.
   */
  promise(request: PromiseRequest, now: Now): PromiseReply {
    const { store, promises, clock, clockSkewMsMax: skewMsMax } = this.#parts;
    const read = this.#replica.read({ ...request, kind: "read" });
    const { key, version, origin } = request;
    const slot = slotOfKey(key);
    const floor = store.floor(slot);
    const others = read.status === "ok" ? this.#rememberedOf(request, slot) : NONE;
    const marks = this.#flagsOf(request, read.entry);
    const told = { refusedBy: 0, floor, operations: NONE, others };
    const reply = { ...told, ...marks, ...read, kind: "promised" } as const;
    if (read.status !== "ok") return reply;
    const held = read.entry?.version ?? floor;
    const promised = promises.mayStore(slot, key, { version, origin }) ? 0 : promises.of(slot, key);
    const limit = Math.max(held, read.clearedVersion, promised);
    // Refuse a ballot dated far in the future: promising it would block all other proposers until that time.
    if (isTooFarAhead(version, { wallMs: now.wallMs, skewMsMax, held: limit }))
      return { ...reply, status: "ring", entry: undefined, counts: false };
    clock.observe(version, now.wallMs);
    if (version <= limit) return { ...reply, refusedBy: limit };
    // A replica still copying the slot makes no Paxos promise: it is in no quorum, and must accept any copy.
    if (reply.counts) promises.make(slot, key, { version, origin }, now.monoMs);
    return { ...reply, operations: this.operationsOf(read.entry) };
  }

  #flagsOf(
    { opClient, opSeq }: PromiseRequest,
    held: Entry | undefined,
  ): Pick<PromiseReply, "isPlain" | "wasAboveHeld"> {
    const { operations } = this.#parts;
    const { version, wasInSync } = operations.find(opClient, opSeq);
    const ofHeld = held === undefined ? 0 : operations.flagsOf(held.opClient, held.opSeq, held.version);
    const ofAsked = wasInSync ? operations.flagsOf(opClient, opSeq, version) : 0;
    return { isPlain: (ofHeld & PLAIN) !== 0, wasAboveHeld: (ofAsked & ABOVE_HELD) !== 0 };
  }

  /**
   * For each write of a retried batch after the first, returns the version and result stored here, if any.
   * From now on, this replica rejects earlier attempts of those writes.
   */
  #rememberedOf({ others, begunAt }: PromiseRequest, slot: Slot): readonly RememberedOperation[] {
    if (others.length === 0) return NONE;
    const { operations, slots } = this.#parts;
    for (const { opClient, opSeq, attempt } of others) operations.fence(opClient, opSeq, attempt);
    if (!slots.isInSyncSince(slot, begunAt)) return NONE;
    return others.map(({ opClient, opSeq }) => {
      const { version, number } = operations.find(opClient, opSeq);
      return { version, number };
    });
  }

  /** The operations of the batch that produced the entry; empty for a single operation or an unknown list. */
  operationsOf(entry: Pick<Entry, "key" | "version" | "opSeq"> | undefined): readonly DecidedOperation[] {
    if (entry === undefined || !isBatched(entry)) return NONE;
    const list = this.#lists.get(entry.key);
    return list?.version === entry.version ? list.operations : NONE;
  }

  /** The newest version promised for the key; 0 for none. */
  promisedOf(slot: Slot, key: string): number {
    return this.#parts.promises.of(slot, key);
  }

  /** Promises the version to this node's own proposer, so that other nodes' older versions are refused. */
  promiseSelf(slot: Slot, key: string, version: EntryVersion, now: Now): void {
    this.#parts.promises.make(slot, key, version, now.monoMs);
  }

  /** Accept phase: stores a decided version. */
  decide(message: Decide, from: MemberId, now: Now): ReplicateReply {
    const { entry } = message;
    const slot = slotOfKey(entry.key);
    const reply = this.check(message, { from, slot }, now);
    const { store, clock, slots, promises } = this.#parts;
    if (reply.status === "ring" || reply.status === "late" || reply.status === "clock")
      slots.flagForRepair(slot);
    else clock.observe(entry.version, now.wallMs);
    if (reply.status !== "stored") return reply;
    const held = message.basis === "held" ? undefined : store.head(slot, entry.key);
    const merged = store.merge(slot, entry, now.wallMs);
    if (merged.status === "full") return { ...reply, status: "full" };
    // If the store rejected the entry as older than an evicted one, anti-entropy checks whether it is needed.
    // Skip that for a hinted tombstone: anti-entropy would produce the same hint again, in an endless loop.
    const isMissing = merged.status === "newer" && store.head(slot, entry.key) === undefined;
    const isHintedTombstone = entry.value === undefined && isHint(message, from === this.#parts.view.self);
    if (isMissing && !isHintedTombstone) slots.flagForRepair(slot);
    if (merged.status === "newer" && !this.#wasStored(entry, reply.counts))
      return { ...reply, status: "newer", heldVersion: merged.heldVersion };
    promises.stored(entry.key, entry.version);
    if (held !== undefined) this.#retract(held, message);
    this.#remember(message, reply.counts, now);
    this.#parts.onStored(entry, now);
    return reply;
  }

  /**
   * Erases the deduplication records of the local entry if Paxos has discarded it. That is the case when the
   * new write builds on an older entry, which shows that no majority stored the local one. A write that
   * builds on no entry shows nothing, because the majority may have evicted the key.
   */
  #retract(held: EntryHead, { entry, baseVersion }: Decide): void {
    if (baseVersion === 0 || held.version <= baseVersion || held.version >= entry.version) return;
    const { operations } = this.#parts;
    for (const { opClient, opSeq } of [held, ...this.operationsOf(held)])
      operations.retract(opClient, opSeq, held.version);
  }

  /** The reply that {@link decide} would give, computed without changing the store. */
  check(
    message: Decide,
    { from, slot }: { readonly from: MemberId; readonly slot: Slot },
    now: Now,
  ): ReplicateReply {
    const { store, slots, promises, transactions, view } = this.#parts;
    const { entry, id, basis, ringId, notAfter } = message;
    const counts = slots.isInSync(slot);
    const reply = (status: ReplicateStatus, heldVersion = entry.version): ReplicateReply => {
      return { kind: "replicated", id, status, counts, heldVersion };
    };
    const purpose = isHint(message, from === view.self) ? "hint" : "client";
    const request = { ringId, purpose, entry, notAfter } as const;
    const refusal = this.#replica.refusalOf(request, { from, slot }, now);
    if (refusal !== undefined) return reply(refusal);
    const held = store.head(slot, entry.key);
    const supersededBy = this.#supersededBy(message, slot, held);
    if (supersededBy > 0) return reply("newer", supersededBy);
    if (held !== undefined && isSameVersion(held, entry)) return reply("stored");
    if (this.#wasStored(entry, counts)) return reply("stored");
    const isAbandoned = purpose === "client" && this.#isAbandoned(message, held);
    if (isAbandoned || this.#isFenced(message)) return reply("fenced");
    if (basis === "held" && !counts) return reply("ring");
    const ttlMs = entry.expiresAt - now.wallMs;
    const isTaking = ttlMs > LOCK_KEPT_MS && !message.hadValue && basis !== "again";
    if (isTaking && mayBeHeldUnseen(store.clearedVersion(slot), { ...entry, ttlMs }, now.wallMs))
      return reply("ring");
    const cleared = Math.max(
      store.clearedVersion(slot),
      store.invalidations.versionFor(entry.key, entry.format, entry.value),
    );
    const isNewer = held === undefined || compareVersions(entry, held) > 0;
    const isCleared = message.hadValue && message.baseVersion <= cleared && !isBaseStillHeld(message, held);
    const isFitting = !isCleared && (basis !== "held" || this.#isBase(message, held, now));
    const isAbove = isNewer && entry.version > cleared;
    // A proposer that rewrites an existing entry may not know of an undecided transaction's write on this
    // replica. Protect that write, unless the proposal was computed from it.
    const isBlind = basis === "again" && held !== undefined && message.baseVersion !== held.version;
    const isKept = isBlind && transactions.blocks(held, entry, now);
    const mayStore = !isKept && promises.mayStore(slot, entry.key, entry);
    if (isAbove && isFitting && mayStore) return reply("stored");
    // A Paxos round in flight blocks this hinted write. The status "ring" makes the sender retry later.
    if (isAbove && isFitting && purpose === "hint") return reply("ring");
    if (isKept) return reply("newer", held.version);
    const heldVersion = Math.max(held?.version ?? 0, cleared, promises.of(slot, entry.key));
    return reply("newer", heldVersion);
  }

  /**
   * Checks an accept message that records a retried write as "applied, then overwritten". Returns a newer
   * version that this replica has promised, stored or purged. The message must then be refused, because the
   * newer version's proposer may have been told that the write was never applied. Returns 0 if there is no
   * newer version, and for all other accept messages.
   */
  #supersededBy({ entry, operations }: Decide, slot: Slot, held: EntryHead | undefined): number {
    if (operations.length === 0 || isBatched(entry)) return 0;
    const { store, promises } = this.#parts;
    if (!promises.mayStore(slot, entry.key, entry)) return promises.of(slot, entry.key);
    if (held !== undefined) return compareVersions(held, entry) > 0 ? held.version : 0;
    return store.floor(slot) > entry.version ? store.floor(slot) : 0;
  }

  /**
   * Whether the local entry is the one that the proposer computed the write from. An old tombstone and no
   * entry count as equal, because each replica drops tombstones on its own schedule.
   */
  #isBase(message: Decide, held: EntryHead | undefined, now: Now): boolean {
    const { baseVersion: version, baseOrigin: origin, hadValue, entry } = message;
    // This replica holds a write intent, and has not yet learned the outcome of its transaction.
    if (held !== undefined && isPrepared(held)) return isSettledFrom({ version, origin }, held);
    const isSame = held !== undefined && isSameVersion(held, { version, origin });
    if (hadValue) return isSame;
    if (!isSame && mayBeRepeated(Math.max(version, held?.version ?? 0), now)) return false;
    if (held === undefined || held.size === undefined) return true;
    const value = this.#parts.store.peek(slotOfKey(entry.key), entry.key);
    return value === undefined || !isKept(value, now.wallMs);
  }

  /** Whether this replica has stored the entry before, in which case the message is a resend. */
  #wasStored(entry: Entry, countsNow: boolean): boolean {
    const known = this.#parts.operations.find(entry.opClient, entry.opSeq);
    return entry.opClient > 0 && wasStored(entry, known, countsNow);
  }

  /**
   * Whether the proposal is obsolete because a client has since retried one of its writes. A proposal that
   * only rewrites an existing entry is never obsolete, because its writes may have taken effect long ago.
   */
  #isFenced({ entry, operations, basis }: Decide): boolean {
    if (basis === "again") return false;
    const { operations: table } = this.#parts;
    if (operations.length === 0) return entry.opAttempt < table.find(entry.opClient, entry.opSeq).fence;
    return operations.some(({ opClient, opSeq, attempt }) => attempt < table.find(opClient, opSeq).fence);
  }

  /**
   * Whether the proposal would revive an abandoned attempt of a write (one whose retry succeeded under
   * another version), and so overwrite a later write. Without a later write, reviving the attempt is
   * harmless.
   */
  #isAbandoned({ entry, basis, baseVersion: version }: Decide, held: EntryHead | undefined): boolean {
    if (basis !== "again" || held === undefined) return false;
    const { opClient, opSeq, opAttempt } = entry;
    const known = this.#parts.operations.find(opClient, opSeq);
    return !isWrittenBy(held, entry) && held.version > known.version && isDead({ version, opAttempt }, known);
  }

  #remember({ entry, operations, notAfter }: Decide, wasInSync: boolean, now: Now): void {
    const { operations: table } = this.#parts;
    const { version, opClient, opSeq, opAttempt } = entry;
    const marks = notAfter === 0 ? 0 : ABOVE_HELD;
    const stored = { version, attempt: opAttempt, number: rememberedOfAny(entry), wasInSync };
    table.record(opClient, opSeq, stored, marks);
    if (operations.length === 0) return;
    for (const each of operations) {
      const { attempt, number } = each;
      table.record(each.opClient, each.opSeq, { version, attempt, number, wasInSync }, marks);
    }
    // A resend of an earlier version must not replace the list of the version that this replica holds.
    if ((this.#lists.get(entry.key)?.version ?? 0) > version) return;
    this.#lists.delete(entry.key);
    this.#lists.set(entry.key, { version, operations, atMs: now.monoMs });
    for (const [key, { atMs }] of this.#lists) {
      if (this.#lists.size <= LISTS_MAX && now.monoMs - atMs <= LIST_MS_MAX) break;
      this.#lists.delete(key);
    }
  }
}

/**
 * Whether this replica still holds the value that the write replaces, which shows that no invalidation has
 * removed that value. Always false for a `getOrSet` result, whose load may predate the invalidation.
 */
function isBaseStillHeld({ entry, baseVersion, baseOrigin }: Decide, held: EntryHead | undefined): boolean {
  const base = { version: baseVersion, origin: baseOrigin };
  return held?.size !== undefined && isSameVersion(held, base) && !isFromLoader(entry);
}

/**
 * Whether the message is a hinted handoff of a missed version, which is stored under any ring and has no
 * deadline. All other messages have a deadline, except those that a node sends to itself.
 */
function isHint({ basis, notAfter }: Decide, isOwn: boolean): boolean {
  return basis === "again" && notAfter === 0 && !isOwn;
}

/** The number that a replica records to answer retries: the write's result, or a batch's attempt number. */
export function rememberedOfAny(entry: Entry): number {
  return isBatched(entry) ? entry.opAttempt : rememberedOf(entry);
}

const NONE: readonly never[] = Object.freeze([]);
