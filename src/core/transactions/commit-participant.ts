// Participant side of multi-key transactions: two-phase commit on top of conditional writes.
//
//   prepare: a conditional write of every key --> decide: the record is written once --> settle (resolve)
//
// The transaction record is an entry under its own key, stored only if absent, so the first write decides:
// "committed" or "aborted". There is exactly one decision, even if the coordinator (`commit-coordinator.ts`)
// fails.
//
// An operation that finds a prepared value follows these rules:
// 1. A read looks up the record. Without one the transaction is undecided, and the read returns the old
//    value. If either value was invalidated, the read aborts the transaction, which could only have committed
//    before that. If a `clear` may have removed the record, the read fails, and is retried. A key that the
//    transaction only reads has the same value either way, and needs no lookup. For a transaction with a read
//    fence, the read asks the coordinator instead (`read-fences.ts`).
// 2. A conditional write waits for the decision. After `ABORT_AFTER_MS` a replica of the key forces it: it
//    writes "aborted" to the record, or learns the existing outcome.
// 3. Another transaction gets a conflict instead of waiting, which prevents deadlock.
// 4. No plain write, hint or slot copy is stored over the prepared value (`blocks`). So no key changes
//    between the moment when all are prepared and the decision.
// 5. If a newer write has reached other replicas, Paxos cannot finish it past the prepared value, and the
//    transaction may be waiting for that very round. The proposer therefore aborts the transaction.
//
// Each replica commits or rolls back its own copy, as `store/write-intents.ts` describes.
//
// Snapshots include prepared values and records, so a restart of all nodes only interrupts a transaction: its
// record gives the outcome, and without a record it is aborted.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { MemberId } from "../../base/ids.ts";
import { invariant } from "../../base/invariants.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import { stampOf } from "../cluster/hybrid-clock.ts";
import type { Outbox } from "../cluster/outbox.ts";
import { NO_PAYLOAD } from "../collections/collection-format.ts";
import { FOLLOWED_MAX, SETTLED_KEYS_MAX } from "../messages/limits.ts";
import type { Settle } from "../messages/replicas.ts";
import type { Failure, GetReply, WriteReply } from "../messages/replies.ts";
import { type Change, type Entry, VALUE_FORMAT, type WriteMode } from "../messages/values.ts";
import type { ReadStamp } from "../read/read-stamp.ts";
import type { PendingCutoffs } from "../replica/pending-cutoffs.ts";
import type { IntentRead, PreparedValues } from "../replica/write-intent-resolver.ts";
import type { Now } from "../state-machine.ts";
import { type EntryVersion, invalidatedEntryOf, isPrepared, isRecordKey } from "../store/entry.ts";
import type { EntryHead, Store } from "../store/store.ts";
import { HEAD } from "../store/value-head.ts";
import {
  isPartialIntent,
  isSettledFrom,
  outcomeBetween,
  type Prepared,
  readPrepared,
  settledEntry,
  type TransactionOutcome,
} from "../store/write-intents.ts";
import { judgeIntent } from "./judge-intent.ts";
import { isFenced, PROGRESS, ReadFences } from "./read-fences.ts";
import { lifetimeOf } from "./record-lifetime.ts";

/**
 * How long a key's first replica waits before it aborts an undecided transaction. The second replica waits
 * twice as long, and so on. A shorter wait would abort healthy transactions on a busy machine.
 * `ABORT_UNREACHABLE_MS` applies instead when the transaction's likely coordinator is unreachable.
 */
const ABORT_AFTER_MS = 1_000;
export const ABORT_UNREACHABLE_MS = 200;
/** TTL of a transaction's commit record that is loaded from a snapshot, counted from the time of loading. */
const LOADED_RECORD_MS = 900_000;
/** The most transaction outcomes cached. Beyond it the oldest is dropped, and looked up again if needed. */
const OUTCOMES_MAX = 20_000;
/** The most undecided transactions tracked. Further ones are resolved only when their keys are accessed. */
const OPEN_MAX = 20_000;
/** The most keys of a transaction that a replica settles unasked at once. The rest follow in ticks. */
const STEP_KEYS_MAX = 1_024;

