// A replica's part in deciding changes: it promises versions, and stores what was decided. `proposer.ts` is
// the other side.
//
// There are two ways for a decided version to get here.
// 1. Its version was promised by a majority first. It is stored unless a newer one was promised or stored
//    since.
// 2. It was decided without asking anybody, on what its coordinator holds. Only a replica that holds the very
//    same stores it, and only one that counts: whoever is still filling its slots cannot tell. `proposer.ts`
//    says why that is enough where a key has up to three copies.
//
// A version may stand for many operations. Their list is kept beside the entry for as long as somebody may
// repeat one of them, and goes wherever the version is decided again: who holds the version without the list
// does not know what is in it.

import { slotOfKey } from "../../base/hash.ts";
import type { MemberId, Slot } from "../../base/ids.ts";
import { isTooFarAhead } from "../cluster/hybrid-clock.ts";
import type { Now } from "../machine.ts";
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
import { isLoaded } from "../metadata.ts";
import {
  compareVersions,
  type EntryVersion,
  isKept,
  isOf,
  isOfSeveral,
  isPrepared,
  isSameVersion,
} from "../store/entry.ts";
import type { EntryHead } from "../store/store.ts";
import { rememberedOf } from "./decide.ts";
import { ABOVE_HELD, PLAIN } from "./operations.ts";
import { isSettledFrom } from "./prepared.ts";
import { isDead, mayBeRepeated, type Replica, type ReplicaParts, wasStored } from "./replica.ts";

/**
 * Versions whose operations are remembered as a list, the latest by key. Past it the oldest are forgotten.
 */
const LISTS_MAX = 10_000;
/** For so long somebody may repeat an operation of a list. */
const LIST_MS_MAX = 10_000;

interface DecidedList {
  readonly version: number;
  readonly operations: readonly DecidedOperation[];
  readonly atMs: number;
}

/** See the top of the file. */
export class Acceptor {
  readonly #parts: ReplicaParts;
  readonly #replica: Replica;
  /** By key; insertion order is age order. */
  readonly #lists = new Map<string, DecidedList>();

  constructor(parts: ReplicaParts, replica: Replica) {
    this.#parts = parts;
    this.#replica = replica;
  }

  /**
   * Promises the version, unless something at least as new is held or promised; and says what is held, in
   * either case.
   */
  promise(request: PromiseRequest, now: Now): PromiseReply {
    const { store, promises, clock, clockSkewMsMax: skewMsMax } = this.#parts;
    const read = this.#replica.read({ ...request, kind: "read" });
    const { key, version, origin } = request;
    const slot = slotOfKey(key);
    const floor = store.floor(slot);
    const others = read.status === "ok" ? this.#rememberedOf(request, slot) : NONE;
    const marks = this.#marksOf(request, read.entry);
    const told = { refusedBy: 0, floor, operations: NONE, others };
    const reply = { ...told, ...marks, ...read, kind: "promised" } as const;
    if (read.status !== "ok") return reply;
    const held = read.entry?.version ?? floor;
    const promised = promises.mayStore(slot, key, { version, origin }) ? 0 : promises.of(slot, key);
    const limit = Math.max(held, read.clearedVersion, promised);
    // From a clock that is wrong: kept, the promise would shut out everybody until that time has come.
    if (isTooFarAhead(version, { wallMs: now.wallMs, skewMsMax, held: limit }))
      return { ...reply, status: "ring", entry: undefined, counts: false };
    clock.observe(version, now.wallMs);
    if (version <= limit) return { ...reply, refusedBy: limit };
    // Nobody relies on one that does not count; and it has to take what it is being filled with.
    if (reply.counts) promises.make(slot, key, { version, origin }, now.monoMs);
    return { ...reply, operations: this.operationsOf(read.entry) };
  }

