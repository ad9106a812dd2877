// The private view of one transaction or script: a read set that gives repeatable reads, and a buffered write
// set. Time is frozen, so no key expires during the run. Other clients see the writes only after the commit
// (`atomic/optimistic-commit.ts`).
//
// Bounds: the view caches up to `HELD_BYTES_MAX` of the values that it reads. A value that does not fit is
// read again when needed, and must still have the same version.

import { headerOf } from "../../core/collections/collection-format.ts";
import type { Failure } from "../../core/messages/replies.ts";
import type { Change, Entry } from "../../core/messages/values.ts";
import { decide, needsCurrent } from "../../core/replica/compute-write-effect.ts";
import { bareValue } from "../../core/shared/entry-metadata.ts";
import { localFailure } from "../protocol/errors.ts";
import { NO_BYTES } from "../protocol/values.ts";
import { CollectionDrafts } from "./collection-drafts.ts";
import { evictedLast } from "./evicted-last.ts";
import type { Answer, Got, Keyspace, Waiter, Wanted } from "./keyspace.ts";
import type { Attributed } from "./stored-content.ts";

export const HELD_BYTES_MAX = 64 * 1024 * 1024;

export interface KeyViewPorts {
  /** The current time in Unix ms. It stays fixed during the transaction, so that no key expires midway. */
  readonly nowMs: number;
  readonly valueBytesMax: number;
  /** Limit on the total size of the values that the view caches. @default 64 MiB */
  readonly heldBytesMax?: number;
  /** Whether `fetch` answers synchronously, as in a script's worker thread. */
  readonly isSynchronous?: boolean;
  /** Reads a key's entry from the underlying keyspace. */
  fetch(key: string, waiter: Waiter): void;
}

/** A buffered write. An `undefined` value deletes the key. */
export type PendingWrite = Pick<Entry, "value" | "format" | "expiresAt"> & Attributed;

/** An entry as it was read. `value` is `undefined` if caching it would have exceeded `heldBytesMax`. */
export type ReadEntry = Omit<Got, "value"> & {
  readonly value: Uint8Array | undefined;
  readonly size: number;
};

/** A keyspace that records the versions it reads and buffers its writes. */
export class KeyView implements Keyspace {
  readonly isPrivateView = true;
  readonly isSynchronous: boolean;
  readonly drafts = new CollectionDrafts();
  /** Keys that a script deleted unread. They are not in the write set (`atomic/group-delete.ts`). */
  readonly dropped = new Set<string>();
  /** Deletes in the write set of which a large script saw no value, but at most the type and the TTL. */
  readonly blindDeletes = new Set<string>();
  /** Deleted keys that read as absent. They may still hold a stale value or a load's placeholder. */
  readonly absentDeletes = new Set<string>();
  /** What the commands have learnt of each stored entry. They may replace others without looking at them. */
  readonly observed = new Map<string, "value" | "existence">();
  readonly #ports: KeyViewPorts;
  readonly #read = new Map<string, ReadEntry>();
  readonly #written = new Map<string, Got>();
  readonly #whenDone: (() => void)[] = [];
  #heldBytes = 0;
  #failure: Failure | undefined;
  #isTorn = false;

  constructor(ports: KeyViewPorts) {
    this.#ports = ports;
    this.isSynchronous = ports.isSynchronous ?? false;
  }

