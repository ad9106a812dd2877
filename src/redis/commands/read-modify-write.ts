// Read-modify-write by compare-and-set, for commands with no built-in cache operation (APPEND, SETRANGE,
// GETEX, ...). An edit reads the entry, computes the new value, writes it if the version is unchanged, and
// retries on conflict. This node runs its edits one at a time per key, so they never conflict with each
// other.
//
// Building each command into the node's state machine would save one read, but make the state machine larger.
// A compare-and-set is also safe to resend, because it carries the final value rather than an operation.

import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { Change, Entry } from "../../core/messages/values.ts";
import { queueMicrotask, setTimeout } from "../../io/real-timers.ts";
import { confirmAbsence } from "../atomic/confirm-absence.ts";
import { release, reserve } from "../atomic/key-reservations.ts";
import type { Call } from "../command-call.ts";
import type { Answer } from "../keyspace.ts";
import { errorOf, replyToError } from "../protocol/errors.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";
import { formatOf, stringOf } from "../protocol/values.ts";

/** The entry that a key holds before an edit. `expiresAt` is 0 if the entry never expires. */
export type StoredEntry = Pick<GetReply, "value" | "format" | "expiresAt">;

/** The entry that an edit writes. An `undefined` value deletes the key. */
type NewEntry = Pick<Entry, "value" | "format" | "expiresAt">;

/** The result of an edit: the reply, and the entry to write before replying, if any. */
interface Edit {
  readonly reply: Reply;
  readonly write?: NewEntry;
}

/** Computes an edit from the key's entry; may throw a `CommandError`. Called again after a conflict. */
type Modify = (stored: StoredEntry | undefined) => Edit;

interface EditContext {
  /** A script's thread has no `keyspace`. */
  readonly services: { readonly edits: EditQueue; readonly keyspace?: { readonly view: ClusterView } };
}

/** Attempts before a read-modify-write gives up. Each retry means that another write of the key succeeded. */
const ROUNDS_MAX = 64;
/** Attempts after which retries use exponential backoff. */
const ROUNDS_WITHOUT_BACKOFF = 4;
const PAUSE_MS_MAX = 32;

/** A per-key FIFO lock for read-modify-writes. The connections' limits on in-flight calls bound its size. */
export class EditQueue {
  /** Queued transactions and scripts, grouped by the keys they write. Used by `atomic/group-commit.ts`. */
  readonly groups = new Map<string, unknown[]>();
  readonly #queues = new Map<string, (() => void)[]>();

  /** Runs `start` after the key's earlier edits have ended. Each edit must call `leave` exactly once. */
  enter(key: string, start: () => void): void {
    const queue = this.#queues.get(key);
    if (queue !== undefined) {
      queue.push(start);
      return;
    }
    this.#queues.set(key, []);
    start();
  }

  leave(key: string): void {
    const next = this.#queues.get(key)?.shift();
    if (next === undefined) this.#queues.delete(key);
    // Start the next edit in a microtask: direct calls through a long queue would overflow the stack.
    else queueMicrotask(next);
  }
}

/** Runs a read-modify-write on a string. Replies with WRONGTYPE if the key holds another type. */
export function edit(call: Call, context: EditContext, key: string, modify: Modify): undefined {
  new EditTask(call, context, { key, modify, readsValue: true }).start();
}

/** Runs a read-modify-write on a key of any type. `modify` must not inspect the value. */
export function editAnyType(call: Call, context: EditContext, key: string, modify: Modify): undefined {
  new EditTask(call, context, { key, modify, readsValue: false }).start();
}

/** Returns an entry with a new value and the expiry of the key's current entry. */
export function keepingTtl(
  stored: StoredEntry | undefined,
  value: Uint8Array,
  format = formatOf(value),
): NewEntry {
  return { value, format, expiresAt: stored?.expiresAt ?? 0 };
}

interface EditPlan {
  readonly key: string;
  readonly modify: Modify;
  readonly readsValue: boolean;
}

