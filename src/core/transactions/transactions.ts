// Transactions over several keys, as each node has a part in them.
//
//   prepare: a conditional change of every key -->  decide: the record is written, once  -->  settle
//
// The record is an entry under a key of its own, stored only where there is none: whoever writes it first has
// decided, "committed" or "aborted". So there is one decision, whoever asks, and whatever becomes of the node
// that runs the transaction (`transaction.ts`).
//
// Whoever meets a prepared value does this:
// 1. A reader looks at the record. Where there is none the transaction is not decided, and what was there
//    before is what there is.
// 2. A change of the key waits until it is decided. What takes too long (`PATIENCE_MS`) one of the key's
//    replicas decides: it writes "aborted" into the record, or learns what is there.
// 3. Another transaction does not wait, or two could wait for each other: it is told of a conflict.
// 4. Nothing else is stored over it (`keeps`), be it a plain write, a hint or a copy. So between the moment
//    at which all keys are prepared and the decision nobody has changed any of them.
//
// Each replica settles its own copy, as `prepared.ts` says.
//
// Snapshots hold prepared values and records as they are, so a restart of all nodes only interrupts a
// transaction: it ends by its record, and is aborted where there is none.

import { slotOfKey } from "../../base/hash.ts";
import type { MemberId, Slot } from "../../base/ids.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { Now } from "../machine.ts";
import type { Settle } from "../messages/replicas.ts";
import type { Failure, GetReply, WriteReply } from "../messages/replies.ts";
import { type Change, type Entry, VALUE_FORMAT } from "../messages/values.ts";
import {
  isSettledFrom,
  type Prepared,
  readPrepared,
  settledEntry,
  type TransactionOutcome,
} from "../replica/prepared.ts";
import type { PreparedValues } from "../replica/prepared-values.ts";
import { isPrepared, isRecordKey } from "../store/entry.ts";
import type { EntryHead, Store } from "../store/store.ts";

/**
 * A transaction that is not decided after so long is aborted: by the first replica, and by each further one
 * so much later. Sooner would abort all of them on a busy machine, and each comes again. Where the node is
 * gone that keeps its record, and so has probably run it, nobody needs to wait for it.
 */
const PATIENCE_MS = 1_000;
const PATIENCE_WITHOUT_MS = 200;
/**
 * How long a record is kept. Who cannot reach its replicas for a minute is evicted, and what it held is
 * copied anew.
 */
const RECORD_MS = 120_000;
/** A prepared value that is older, and whose record is gone, may have been either. */
const LOST_MS = 90_000;
/** A record that is loaded from a snapshot is kept for so long, however long the node was down. */
const LOADED_RECORD_MS = 900_000;
/** For so long after a restart of all nodes a missing record still means that there never was one. */
const RESTART_GRACE_MS = 600_000;
/** Outcomes that are remembered; past it the record is asked again. */
const OUTCOMES_MAX = 20_000;
/** Transactions that this node looks after. What is prepared for others is settled by whoever meets it. */
const OPEN_MAX = 20_000;

const COMMITTED = Uint8Array.of(1);
const ABORTED = Uint8Array.of(0);

/** A request of this node's own. */
export type OwnRequest =
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "write"; readonly key: string; readonly change: Change; readonly notAfter: number };
export type OwnReply = GetReply | WriteReply | Failure;

export interface TransactionsParts {
  readonly store: Store;
  readonly view: ClusterView;
  readonly outbox: Outbox;
  /** Longest time for one request. */
  readonly requestMsMax: number;
  /** Sends a request wherever its key is kept. `then` hears of it later, once. */
  call(request: OwnRequest, then: (reply: OwnReply, now: Now) => void, now: Now): void;
  /** When this process started, in wall time, if all nodes were down and start from snapshots. */
  restartedMs(): number | undefined;
  /** The outcome has taken the place of a prepared value. */
  onSettled(entry: Entry, now: Now): void;
  /** Makes the replicas of a key agree, in the background. */
  repair(key: string, now: Now): void;
}

/** A transaction that is not decided, as far as this node knows. */
interface Open {
  readonly sinceMs: number;
  readonly preparedMs: number;
  /** Prepared for it here. */
  readonly keys: Set<string>;
  readonly waiting: { readonly untilMs: number; readonly then: (now: Now) => void }[];
  isAsked: boolean;
}

/** See the top of the file. */
export class Transactions implements PreparedValues {
  readonly #parts: TransactionsParts;
  /** By the key of the record; insertion order is age order, in both. */
  readonly #outcomes = new Map<string, TransactionOutcome>();
  readonly #open = new Map<string, Open>();
  /** Goes on where it was: a new one would pass the places of all that were forgotten. */
  readonly #oldestOutcomes = this.#outcomes.keys();

  constructor(parts: TransactionsParts) {
    this.#parts = parts;
  }

  /** How the transaction ended; `undefined` when it has not, as far as this node knows. */
  outcomeOf(record: string): TransactionOutcome | undefined {
    return this.#outcomes.get(record);
  }

