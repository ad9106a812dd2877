// Read-modify-write by compare-and-set, for commands that the core does not implement (APPEND, SETRANGE,
// GETEX, ...): read the entry, compute the change, write it conditionally on the version read, and retry on
// conflict. Edits of one key are serialized on this node, so only writers elsewhere can conflict.
//
// The alternative was to implement each command in the core. An edit costs one more read, but the core stays
// small, and a retried write stays idempotent: the same value under the same operation ID.

import type { GetReply } from "../../../core/messages/replies.ts";
import type { Change } from "../../../core/messages/values.ts";
import { queueMicrotask, setTimeout } from "../../../io/timers.ts";
import type { Call } from "../call.ts";
import type { Keyspace } from "../keyspace.ts";
import { CommandError, errorOf } from "../protocol/errors.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";
import { stringOf } from "../protocol/values.ts";

/** A key's current entry. */
export interface Held {
  readonly value: Uint8Array;
  readonly format: GetReply["format"];
  /** 0 for never. */
  readonly expiresAt: number;
}

/** The entry to write. An `undefined` value deletes the key. */
export interface Leave {
  readonly value: Uint8Array | undefined;
  readonly format: GetReply["format"];
  readonly expiresAt: number;
}

/** The result of an edit: the reply, and the entry to write before replying, if any. */
export interface Edit {
  readonly reply: Reply;
  readonly leave?: Leave;
}

/** Computes an edit; may throw a {@link CommandError}. Called again after a conflicting write. */
export type Decide = (held: Held | undefined) => Edit;

/** Attempts before an edit gives up. Each failed attempt means that another write of the key succeeded. */
const ROUNDS_MAX = 64;
/** Attempts after which retries use exponential backoff. */
const ROUNDS_WITHOUT_BACKOFF = 4;
const PAUSE_MS_MAX = 32;

/** A per-key FIFO lock for edits. Its size is bounded by the connections' limits on in-flight calls. */
export class EditQueue {
  readonly #queues = new Map<string, (() => void)[]>();

  /**
   * Runs `start` after the key's earlier edits have ended. Each edit must call {@link EditQueue.leave} once.
   */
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
    // A long queue must not become a deep stack.
    else queueMicrotask(next);
  }
}

export interface EditOptions {
  /** `undefined` in a transaction's private view, where no write can conflict. */
  readonly queue: EditQueue | undefined;
  /** Whether the edit inspects the value. If not, the value need not be a Redis string. */
  readonly readsValue: boolean;
}

/** Edits `key` for `call`. */
export function edit(call: Call, key: string, decide: Decide, options: EditOptions): undefined {
  const { queue } = options;
  const task = new EditTask(call, key, decide, options);
  if (queue === undefined) task.read();
  else queue.enter(key, () => task.read());
}

class EditTask {
  readonly #call: Call;
  readonly #keyspace: Keyspace;
  readonly #key: string;
  readonly #decide: Decide;
  readonly #options: EditOptions;
  #rounds = 0;

  constructor(call: Call, key: string, decide: Decide, options: EditOptions) {
    this.#call = call;
    this.#keyspace = call.keyspace;
    this.#key = key;
    this.#decide = decide;
    this.#options = options;
  }

  read(): void {
    const settle = (answer: Parameters<Call["settle"]>[0]): void => {
      if (answer.kind === "failed") this.#end(errorOf(answer, true));
      else if (answer.kind === "got") this.#found(answer);
    };
    // Retry with a quorum read: a stale replica would fail every attempt.
    const read = this.#rounds === 0 ? undefined : "quorum";
    this.#keyspace.get(this.#key, "entry", { settle }, read);
  }

  #found(reply: GetReply): void {
    this.#call.valueBytes = reply.value.length;
    let edited: Edit;
    try {
      edited = this.#decide(this.#heldIn(reply));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      this.#end(new ErrorReply(error.message));
      return;
    }
    // The stored value's bytes are borrowed, so copy them if they are the reply.
    const answer = edited.reply === reply.value ? new Uint8Array(reply.value) : edited.reply;
    if (edited.leave === undefined) this.#end(answer);
    else this.#write(reply, edited.leave, answer);
  }

  /** @throws {CommandError} WRONGTYPE when the edit inspects a value that is not a string */
  #heldIn(reply: GetReply): Held | undefined {
    if (!reply.found) return undefined;
    const value = this.#options.readsValue ? stringOf(reply)! : reply.value;
    return { value, format: reply.format, expiresAt: reply.expiresAt };
  }

  #write(reply: GetReply, leave: Leave, answer: Reply): void {
    const isDelete = leave.value === undefined;
    const change: Change = {
      type: "put",
      value: leave.value === reply.value ? new Uint8Array(reply.value) : leave.value,
      format: isDelete ? 0 : leave.format,
      expiresAt: isDelete ? 0 : leave.expiresAt,
      condition: reply.found ? "version" : "absent",
      ifVersion: reply.version,
    };
    this.#keyspace.write(this.#key, change, {
      settle: (written) => {
        if (written.kind === "failed") this.#end(errorOf(written, true));
        else if (written.kind === "written" && written.outcome !== false) this.#end(answer);
        else this.#again();
      },
    });
  }

  #again(): void {
    this.#rounds++;
    if (this.#rounds >= ROUNDS_MAX) {
      this.#end(new ErrorReply(`BUSY The key was changed by others ${ROUNDS_MAX} times meanwhile`));
    } else if (this.#rounds < ROUNDS_WITHOUT_BACKOFF) {
      queueMicrotask(() => this.read());
    } else {
      setTimeout(() => this.read(), Math.random() * Math.min(PAUSE_MS_MAX, 2 ** this.#rounds));
    }
  }

  #end(reply: Reply): void {
    this.#options.queue?.leave(this.#key);
    this.#call.done(reply);
  }
}