  /** The buffered writes, by key. */
  get writeSet(): ReadonlyMap<string, PendingWrite> {
    return new Map(
      [...this.#written].map(([key, entry]) => [key, pendingWriteOf(this.drafts.resolve(entry))]),
    );
  }

  /** The entry that was read under the key, before any write; `undefined` if the key was not read. */
  asRead(key: string): ReadEntry | undefined {
    return this.#read.get(key);
  }

  get readCount(): number {
    return this.#read.size;
  }

  /** Adds to `blindDeletes`, except for the first `readCount` keys that were read. */
  addBlindDeletes(keys: readonly string[], readCount: number): void {
    if (keys.length === 0) return;
    const earlier = new Set([...this.#read.keys()].slice(0, readCount));
    for (const key of keys) if (!earlier.has(key)) this.blindDeletes.add(key);
  }

  /** Registers `action` to run after the commit. It never runs if the attempt is abandoned. */
  whenDone(action: () => void): void {
    this.#whenDone.push(action);
  }

  /** Runs the {@link KeyView.whenDone} actions. Called after the commit. */
  done(): void {
    for (const action of this.#whenDone) action();
  }

  /** Keeps the transaction from committing. Returns `failure`. */
  fail(failure: Failure): Failure {
    this.#failure ??= failure;
    return failure;
  }

  /** The first failed read or exceeded limit, if any. The transaction must then not commit. */
  get failure(): Failure | undefined {
    return this.#failure;
  }

  /** Whether the transaction read a key twice and saw two different versions. */
  get isTorn(): boolean {
    return this.#isTorn;
  }

  /** Loads a key ahead of the command that uses it. The answer does not count as observed. */
  load(key: string, waiter: Waiter): void {
    this.#load(key, waiter, (entry) => waiter.settle(entry));
  }

  get(key: string, want: Wanted, waiter: Waiter): void {
    this.#observe(key, "value");
    const needsBytes = want === "value" || want === "entry";
    this.#load(key, waiter, (entry) => waiter.settle(needsBytes ? this.drafts.resolve(entry) : entry));
  }

  write(key: string, change: Change & Attributed, waiter: Waiter): void {
    if (needsCurrent(change)) this.#observe(key, change.type === "delete" ? "existence" : "value");
    this.#load(key, waiter, (entry) => waiter.settle(this.#change(key, change, entry)));
  }

  #observe(key: string, part: "value" | "existence"): void {
    if (!this.#written.has(key) && this.observed.get(key) !== "value") this.observed.set(key, part);
  }

  #load(key: string, waiter: Waiter, use: (entry: Got) => void): void {
    if (this.dropped.delete(key)) {
      // The key is used again, so its delete becomes an ordinary write.
      this.write(key, { type: "delete" }, { settle: () => this.#load(key, waiter, use) });
      return;
    }
    const known = this.#written.get(key) ?? this.#read.get(key);
    if (known?.value !== undefined) {
      use(this.#live({ ...known, value: known.value }));
      return;
    }
    const settle = (answer: Answer): void => {
      if (answer.kind === "got") use(this.#live(this.#note(key, answer)));
      else waiter.settle(answer.kind === "failed" ? this.fail(answer) : answer);
    };
    this.#ports.fetch(key, { settle });
  }

  /** Adds a read's result to the read set. Copies the value, because its buffer is reused afterwards. */
  #note(key: string, answer: Got): Got {
    const value = Uint8Array.prototype.slice.call(answer.value);
    const entry = { ...answer, value, size: value.length };
    const before = this.#read.get(key);
    if (before !== undefined && (before.found !== entry.found || before.version !== entry.version))
      this.#isTorn = true;
    const isHeld = this.#heldBytes + entry.value.length <= (this.#ports.heldBytesMax ?? HELD_BYTES_MAX);
    if (isHeld) this.#heldBytes += entry.value.length;
    this.#read.set(key, isHeld ? entry : { ...entry, value: undefined });
    return entry;
  }

  #live(entry: Got): Got {
    const isExpired = entry.expiresAt !== 0 && entry.expiresAt <= this.#ports.nowMs;
    return entry.found && isExpired ? { ...entry, ...ABSENT } : entry;
  }

  #change(key: string, change: Change & Attributed, entry: Got): Answer {
    const { nowMs, valueBytesMax } = this.#ports;
    const decision = decide(change, entry.found ? entry : undefined, nowMs);
    if (decision.type === "refuse") return localFailure(decision.code, decision.message);
    if (change.type === "delete" && !entry.found) this.absentDeletes.add(key);
    if (decision.type === "write") {
      // A new counter comes with a header, but the view keeps attributes beside the value.
      const isNewCounter = change.type === "increment" && !entry.found;
      const { value, format, expiresAt } = isNewCounter ? bareValue(decision) : decision;
      // The commit checks the size of a collection.
      if ((value?.length ?? 0) > valueBytesMax && headerOf({ format, value }) === undefined)
        return this.fail(localFailure("ERR_TOO_LARGE", `A value may have at most ${valueBytesMax} bytes`));
      const version = entry.version + 1;
      const found = value !== undefined;
      const { attributes } = change.type === "touch" || change.type === "increment" ? entry : change;
      this.#written.set(key, {
        kind: "got",
        id: 0,
        found,
        format,
        value: value ?? NO_BYTES,
        version,
        expiresAt,
        attributes: isNewCounter ? evictedLast(key) : found ? attributes : undefined,
        source: change.source ?? (entry.found ? entry.source : undefined),
        dataVersion: entry.found ? (entry.dataVersion ?? entry.version) : 0,
      });
    }
    return { kind: "written", id: 0, outcome: decision.outcome };
  }
}

const ABSENT = { found: false, format: 0, value: NO_BYTES, expiresAt: 0, attributes: undefined } as const;

function pendingWriteOf({ found, format, value, expiresAt, attributes, source }: Got): PendingWrite {
  return found
    ? { value, format, expiresAt, attributes, source }
    : { value: undefined, format: 0, expiresAt: 0 };
}
