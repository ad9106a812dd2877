// The private view of one transaction or script: a read set that gives repeatable reads, and a buffered write
// set. Time is frozen, so no key expires during the run. Other clients see the writes only after the commit
// (`atomic/optimistic-commit.ts`).
//
// Of a large collection the view fetches only the members that selections and edits need, all of one version.
// Its write is then a revision.
//
// Bounds: the view caches up to `HELD_BYTES_MAX` of the values that it reads. A value that does not fit is
// read again when needed, and must still have the same version.

import { Collection } from "../../core/collections/collection.ts";
import { headerOf, LAYOUTS } from "../../core/collections/collection-format.ts";
import type { Lacking } from "../../core/collections/fetched-members.ts";
import {
  packSelection,
  parseSelection,
  type Selection,
  WHOLE_IF_SMALL,
} from "../../core/collections/selection.ts";
import type { Failure } from "../../core/messages/replies.ts";
import type { Change, CollectionEdit, Entry } from "../../core/messages/values.ts";
import { decide, needsCurrent } from "../../core/replica/compute-write-effect.ts";
import { bareValue } from "../../core/shared/entry-metadata.ts";
import { applyEdit, type EditResult, NO_LIMITS } from "../../core/write/collection-edits.ts";
import { isLongKey } from "../../io/long-redis-keys.ts";
import { localFailure } from "../protocol/errors.ts";
import { NO_BYTES, NOT_FOUND } from "../protocol/values.ts";
import { CollectionDrafts } from "./collection-drafts.ts";
import { counterAttributes } from "./evicted-last.ts";
import { askAll, failureOf } from "./fan-out.ts";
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
  /** Decides which members commands such as SPOP choose in a large collection. @default random */
  readonly seed?: number;
  /** Reads a key's entry from the underlying keyspace. It may return more than `want` asks for. */
  fetch(key: string, waiter: Waiter, want: Wanted): void;
}

/** A buffered write. An `undefined` value deletes the key. */
export interface PendingWrite extends Pick<Entry, "value" | "format" | "expiresAt">, Attributed {
  /** The change to the collection that was read. The value is then only its earlier outline. */
  readonly revision?: CollectionEdit | undefined;
}

/** An entry as it was read. `value` is `undefined` if caching it would have exceeded `heldBytesMax`. */
export type ReadEntry = Omit<Got, "value"> & {
  readonly value: Uint8Array | undefined;
  readonly size: number;
};