const COMMITTED = Uint8Array.of(1);
const ABORTED = Uint8Array.of(0);

/** An attempt of a write, with an ID from `TaskContext.nextOperation`. */
export type OwnOperation = Readonly<Record<"opClient" | "opSeq" | "attempt" | "begunAt", number>>;

/** A request that this node makes on its own behalf. */
export type OwnRequest =
  /** A `head` is the stored entry's stamp, even of a write intent. `progress` asks a record's coordinator. */
  | { readonly kind: "get" | "head" | "progress"; readonly key: string }
  | {
      readonly kind: "write";
      readonly key: string;
      readonly change: Change;
      readonly notAfter: number;
      /** @default "quorum" */
      readonly write?: WriteMode;
      /** Whether this replica coordinates the write even if it is not the first. @default false */
      readonly isDecidedHere?: boolean;
      /** Lets replicas recognise a retry. @default the first attempt of a new operation */
      readonly operation?: OwnOperation;
    };
/** For a miss that other replicas reported, `version` is that of the removal, if they know of one. */
export type OwnReply = (GetReply & Partial<ReadStamp>) | WriteReply | Failure;

/**
 * Receives a transaction's outcome, or "unknown" if the read fails. If there is no record, it receives
 * `undefined` and the version up to which the record's replicas have cleared its slot.
 */
type OnRecord = (outcome: TransactionOutcome | undefined | "unknown", now: Now, cleared?: number) => void;

export interface CommitParticipantParts {
  readonly store: Store;
  readonly view: ClusterView;
  readonly outbox: Outbox;
  readonly cutoffs: Pick<PendingCutoffs, "stampOfClear">;
  /** The timeout for one request to other nodes, in milliseconds. */
  readonly requestMsMax: number;
  /** Routes a request to its key's replicas. `then` is called once, never synchronously. */
  call(request: OwnRequest, then: (reply: OwnReply, now: Now) => void, now: Now): void;
  /** The wall time at which this process started, if the whole cluster restarted from snapshots. */
  restartedMs(): number | undefined;
  /** Called when a transaction has ended and a key's write intent was replaced by its old or new value. */
  onSettled(entry: Entry, now: Now): void;
  /** Starts a background read repair of the key. */
  repair(key: string, now: Now): void;
}

/** A transaction that is not decided, as far as this node knows, or has keys left to settle. */
interface Open {
  readonly sinceMs: number;
  readonly preparedMs: number;
  /** The keys on this node that hold a write intent of the transaction. */
  readonly keys: Set<string>;
  readonly waiting: { readonly untilMs: number; readonly then: (now: Now) => void }[];
  isAsked: boolean;
}

/** Tracks this node's write intents and the outcomes of transactions, and aborts stalled transactions. */
export class CommitParticipant implements PreparedValues {
  readonly fences = new ReadFences();
  readonly #parts: CommitParticipantParts;
  /** Decided (`#outcomes`) and undecided (`#open`) transactions by record key, each oldest first. */
  readonly #outcomes = new Map<string, TransactionOutcome>();
  readonly #open = new Map<string, Open>();
  /**
   * Yields the key of the oldest cached outcome. One iterator is kept for speed: each new iterator would
   * first step over all the entries that were deleted from the Map.
   */
  readonly #oldestOutcomes = this.#outcomes.keys();

  constructor(parts: CommitParticipantParts) {
    this.#parts = parts;
  }

  /** How the transaction ended; `undefined` when it has not, as far as this node knows. */
  outcomeOf(record: string): TransactionOutcome | undefined {
    return this.#outcomes.get(record);
  }