class EditTask {
  readonly #call: Call;
  readonly #plan: EditPlan;
  /** Runs this node's edits of a key one at a time. `undefined` inside a transaction, which needs no lock. */
  readonly #queue: EditQueue | undefined;
  /** Whether a missing key needs a tombstone. A transaction stores those itself, before its commit. */
  readonly #confirmsAbsence: boolean;
  #rounds = 0;
  /** `[key]` while this edit has reserved its key, which delays other writers; otherwise `[]`. */
  #reserved: readonly string[] = [];

  constructor(call: Call, { services }: EditContext, plan: EditPlan) {
    this.#call = call;
    this.#plan = plan;
    this.#queue = call.keyspace.isPrivateView ? undefined : services.edits;
    this.#confirmsAbsence =
      !call.keyspace.isPrivateView && services.keyspace?.view.isRestoreWindowOpen === true;
  }

  start(): void {
    if (this.#queue === undefined) this.#read();
    else this.#queue.enter(this.#plan.key, () => this.#read());
  }

  #read(): void {
    const settle = (answer: Answer): void => {
      if (answer.kind === "failed") this.#end(errorOf(answer, true));
      else if (answer.kind === "got") this.#modify(answer);
    };
    // Retries use a quorum read: a default read may keep returning a stale version, which never matches.
    this.#call.keyspace.get(this.#plan.key, "entry", { settle }, this.#rounds === 0 ? undefined : "quorum");
  }

  #modify(reply: GetReply): void {
    this.#call.valueBytes = reply.value.length;
    let edited: Edit;
    try {
      const value = this.#plan.readsValue ? stringOf(reply)! : reply.value;
      const { found, format, expiresAt } = reply;
      edited = this.#plan.modify(found ? { value, format, expiresAt } : undefined);
    } catch (error) {
      this.#end(replyToError(error));
      return;
    }
    // Copy the stored value if it is the reply, because its buffer may be reused before the write ends.
    const answer = edited.reply === reply.value ? new Uint8Array(reply.value) : edited.reply;
    if (edited.write !== undefined) this.#write(reply, edited.write, answer);
    else if (!reply.found && this.#confirmsAbsence) void this.#endIfAbsent(answer);
    else this.#end(answer);
  }

  async #endIfAbsent(answer: Reply): Promise<void> {
    const confirmed = await confirmAbsence(this.#call.keyspace, [this.#plan.key]);
    if (confirmed === false) this.#retry();
    else this.#end(confirmed === true ? answer : errorOf(confirmed, true));
  }

  #write(reply: GetReply, entry: NewEntry, answer: Reply): void {
    this.#reserved = [];
    const isDelete = entry.value === undefined;
    const change: Change = {
      type: "put",
      value: entry.value === reply.value ? new Uint8Array(reply.value) : entry.value,
      format: isDelete ? 0 : entry.format,
      expiresAt: isDelete ? 0 : entry.expiresAt,
      condition: reply.found ? "version" : "absent",
      ifVersion: reply.version,
    };
    this.#call.keyspace.write(this.#plan.key, change, {
      settle: (written) => {
        if (written.kind === "failed") this.#end(errorOf(written, true));
        else if (written.kind === "written" && written.outcome !== false) this.#end(answer);
        else this.#retry();
      },
    });
  }

  #retry(): void {
    if (++this.#rounds >= ROUNDS_MAX)
      this.#end(new ErrorReply(`BUSY Concurrent writes to the key caused ${ROUNDS_MAX} conflicts: retry`));
    else void reserve(this.#call.keyspace, [this.#plan.key]).then((keys) => this.#readAgain(keys));
  }

  #readAgain(reserved: readonly string[]): void {
    this.#reserved = reserved;
    if (reserved.length > 0 || this.#rounds < ROUNDS_WITHOUT_BACKOFF) this.#read();
    else setTimeout(() => this.#read(), Math.random() * Math.min(PAUSE_MS_MAX, 2 ** this.#rounds));
  }

  #end(reply: Reply): void {
    release(this.#call.keyspace, this.#reserved);
    this.#queue?.leave(this.#plan.key);
    this.#call.done(reply);
  }
}