  /** Keys that are prepared here, as far as this node looks after them. */
  unsettled(): readonly string[] {
    return [...this.#open.values()].flatMap(({ keys }) => [...keys]);
  }

  // ---- prepared values

  /** A prepared value was stored here. */
  prepared(entry: Entry, now: Now): void {
    const { record, preparedMs } = readPrepared(entry.value);
    const outcome = this.#outcomes.get(record);
    if (outcome !== undefined) this.#settle(record, outcome, entry.key, now);
    else if (this.#open.size < OPEN_MAX || this.#open.has(record))
      this.#openFor({ record, preparedMs }, now).keys.add(entry.key);
  }

  /** Looks after the keys that came from a snapshot or a copy and are still prepared. Empties the set. */
  resume(keys: Set<string>, now: Now): void {
    for (const key of keys) {
      const entry = this.#parts.store.peek(slotOfKey(key), key);
      if (entry !== undefined && isPrepared(entry)) this.prepared(entry, now);
    }
    keys.clear();
  }

  /**
   * Whether what is held is prepared, and keeps the entry from being stored: it does not come of the outcome.
   */
  keeps(held: EntryHead | undefined, entry: Pick<Entry, "version" | "origin">, now: Now): boolean {
    if (held === undefined || !isPrepared(held) || isSettledFrom(entry, held)) return false;
    const whole = this.#parts.store.peek(slotOfKey(held.key), held.key);
    if (whole?.value === undefined || !isPrepared(whole)) return false;
    this.prepared(whole, now);
    return this.#outcomes.get(readPrepared(whole.value).record) === undefined;
  }

  /** What is held, with the outcome in place of what was prepared, where this node knows it. */
  seen(entry: Entry): Entry;
  seen(entry: Entry | undefined): Entry | undefined;
  seen(entry: Entry | undefined): Entry | undefined {
    if (entry === undefined || !isPrepared(entry)) return entry;
    const outcome = this.#outcomes.get(readPrepared(entry.value).record);
    return outcome === undefined ? entry : settledEntry(entry, outcome);
  }

  /** What a reader finds in place of a prepared entry. `undefined` when that cannot be told now. */
  read(entry: Entry, now: Now, then: (found: { readonly entry: Entry } | undefined, now: Now) => void): void {
    const known = this.seen(entry);
    if (!isPrepared(known)) {
      then({ entry: known }, now);
      return;
    }
    const prepared = readPrepared(entry.value?.slice());
    this.#look(prepared, now, (outcome, at) => {
      if (outcome === "unknown") then(undefined, at);
      else if (outcome !== undefined) then({ entry: settledEntry(entry, outcome) }, at);
      else then({ entry: { ...entry, ...prepared.before } }, at);
    });
  }

  /** Calls `then` once the transaction is decided, or it is too late. */
  whenSettled(entry: Entry, untilMs: number, then: (now: Now) => void, now: Now): void {
    this.#openFor(readPrepared(entry.value), now).waiting.push({ untilMs, then });
  }