  unsettled(): readonly string[] {
    // More keys than a reply holds make a near cache start over, whichever they are.
    return [...this.#open.values()].flatMap(({ keys }) => firstOf(keys, FOLLOWED_MAX + 1));
  }

  /** Tracks a write intent that was just stored, or resolves it if its transaction is already decided. */
  prepared(entry: Entry, now: Now): void {
    const { record, preparedMs } = readPrepared(entry.value);
    const outcome = this.#outcomes.get(record);
    if (outcome !== undefined) this.#settle(record, outcome, entry.key, now);
    else if (this.#open.size < OPEN_MAX || this.#open.has(record))
      this.#openFor({ record, preparedMs }, now).keys.add(entry.key);
    else this.#parts.outbox.overflows.add("transactions");
  }

  /** Tracks the undecided transactions of keys from a snapshot or another replica. Empties `keys`. */
  resume(keys: Set<string>, now: Now): void {
    for (const key of keys) {
      const intent = this.#intentOf(key);
      if (intent !== undefined) this.prepared(intent, now);
    }
    keys.clear();
  }

  /**
   * Whether `held` is the write intent of an undecided transaction, which `entry` must not overwrite. The
   * entry that results from that transaction's commit or abort is allowed.
   */
  blocks(held: EntryHead | undefined, entry: Pick<Entry, "version" | "origin">, now: Now): boolean {
    if (held === undefined || !isPrepared(held) || isSettledFrom(entry, held)) return false;
    const intent = this.#intentOf(held.key);
    if (intent === undefined) return false;
    this.prepared(intent, now);
    return this.#outcomes.get(readPrepared(intent.value).record) === undefined;
  }

  intentInPlace(key: string, now: Now, settled?: EntryVersion): Entry | undefined {
    const intent = this.#intentOf(key);
    if (intent === undefined || !isPartialIntent(intent)) return undefined;
    const { record } = readPrepared(intent.value);
    const outcome = (settled && outcomeBetween(intent, settled)) ?? this.#outcomes.get(record);
    if (outcome === undefined) return intent;
    this.#settle(record, outcome, key, now);
    return undefined;
  }

  /** The key's write intent, which is partial if it is stored in place. */
  #intentOf(key: string): Entry | undefined {
    const { store } = this.#parts;
    const slot = slotOfKey(key);
    const head = store.head(slot, key);
    return head !== undefined && isPrepared(head) ? store.peek(slot, key, HEAD) : undefined;
  }

  seen(entry: Entry): Entry;
  seen(entry: Entry | undefined): Entry | undefined;
  seen(entry: Entry | undefined): Entry | undefined {
    if (entry === undefined || !isPrepared(entry)) return entry;
    const outcome = this.#outcomes.get(readPrepared(entry.value).record);
    return outcome === undefined ? entry : this.#unlessInvalidated(settledEntry(entry, outcome));
  }

  /** The store keeps a write intent while one of its two values is valid. */
  #unlessInvalidated(entry: Entry): Entry {
    return this.#isInvalidated(entry) ? invalidatedEntryOf(entry) : entry;
  }