  #marksOf(
    { opClient, opSeq }: PromiseRequest,
    held: Entry | undefined,
  ): Pick<PromiseReply, "isPlain" | "wasAboveHeld"> {
    const { operations } = this.#parts;
    const { version, isCounted } = operations.find(opClient, opSeq);
    const ofHeld = held === undefined ? 0 : operations.marksOf(held.opClient, held.opSeq, held.version);
    const ofAsked = isCounted ? operations.marksOf(opClient, opSeq, version) : 0;
    return { isPlain: (ofHeld & PLAIN) !== 0, wasAboveHeld: (ofAsked & ABOVE_HELD) !== 0 };
  }

  /** Shuts out earlier attempts of the further operations as well. */
  #rememberedOf({ others, begunAt }: PromiseRequest, slot: Slot): readonly RememberedOperation[] {
    if (others.length === 0) return NONE;
    const { operations, slots } = this.#parts;
    for (const { opClient, opSeq, attempt } of others) operations.fence(opClient, opSeq, attempt);
    if (!slots.countsSince(slot, begunAt)) return NONE;
    return others.map(({ opClient, opSeq }) => {
      const { version, number } = operations.find(opClient, opSeq);
      return { version, number };
    });
  }

  /** The operations that made the entry, when they were several and this replica was told. */
  operationsOf(entry: Pick<Entry, "key" | "version" | "opSeq"> | undefined): readonly DecidedOperation[] {
    if (entry === undefined || !isOfSeveral(entry)) return NONE;
    const list = this.#lists.get(entry.key);
    return list?.version === entry.version ? list.operations : NONE;
  }

  /** The newest version promised for the key; 0 for none. */
  promisedOf(slot: Slot, key: string): number {
    return this.#parts.promises.of(slot, key);
  }

  /** This node is about to decide the version: it takes nothing older from others any more. */
  promiseSelf(slot: Slot, key: string, version: EntryVersion, now: Now): void {
    this.#parts.promises.make(slot, key, version, now.monoMs);
  }

  /** Stores a decided version. */
  decide(message: Decide, from: MemberId, now: Now): ReplicateReply {
    const { entry } = message;
    const slot = slotOfKey(entry.key);
    const reply = this.judge(message, { from, slot }, now);
    const { store, clock, slots, promises } = this.#parts;
    if (reply.status === "ring" || reply.status === "late" || reply.status === "clock")
      slots.flagForRepair(slot);
    else clock.observe(entry.version, now.wallMs);
    if (reply.status !== "stored") return reply;
    const held = message.basis === "held" ? undefined : store.head(slot, entry.key);
    const merged = store.merge(slot, entry, now.wallMs);
    if (merged.status === "full") return { ...reply, status: "full" };
    // Only the floor can have refused what was judged newer: anti-entropy can tell whether it is stale.
    if (merged.status === "newer" && store.head(slot, entry.key) === undefined) slots.flagForRepair(slot);
    if (merged.status === "newer" && !this.#wasStored(entry, reply.counts))
      return { ...reply, status: "newer", heldVersion: merged.heldVersion };
    promises.stored(entry.key, entry.version);
    if (held !== undefined) this.#retract(held, message);
    this.#remember(message, reply.counts, now);
    this.#parts.onStored(entry, now);
    return reply;
  }

  /**
   * What was held here is newer than what the majority agreed on, and older than what was decided on that: no
   * majority has ever stored it, and none will. Where they had nothing, they may have forgotten it.
   */
  #retract(held: EntryHead, { entry, baseVersion }: Decide): void {
    if (baseVersion === 0 || held.version <= baseVersion || held.version >= entry.version) return;
    const { operations } = this.#parts;
    for (const { opClient, opSeq } of [held, ...this.operationsOf(held)])
      operations.retract(opClient, opSeq, held.version);
  }

  /** What {@link decide} would answer before it touches the store. */
  judge(
    message: Decide,
    { from, slot }: { readonly from: MemberId; readonly slot: Slot },
    now: Now,
  ): ReplicateReply {
    const { store, slots, promises, transactions, view } = this.#parts;
    const { entry, id, basis, ringId, notAfter } = message;
    const counts = slots.counts(slot);
    const reply = (status: ReplicateStatus, heldVersion = entry.version): ReplicateReply => {
      return { kind: "replicated", id, status, counts, heldVersion };
    };
    const purpose = isHint(message, from === view.self) ? "hint" : "client";
    const request = { ringId, purpose, entry, notAfter } as const;
    const refusal = this.#replica.refusalOf(request, { from, slot }, now);
    if (refusal !== undefined) return reply(refusal);
    const held = store.head(slot, entry.key);
    const passedBy = this.#passedBy(message, slot, held);
    if (passedBy > 0) return reply("newer", passedBy);
    if (held !== undefined && isSameVersion(held, entry)) return reply("stored");
    if (this.#wasStored(entry, counts)) return reply("stored");
    const isAbandoned = purpose === "client" && this.#isAbandoned(message, held);
    if (isAbandoned || this.#isFenced(message)) return reply("fenced");
    if (basis === "held" && !counts) return reply("ring");
    const cleared = Math.max(
      store.clearedVersion(slot),
      store.invalidations.versionFor(entry.key, entry.format, entry.value),
    );
    const isNewer = held === undefined || compareVersions(entry, held) > 0;
    const isCleared = message.hadValue && message.baseVersion <= cleared && !isBaseSpared(message, held);
    const isFitting = !isCleared && (basis !== "held" || this.#isBase(message, held, now));
    const isAbove = isNewer && entry.version > cleared;
    // What is only stored again was decided without a look at what is prepared here, unless it came of that.
    const isBlind = basis === "again" && held !== undefined && message.baseVersion !== held.version;
    const isKept = isBlind && transactions.keeps(held, entry, now);
    const mayStore = !isKept && promises.mayStore(slot, entry.key, entry);
    if (isAbove && isFitting && mayStore) return reply("stored");
    // As with other hints: it comes again, and by then whatever is being decided is over.
    if (isAbove && isFitting && purpose === "hint") return reply("ring");
    if (isKept) return reply("newer", held.version);
    const heldVersion = Math.max(held?.version ?? 0, cleared, promises.of(slot, entry.key));
    return reply("newer", heldVersion);
  }

  /**
   * A version that names an operation which it has replaced (`retry-outcome.ts`) may have come here without
   * the name, by a reader. Whoever was promised something newer since was told that the operation is not
   * known. That version; 0 for none, and for all other messages.
   */
  #passedBy({ entry, operations }: Decide, slot: Slot, held: EntryHead | undefined): number {
    if (operations.length === 0 || isOfSeveral(entry)) return 0;
    const { store, promises } = this.#parts;
    if (!promises.mayStore(slot, entry.key, entry)) return promises.of(slot, entry.key);
    if (held !== undefined) return compareVersions(held, entry) > 0 ? held.version : 0;
    return store.floor(slot) > entry.version ? store.floor(slot) : 0;
  }

  /**
   * Whether what is held is what the change was decided on. Of a delete that nobody repeats any more there
   * need be nothing: each replica forgets those in its own time.
   */
  #isBase(message: Decide, held: EntryHead | undefined, now: Now): boolean {
    const { baseVersion: version, baseOrigin: origin, hadValue, entry } = message;
    // This replica has not heard yet how the transaction ended.
    if (held !== undefined && isPrepared(held)) return isSettledFrom({ version, origin }, held);
    const isSame = held !== undefined && isSameVersion(held, { version, origin });
    if (hadValue) return isSame;
    if (!isSame && mayBeRepeated(Math.max(version, held?.version ?? 0), now)) return false;
    if (held === undefined || held.size === undefined) return true;
    const value = this.#parts.store.peek(slotOfKey(entry.key), entry.key);
    return value === undefined || !isKept(value, now.wallMs);
  }

  /** Stored before, and overwritten since: the answer was lost. */
  #wasStored(entry: Entry, countsNow: boolean): boolean {
    const known = this.#parts.operations.find(entry.opClient, entry.opSeq);
    return entry.opClient > 0 && wasStored(entry, known, countsNow);
  }

  /**
   * A later attempt of one of the operations asked about it here. What is decided again is no attempt: it may
   * have been stored long ago.
   */
  #isFenced({ entry, operations, basis }: Decide): boolean {
    if (basis === "again") return false;
    const { operations: table } = this.#parts;
    if (operations.length === 0) return entry.opAttempt < table.find(entry.opClient, entry.opSeq).fence;
    return operations.some(({ opClient, opSeq, attempt }) => attempt < table.find(opClient, opSeq).fence);
  }

  /**
   * Whether it is to store again what an attempt has left whose operation completed under another version,
   * and something else came after that. Where nothing did, the two are as good as each other.
   */
  #isAbandoned({ entry, basis, baseVersion: version }: Decide, held: EntryHead | undefined): boolean {
    if (basis !== "again" || held === undefined) return false;
    const { opClient, opSeq, opAttempt } = entry;
    const known = this.#parts.operations.find(opClient, opSeq);
    return !isOf(held, entry) && held.version > known.version && isDead({ version, opAttempt }, known);
  }

  #remember({ entry, operations, notAfter }: Decide, isCounted: boolean, now: Now): void {
    const { operations: table } = this.#parts;
    const { version, opClient, opSeq, opAttempt } = entry;
    const marks = notAfter === 0 ? 0 : ABOVE_HELD;
    const stored = { version, attempt: opAttempt, number: rememberedOfAny(entry), isCounted };
    table.record(opClient, opSeq, stored, marks);
    if (operations.length === 0) return;
    for (const each of operations) {
      const { attempt, number } = each;
      table.record(each.opClient, each.opSeq, { version, attempt, number, isCounted }, marks);
    }
    this.#lists.delete(entry.key);
    this.#lists.set(entry.key, { version, operations, atMs: now.monoMs });
    for (const [key, { atMs }] of this.#lists) {
      if (this.#lists.size <= LISTS_MAX && now.monoMs - atMs <= LIST_MS_MAX) break;
      this.#lists.delete(key);
    }
  }
}

/**
 * Whether the value that the change was decided on is still here: then it is the new one alone that has an
 * invalidated tag. What was loaded is as old as what it replaces.
 */
function isBaseSpared({ entry, baseVersion, baseOrigin }: Decide, held: EntryHead | undefined): boolean {
  const base = { version: baseVersion, origin: baseOrigin };
  return held?.size !== undefined && isSameVersion(held, base) && !isLoaded(entry);
}

/**
 * Whether this replica has missed the version, and is brought it by a hint: it is stored whatever the ring
 * is, and for as long as somebody remembers. All others have an end, but for what a node sends itself.
 */
function isHint({ basis, notAfter }: Decide, isOwn: boolean): boolean {
  return basis === "again" && notAfter === 0 && !isOwn;
}

/** As `rememberedOf` in `replica/decide.ts`; of several operations, which try it is. */
export function rememberedOfAny(entry: Entry): number {
  return isOfSeveral(entry) ? entry.opAttempt : rememberedOf(entry);
}

const NONE: readonly never[] = Object.freeze([]);