  #openFor({ record, preparedMs }: Pick<Prepared, "record" | "preparedMs">, now: Now): Open {
    const known = this.#open.get(record);
    if (known !== undefined) return known;
    const open: Open = { sinceMs: now.monoMs, preparedMs, keys: new Set(), waiting: [], isAsked: false };
    this.#open.set(record, open);
    return open;
  }

  // ---- the record

  /**
   * Decides the transaction, unless that is done; `then` hears how it ended, `undefined` when nobody can
   * tell.
   */
  decide(
    record: string,
    { isCommitted, untilMs }: { readonly isCommitted: boolean; readonly untilMs: number },
    now: Now,
    then: (outcome: TransactionOutcome | undefined, now: Now) => void,
  ): void {
    const value = isCommitted ? COMMITTED : ABORTED;
    const expiresAt = Math.ceil(now.wallMs + RECORD_MS);
    const terms = { format: VALUE_FORMAT.bytes, expiresAt, condition: "absent", ifVersion: 0 } as const;
    const change = { type: "put", value, ...terms } as const;
    const answered = (reply: OwnReply, at: Now) => {
      if (reply.kind === "written" && reply.outcome === true) then(isCommitted ? "committed" : "aborted", at);
      else this.#ask(record, at, (found, later) => then(found === "unknown" ? undefined : found, later));
    };
    this.#parts.call({ kind: "write", key: record, change, notAfter: untilMs }, answered, now);
  }

  /** What the record says; `undefined` when there is none. */
  #ask(
    record: string,
    now: Now,
    then: (outcome: TransactionOutcome | undefined | "unknown", now: Now) => void,
  ): void {
    const known = this.#outcomes.get(record);
    if (known !== undefined) {
      then(known, now);
      return;
    }
    this.#parts.call(
      { kind: "get", key: record },
      (reply, at) => {
        if (reply.kind !== "got") then("unknown", at);
        else if (!reply.found) then(undefined, at);
        else then(reply.value[0] === COMMITTED[0] ? "committed" : "aborted", at);
      },
      now,
    );
  }

  /** As {@link #ask}, for a value that was prepared: its record may have expired. */
  #look(
    { record, preparedMs }: Pick<Prepared, "record" | "preparedMs">,
    now: Now,
    then: (outcome: TransactionOutcome | undefined | "unknown", now: Now) => void,
  ): void {
    this.#ask(record, now, (outcome, at) =>
      then(outcome === undefined && this.#isLost(preparedMs, at) ? "lost" : outcome, at),
    );
  }

  // ---- the end

  /** The transaction has ended: tells everybody who keeps one of the keys. */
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
    for (const [member, theirs] of byMember)
      if (member !== view.self) outbox.peer(member, { kind: "settle", record, isCommitted, keys: theirs });
    this.settle({ record, isCommitted, keys: byMember.get(view.self) ?? [] }, now);
  }

  settle({ record, isCommitted, keys }: Omit<Settle, "kind">, now: Now): void {
    this.#ended(record, isCommitted ? "committed" : "aborted", keys, now);
  }

  #ended(record: string, outcome: TransactionOutcome, keys: Iterable<string>, now: Now): void {
    this.#outcomes.set(record, outcome);
    if (this.#outcomes.size > OUTCOMES_MAX) this.#outcomes.delete(this.#oldestOutcomes.next().value!);
    for (const key of keys) this.#settle(record, outcome, key, now);
    const open = this.#open.get(record);
    if (open === undefined) return;
    this.#open.delete(record);
    for (const key of open.keys) this.#settle(record, outcome, key, now);
    for (const { then } of open.waiting) then(now);
  }

  #settle(record: string, outcome: TransactionOutcome, key: string, now: Now): void {
    const { store, onSettled } = this.#parts;
    const slot: Slot = slotOfKey(key);
    const head = store.head(slot, key);
    if (head === undefined || !isPrepared(head)) return;
    const entry = store.peek(slot, key);
    if (entry?.value === undefined || readPrepared(entry.value).record !== record) return;
    const settled = settledEntry(entry, outcome);
    store.merge(slot, settled, now.wallMs);
    onSettled(settled, now);
  }

  /** Sees to what is not decided in time. To be called every so often. */
  tick(now: Now): void {
    for (const [record, open] of this.#open) {
      const late = open.waiting.filter(({ untilMs }) => untilMs <= now.monoMs);
      for (const waiter of late) open.waiting.splice(open.waiting.indexOf(waiter), 1);
      for (const { then } of late) then(now);
      const isDue = !open.isAsked && now.monoMs - open.sinceMs >= PATIENCE_WITHOUT_MS;
      if (isDue && now.monoMs - open.sinceMs >= this.#patienceMs(record, open))
        this.#force(record, open, now);
    }
  }

  #patienceMs(record: string, { keys }: Open): number {
    const { view } = this.#parts;
    const listOf = (key: string) => view.ring?.preferenceList(slotOfKey(key)) ?? [];
    const [keeper] = listOf(record);
    const isThere = keeper === view.self || (keeper !== undefined && view.isUsable(keeper));
    const [key] = keys;
    const usable =
      key === undefined ? [] : listOf(key).filter((each) => each === view.self || view.isUsable(each));
    return (isThere ? PATIENCE_MS : PATIENCE_WITHOUT_MS) * (1 + Math.max(0, usable.indexOf(view.self)));
  }

  #force(record: string, open: Open, now: Now): void {
    open.isAsked = true;
    const heard = (outcome: TransactionOutcome | undefined, at: Now) => {
      open.isAsked = false;
      if (outcome === "lost") this.#ended(record, outcome, [], at);
      else if (outcome !== undefined) this.end(record, outcome === "committed", [...open.keys], at);
      // Who found a key prepared may have stored that again, and not everywhere.
      if (outcome !== undefined) for (const key of open.keys) this.#parts.repair(key, at);
    };
    const untilMs = now.monoMs + this.#parts.requestMsMax;
    if (!this.#isLost(open.preparedMs, now)) this.decide(record, { isCommitted: false, untilMs }, now, heard);
    else
      this.#look({ record, preparedMs: open.preparedMs }, now, (outcome, at) =>
        heard(outcome === "unknown" ? undefined : outcome, at),
      );
  }

  /** Whether the record of a value that was prepared then may have expired. */
  #isLost(preparedMs: number, { wallMs }: Now): boolean {
    const restartedMs = this.#parts.restartedMs();
    const isInterrupted =
      restartedMs !== undefined && preparedMs < restartedMs && wallMs - restartedMs < RESTART_GRACE_MS;
    return !isInterrupted && wallMs - preparedMs > LOST_MS;
  }
}

/**
 * An entry of a snapshot as it is loaded: a record is kept until the keys of its transaction are settled.
 *
 * @param writtenMs When the snapshot was written. A record that was prolonged before is not again
 */
export function asLoaded(
  entry: Entry,
  { writtenMs, loadedMs }: Record<"writtenMs" | "loadedMs", number>,
): Entry {
  const isFreshRecord =
    isRecordKey(entry.key) && entry.value !== undefined && entry.expiresAt <= writtenMs + 2 * RECORD_MS;
  return isFreshRecord ? { ...entry, expiresAt: Math.ceil(loadedMs + LOADED_RECORD_MS) } : entry;
}