  #isInvalidated(entry: Entry): boolean {
    return this.#parts.store.cutoffOf(entry, 0) > 0;
  }

  /** Finds what a reader sees for a write intent: the old or new value; `undefined` if that is unknown. */
  read(entry: Entry, now: Now, then: (found: IntentRead | undefined, now: Now) => void): void {
    const prepared = readPrepared(entry.value?.slice());
    const decided = (outcome: TransactionOutcome | undefined, at: Now): void => {
      const settled = outcome && settledEntry(entry, outcome);
      const visible = settled && this.#unlessInvalidated(settled);
      const isInvalidated = visible !== settled;
      if (isInvalidated) this.end(prepared.record, outcome === "committed", [entry.key], at);
      then(visible && { entry: visible, isInvalidated }, at);
    };
    const before = { ...entry, ...prepared.before };
    const isOpen =
      this.#open.has(prepared.record) && !this.#isLost(prepared.record, prepared.preparedMs, now);
    if (prepared.after === prepared.before && isOpen && !this.#isInvalidated(before)) {
      then({ entry: before, isUndecided: true }, now);
      return;
    }
    const judge: OnRecord = (record, at, cleared = 0) => {
      const verdict = judgeIntent({
        record,
        mayBeExpired: this.#isLost(prepared.record, prepared.preparedMs, at),
        // The intent's version comes from another clock than the record's, and may be the higher one.
        mayBeCleared:
          this.#parts.cutoffs.stampOfClear(cleared) >= Math.min(entry.version, stampOf(prepared.preparedMs)),
        isInvalidated: [before, { ...entry, ...prepared.after }].some((each) => this.#isInvalidated(each)),
      });
      const untilMs = at.monoMs + this.#parts.requestMsMax;
      if (verdict === "undecided") then({ entry: before, isUndecided: true }, at);
      else if (verdict === "mustAbort")
        this.decide(prepared.record, { isCommitted: false, untilMs }, at, decided);
      else decided(verdict === "unknown" ? undefined : verdict, at);
    };
    if (isFenced(prepared.record) && !this.#outcomes.has(prepared.record))
      this.#askCoordinator(prepared, now, judge);
    else this.readRecord(prepared.record, now, judge);
  }

  /** Like {@link readRecord}, but finds no outcome only while the transaction's fence is not raised. */
  #askCoordinator(prepared: Prepared, now: Now, judge: OnRecord): void {
    const { record } = prepared;
    const open = this.#openFor(prepared, now);
    const then = (at: Now): void => judge(this.#outcomes.get(record) ?? "unknown", at);
    const waiter = { untilMs: now.monoMs + this.#parts.requestMsMax, then };
    open.waiting.push(waiter);
    const answered = (reply: OwnReply, at: Now): void => {
      const index = open.waiting.indexOf(waiter);
      const progress = (reply.kind === "got" && PROGRESS[reply.value[0]!]) || "unknown";
      if (index === -1) return;
      if (progress === "preparing") {
        open.waiting.splice(index, 1);
        judge(undefined, at);
      } else if (progress !== "unknown") this.#ended(record, progress, [], at);
      else if (!open.isAsked) this.#forceDecision(record, open, at);
    };
    this.#parts.call({ kind: "progress", key: record }, answered, now);
  }

  whenSettled(entry: Entry, untilMs: number, then: (now: Now) => void, now: Now): void {
    this.#openFor(readPrepared(entry.value), now).waiting.push({ untilMs, then });
  }

  abort(entry: Entry, now: Now): void {
    const prepared = readPrepared(entry.value);
    const open = this.#openFor(prepared, now);
    open.keys.add(entry.key);
    if (!open.isAsked) this.#forceDecision(prepared.record, open, now);
  }

  #openFor({ record, preparedMs }: Pick<Prepared, "record" | "preparedMs">, now: Now): Open {
    const known = this.#open.get(record);
    if (known !== undefined) return known;
    const open: Open = { sinceMs: now.monoMs, preparedMs, keys: new Set(), waiting: [], isAsked: false };
    this.#open.set(record, open);
    return open;
  }

  /** Writes the transaction record unless it exists. `then` gets the outcome, or `undefined` if unknown. */
  decide(
    record: string,
    {
      isCommitted,
      untilMs,
      isDecidedHere = false,
    }: { readonly isCommitted: boolean; readonly untilMs: number; readonly isDecidedHere?: boolean },
    now: Now,
    then: (outcome: TransactionOutcome | undefined, now: Now) => void,
  ): void {
    const value = isCommitted ? COMMITTED : ABORTED;
    const expiresAt = Math.ceil(now.wallMs + lifetimeOf(record).ttlMs);
    const fields = { format: VALUE_FORMAT.bytes, expiresAt, condition: "absent", ifVersion: 0 } as const;
    const change = { type: "put", value, ...fields } as const;
    const answered = (reply: OwnReply, at: Now) => {
      if (reply.kind === "written" && reply.outcome === true) then(isCommitted ? "committed" : "aborted", at);
      else
        this.readRecord(record, at, (found, later) => then(found === "unknown" ? undefined : found, later));
    };
    this.#parts.call({ kind: "write", key: record, change, notAfter: untilMs, isDecidedHere }, answered, now);
  }

  /** Whether the record of a transaction that began `ageMs` ago may have expired or been cleared. */
  mayBeRemoved(record: string, ageMs: number, now: Now): boolean {
    return ageMs > lifetimeOf(record).lostMs || this.mayBeCleared(record, ageMs, now);
  }

  mayBeCleared(record: string, ageMs: number, { wallMs }: Now): boolean {
    return this.#parts.cutoffs.stampOfClear(this.clearedVersionOf(record)) > stampOf(wallMs - ageMs);
  }

  /** The version of the latest clear of the record's slot that has reached this node. */
  clearedVersionOf(record: string): number {
    return this.#parts.store.clearedVersion(slotOfKey(record));
  }

  /** Looks up the transaction's outcome: in the cache, or else by a quorum read of its record. */
  readRecord(record: string, now: Now, then: OnRecord): void {
    const known = this.#outcomes.get(record);
    if (known !== undefined) {
      then(known, now);
      return;
    }
    const answered = (reply: OwnReply, at: Now) => {
      if (reply.kind !== "got") then("unknown", at);
      else if (!reply.found)
        then(this.#outcomes.get(record), at, Math.max(reply.version, this.clearedVersionOf(record)));
      else then(reply.value[0] === COMMITTED[0] ? "committed" : "aborted", at);
    };
    this.#parts.call({ kind: "get", key: record }, answered, now);
  }

  /** Sends the transaction's outcome to all replicas of its keys, and to members about to become replicas. */
  end(record: string, isCommitted: boolean, keys: readonly string[], now: Now): void {
    const { view, outbox } = this.#parts;
    const byMember = new Map<MemberId, string[]>();
    for (const key of keys) {
      const slot = slotOfKey(key);
      for (const member of [...(view.ring?.preferenceList(slot) ?? []), ...view.newcomers(slot)]) {
        const theirs = byMember.get(member);
        if (theirs === undefined) byMember.set(member, [key]);
        else theirs.push(key);
      }
    }
    for (const [member, theirs] of byMember) {
      if (member === view.self) continue;
      for (let from = 0; from < theirs.length; from += SETTLED_KEYS_MAX)
        outbox.peer(member, {
          kind: "settle",
          record,
          isCommitted,
          keys: theirs.slice(from, from + SETTLED_KEYS_MAX),
        });
    }
    this.settle({ record, isCommitted, keys: byMember.get(view.self) ?? [] }, now);
  }

  settle({ record, isCommitted, keys }: Omit<Settle, "kind">, now: Now): void {
    this.#ended(record, isCommitted ? "committed" : "aborted", keys, now);
  }

  #ended(record: string, outcome: TransactionOutcome, keys: readonly string[], now: Now): void {
    this.#outcomes.set(record, outcome);
    if (this.#outcomes.size > OUTCOMES_MAX) this.#outcomes.delete(this.#oldestOutcomes.next().value!);
    for (const key of keys) this.#settle(record, outcome, key, now);
    const open = this.#open.get(record);
    if (open === undefined) return;
    if (open.keys.size > STEP_KEYS_MAX) {
      for (const key of keys) open.keys.delete(key);
    } else {
      this.#open.delete(record);
      for (const key of open.keys) this.#settle(record, outcome, key, now);
    }
    for (const { then } of open.waiting.splice(0)) then(now);
  }

  #settle(record: string, outcome: TransactionOutcome, key: string, now: Now): void {
    const { store, onSettled } = this.#parts;
    const entry = this.#intentOf(key);
    if (entry === undefined || readPrepared(entry.value).record !== record) return;
    const settled = settledEntry(entry, outcome);
    invariant(
      isSettledFrom(settled, entry),
      "an outcome to be newer than its intent, under the same version",
    );
    const options = isPartialIntent(entry) ? { patch: { base: entry, bytes: NO_PAYLOAD } } : undefined;
    store.merge(slotOfKey(key), settled, now.wallMs, options);
    onSettled(settled, now);
  }

  /** Times out waiters and aborts overdue transactions. Called periodically. */
  tick(now: Now): void {
    for (const [record, open] of this.#open) {
      const outcome = this.#outcomes.get(record);
      if (outcome !== undefined) {
        this.#ended(record, outcome, firstOf(open.keys, STEP_KEYS_MAX), now);
        continue;
      }
      const late = open.waiting.filter(({ untilMs }) => untilMs <= now.monoMs);
      for (const waiter of late) open.waiting.splice(open.waiting.indexOf(waiter), 1);
      for (const { then } of late) then(now);
      const isDue = !open.isAsked && now.monoMs - open.sinceMs >= ABORT_UNREACHABLE_MS;
      if (isDue && now.monoMs - open.sinceMs >= this.#abortAfterMs(record, open))
        this.#forceDecision(record, open, now);
    }
  }

  #abortAfterMs(record: string, { keys }: Open): number {
    const { view } = this.#parts;
    const listOf = (key: string) => view.ring?.preferenceList(slotOfKey(key)) ?? [];
    const isUsable = (member: MemberId) => member === view.self || view.isUsable(member);
    const [recordOwner] = listOf(record);
    const isReachable = recordOwner !== undefined && isUsable(recordOwner);
    const [key] = keys;
    const rank = key === undefined ? 0 : listOf(key).filter(isUsable).indexOf(view.self);
    return (isReachable ? ABORT_AFTER_MS : ABORT_UNREACHABLE_MS) * (1 + Math.max(0, rank));
  }

  #forceDecision(record: string, open: Open, now: Now): void {
    open.isAsked = true;
    const heard = (outcome: TransactionOutcome | undefined, at: Now) => {
      open.isAsked = false;
      const keys = firstOf(open.keys, SETTLED_KEYS_MAX);
      if (outcome === "lost") this.#ended(record, outcome, [], at);
      else if (outcome !== undefined) this.end(record, outcome === "committed", keys, at);
      // Run read repair on the keys: a concurrent read or write may have left their replicas inconsistent.
      if (outcome !== undefined) for (const key of keys) this.#parts.repair(key, at);
    };
    const untilMs = now.monoMs + this.#parts.requestMsMax;
    if (!this.#isLost(record, open.preparedMs, now))
      this.decide(record, { isCommitted: false, untilMs }, now, heard);
    else
      this.readRecord(record, now, (outcome, at) =>
        heard(outcome === "unknown" ? undefined : (outcome ?? "lost"), at),
      );
  }

  /** Whether the commit record of a transaction that was prepared at `preparedMs` may have expired. */
  #isLost(record: string, preparedMs: number, { wallMs }: Now): boolean {
    const { lostMs, restartGraceMs } = lifetimeOf(record);
    const restartedMs = this.#parts.restartedMs();
    const isInterrupted =
      restartedMs !== undefined && preparedMs < restartedMs && wallMs - restartedMs < restartGraceMs;
    return !isInterrupted && wallMs - preparedMs > lostMs;
  }
}

function firstOf(keys: Iterable<string>, count: number): string[] {
  const first: string[] = [];
  for (const key of keys) if (first.push(key) === count) break;
  return first;
}

/**
 * Adjusts an entry that is loaded from a snapshot. A transaction's commit record gets a longer TTL, so that
 * it lasts until all the transaction's keys are committed or rolled back.
 *
 * @param writtenMs When the snapshot was written. A record that expires long after this time has already had
 * its TTL extended, and is left unchanged.
 */
export function asLoaded(
  entry: Entry,
  { writtenMs, loadedMs }: Record<"writtenMs" | "loadedMs", number>,
): Entry {
  const isFreshRecord =
    isRecordKey(entry.key) &&
    entry.value !== undefined &&
    entry.expiresAt <= writtenMs + 2 * lifetimeOf(entry.key).ttlMs;
  return isFreshRecord ? { ...entry, expiresAt: Math.ceil(loadedMs + LOADED_RECORD_MS) } : entry;
}