/** A keyspace that records the versions it reads and buffers its writes. */
export class KeyView implements Keyspace {
  readonly isPrivateView = true;
  readonly isSynchronous: boolean;
  readonly drafts: CollectionDrafts;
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
    this.drafts = new CollectionDrafts(ports.seed);
    this.isSynchronous = ports.isSynchronous ?? false;
  }

  /** The buffered writes, by key. */
  get writeSet(): ReadonlyMap<string, PendingWrite> {
    const writes = new Map<string, PendingWrite>();
    for (const [key, entry] of this.#written) {
      const write = pendingWriteOf(this.drafts.resolve(entry));
      const revision = this.drafts
        .partOf(key, entry)
        ?.revision({ ...entry, version: this.asRead(key)!.version });
      writes.set(key, revision === undefined ? write : { ...write, revision });
    }
    return writes;
  }

  /** The entry that was read under the key, before any write; `undefined` if the key was not read. */
  asRead(key: string): ReadEntry | undefined {
    return this.#read.get(key);
  }

  /** Whether a loaded key has a value after the writes so far. The answer does not count as observed. */
  exists(key: string): boolean {
    return (this.#written.get(key) ?? this.#read.get(key))?.found === true;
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
    const settle = (answer: Answer): void => waiter.settle(answer);
    const use = (entry: Got): void => {
      const partial = this.drafts.partOf(key, entry);
      if (partial === undefined) {
        waiter.settle(needsBytes || want === WHOLE_IF_SMALL ? this.drafts.resolve(entry) : entry);
        return;
      }
      const fetched = partial.stored.data;
      const selection = typeof want === "string" ? undefined : parseSelection(fetched.header.kind, want)?.[0];
      const selected = selection && partial.select(selection);
      if (needsBytes) partial.stored.spend(Number.POSITIVE_INFINITY);
      if (selected !== undefined) settle({ ...entry, selected });
      else if (needsBytes) this.#complete(key, waiter, () => this.get(key, want, waiter));
      else if (selection !== undefined) {
        // The collection must stay in the view, so that a script's later commands tell what they lack too.
        const nothing = { found: Collection.empty(fetched.header.kind), size: 0, position: 0 };
        const unanswered = (answer: Answer): void =>
          settle(answer === NOT_FOUND ? { ...entry, selected: nothing } : answer);
        this.#complete(key, { settle: unanswered }, () => this.get(key, want, waiter));
      } else if (want !== WHOLE_IF_SMALL) waiter.settle(entry);
      else settle({ ...entry, part: { fetched, revision: partial.revision(entry) } });
    };
    this.#load(key, waiter, use, needsBytes);
  }

  /**
   * An edit must be of a collection that exists. A `put` with a revision is a write of a script's own view.
   */
  write(key: string, change: Change & Attributed & Pick<PendingWrite, "revision">, waiter: Waiter): void {
    if (needsCurrent(change)) this.#observe(key, change.type === "delete" ? "existence" : "value");
    this.#load(key, waiter, (entry) => {
      if (change.type === "edit") this.#edit(key, change, { entry, waiter });
      else if (change.type !== "put" || change.revision === undefined)
        waiter.settle(this.#change(key, change, entry));
      else {
        const fetched = this.drafts.partOf(key, entry)!.stored.data; // the script got it from this view
        this.drafts.openPartly(key, entry.value, { fetched, revision: change.revision });
        waiter.settle(this.#change(key, { ...change, value: entry.value }, entry));
      }
    });
  }

  /** Fetches parts of a large collection. A replica may send all of it, which the view then holds instead. */
  async fetchLacking(key: string, lacking: Lacking): Promise<Failure | undefined> {
    const { stored } = this.drafts.partial.get(key)!.collection; // only such a collection lacks members
    const { header, wallMs } = stored.data;
    const fetch = (selection: Selection | undefined, waiter: Waiter): void => {
      const settle = (answer: Answer): void => {
        const isSame = answer.kind === "got" && answer.found && answer.version === this.asRead(key)?.version;
        this.#isTorn ||= answer.kind === "got" && !isSame;
        if (isSame && selection !== undefined && headerOf(answer)?.layout === LAYOUTS.selected)
          stored.add(selection, Uint8Array.prototype.slice.call(answer.value));
        else if (isSame) this.#becomeWhole(key, answer);
        waiter.settle(answer.kind === "got" ? NOT_FOUND : answer);
      };
      const want = selection && packSelection(header.kind, selection, wallMs);
      const isSendable = want !== undefined && want.length <= this.#ports.valueBytesMax;
      this.#ports.fetch(key, { settle }, isSendable ? want : "entry");
    };
    const failure = failureOf(await askAll(lacking === "whole" ? [undefined] : lacking, fetch));
    return failure && this.fail(failure);
  }

  /**
   * Fetches what a call has lacked, and repeats it. A script's view cannot fetch, and a torn one need not.
   * The call then sees no collection, and its transaction runs again.
   */
  #complete(key: string, waiter: Waiter, repeat: () => void): void {
    if (this.isSynchronous || this.#isTorn) {
      waiter.settle(NOT_FOUND);
      return;
    }
    const { stored } = this.drafts.partial.get(key)!.collection;
    stored.countTrip();
    const lacking = stored.takeLacking();
    void this.fetchLacking(key, lacking).then((failure) => (failure ? waiter.settle(failure) : repeat()));
  }

  #becomeWhole(key: string, answer: Got): void {
    const written = this.#written.get(key);
    const revision = written && this.drafts.partOf(key, written)?.revision(written);
    if (!this.drafts.partial.delete(key)) return;
    const whole = this.#note(key, answer);
    if (written === undefined || revision === undefined) return;
    const collection = this.drafts.open(key, whole);
    if (collection !== undefined) applyEdit(collection, revision, NO_LIMITS);
    this.#written.set(key, {
      ...written,
      value: (collection && this.drafts.save(key, collection)) ?? whole.value,
    });
  }

  #edit(key: string, edit: CollectionEdit, { entry, waiter }: { entry: Got; waiter: Waiter }): void {
    const partial = this.drafts.partOf(key, entry);
    const whole = partial === undefined && entry.found ? this.drafts.open(key, entry) : undefined;
    const kind = partial?.stored.data.header.kind ?? whole?.kind;
    if (kind !== headerOf({ format: entry.format, value: edit.members })?.kind) {
      waiter.settle(localFailure("ERR_WRONG_TYPE", "The key holds another type"));
      return;
    }
    whole?.removeExpired(this.#ports.nowMs);
    const outcome: EditResult | undefined = whole ? applyEdit(whole, edit, NO_LIMITS) : partial?.apply(edit);
    if (outcome === undefined) this.#complete(key, waiter, () => this.write(key, edit, waiter));
    else if (typeof outcome === "object") waiter.settle(localFailure(outcome.code, outcome.message));
    else {
      const outline = partial?.size === 0 ? undefined : entry.value;
      const value = whole && outcome !== false ? this.drafts.save(key, whole) : outline;
      if (outcome !== false)
        this.#change(key, { ...entry, type: "put", value, condition: "none", ifVersion: 0 }, entry);
      waiter.settle({ kind: "written", id: 0, outcome });
    }
  }

  #observe(key: string, part: "value" | "existence"): void {
    if (!this.#written.has(key) && this.observed.get(key) !== "value") this.observed.set(key, part);
  }

  #load(key: string, waiter: Waiter, use: (entry: Got) => void, needsBytes = false): void {
    if (this.dropped.delete(key)) {
      // The key is used again, so its delete becomes an ordinary write.
      this.write(key, { type: "delete" }, { settle: () => this.#load(key, waiter, use, needsBytes) });
      return;
    }
    const known = this.#written.get(key) ?? this.#read.get(key);
    if (known?.value !== undefined) {
      use(this.#live({ ...known, value: known.value }));
      return;
    }
    // Only a write of the whole value can keep a long key in its metadata.
    const want = needsBytes || known !== undefined || isLongKey(key) ? "entry" : WHOLE_IF_SMALL;
    const settle = (answer: Answer): void => {
      if (answer.kind !== "got") waiter.settle(answer.kind === "failed" ? this.fail(answer) : answer);
      else if (known === undefined && this.#read.has(key)) this.#load(key, waiter, use, needsBytes);
      else use(this.#live(this.#note(key, answer, want === WHOLE_IF_SMALL)));
    };
    this.#ports.fetch(key, { settle }, want);
  }

  /** Adds a read's result to the read set. Copies the value, because its buffer is reused afterwards. */
  #note(key: string, { part: given, ...answer }: Got, mayBeOutline = false): Got {
    const value = Uint8Array.prototype.slice.call(answer.value);
    const entry = { ...answer, value, size: value.length };
    const before = this.#read.get(key);
    if (before !== undefined && (before.found !== entry.found || before.version !== entry.version))
      this.#isTorn = true;
    const header = mayBeOutline && !this.isSynchronous ? headerOf(entry) : undefined;
    const isOutline = header !== undefined && value.length < header.byteLength;
    const part = isOutline
      ? { fetched: { header, wallMs: this.#ports.nowMs, payloads: new Map(), results: new Map() } }
      : given;
    if (part !== undefined) this.drafts.openPartly(key, value, part);
    const isHeld =
      part !== undefined ||
      this.#heldBytes + entry.value.length <= (this.#ports.heldBytesMax ?? HELD_BYTES_MAX);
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
        attributes: isNewCounter ? counterAttributes(key) : found ? attributes : undefined,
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
