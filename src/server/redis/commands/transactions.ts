// MULTI, EXEC, DISCARD and WATCH. Guarantees and limits:
// - A transaction is atomic (`atomic/atomic.ts`). WATCH gives Redis' optimistic locking, across the cluster.
//   Side effects (PUBLISH, ...) run once, after the commit, because an attempt may be retried or abandoned.
// - A transaction that writes more keys than the core can commit together, or flushes all keys, is not
//   atomic. Its commands run in order with no other command of the connection in between, and other clients
//   may see partial results. If it watches keys, it is refused.
// - In cluster mode, keys in different slots are refused, as in Redis Cluster. Standalone mode accepts them,
//   because tools written for a single server send such transactions to save round trips.

import { slotOfKey } from "../../../base/hash.ts";
import { readNow } from "../../../io/clock.ts";
import { setImmediate } from "../../../io/timers.ts";
import { canWriteSeveral, runAtomically, versionsOf } from "../atomic/atomic.ts";
import { Call, type CallListener } from "../call.ts";
import type { Context, Handler } from "../context.ts";
import type { Keyspace } from "../keyspace.ts";
import { type CommandSpec, isWrite, keyIndexes } from "../protocol/command-table.ts";
import { CommandError, errorOf } from "../protocol/errors.ts";
import { bytesOf, ErrorReply, NULL_ARRAY, OK, REPLY_BYTES_MAX, type Reply } from "../protocol/reply.ts";
import { keyIn, keyOf } from "../protocol/values.ts";
import type { Queued } from "../session.ts";

/** A transaction whose commands complete synchronously yields to the event loop after this long. */
const BLOCKING_MS_MAX = 5;
/** Keys that one connection may watch. */
const WATCHED_MAX = 1_000;

/** Commands with side effects outside the keyspace, which cannot be rolled back. */
const SIDE_EFFECT_COMMANDS: ReadonlySet<string> = new Set(["publish", "client", "config"]);

/** Replaces the reply that exceeds the total size limit, and all later ones. The commands still run. */
const TOO_LARGE = new ErrorReply(
  `ERR the command has run, but the replies are over ${REPLY_BYTES_MAX} bytes`,
);

const multi: Handler = (_call, { session }) => {
  if (session.queue !== undefined) throw new CommandError("ERR MULTI calls can not be nested");
  session.queue = [];
  session.queueBytes = 0;
  session.isQueueBroken = false;
  return OK;
};

function endTransaction({ session }: Context): void {
  session.queue = undefined;
  session.queueBytes = 0;
  session.isQueueBroken = false;
  session.watched.clear();
}

const discard: Handler = (_call, context) => {
  if (context.session.queue === undefined) throw new CommandError("ERR DISCARD without MULTI");
  endTransaction(context);
  return OK;
};

const watch: Handler = async (call, { session, services }) => {
  if (session.queue !== undefined) throw new CommandError("ERR WATCH inside MULTI is not allowed");
  const keys = call.args.slice(1).map(keyOf);
  if (session.watched.size + keys.length > WATCHED_MAX)
    throw new CommandError(`ERR a connection may watch at most ${WATCHED_MAX} keys`);
  const versions = await versionsOf(services.keyspace, keys);
  if (!(versions instanceof Map)) return errorOf(versions, false);
  for (const [key, version] of versions) {
    // A key that is watched already keeps the version that was seen first.
    if (!session.watched.has(key)) session.watched.set(key, version);
  }
  return OK;
};

const unwatch: Handler = (_call, { session }) => {
  session.watched.clear();
  return OK;
};

/** @param handlerOf Looks up handlers. It is injected because EXEC is itself in the command table. */
export function transactionCommands(
  handlerOf: (spec: CommandSpec) => Handler,
): Readonly<Record<string, Handler>> {
  const exec: Handler = async (call, context) => {
    const { session } = context;
    const { queue, isQueueBroken } = session;
    if (queue === undefined) throw new CommandError("ERR EXEC without MULTI");
    const watched = new Map(session.watched);
    endTransaction(context);
    if (isQueueBroken) return new ErrorReply("EXECABORT Transaction discarded because of previous errors.");
    return new Transaction({ queue, watched, keyspace: call.keyspace, context, handlerOf }).run();
  };
  return { multi, discard, watch, unwatch, exec };
}

/** Multi-key commands that must change all their keys or none. */
export const ATOMIC_COMMANDS: readonly string[] = ["msetnx", "rename", "renamenx"];

/** Wraps a handler in a transaction, if the cluster can commit its keys atomically. */
export function inTransaction(handler: Handler): Handler {
  return async (call, context) => {
    const { keyspace, spec, request } = call;
    const writes = [...new Set(keyIndexes(spec, request).map((index) => keyOf(request.at(index))))];
    const runOn = (view: Keyspace, frozen: Context) => runOne({ spec, request }, handler, view, frozen);
    if (keyspace.isPrivateView || !canWriteSeveral(context.services, writes.length))
      return runOn(keyspace, context);
    const outcome = await runAtomically({ keyspace, context, watched: new Map(), writes, run: runOn });
    if (outcome.kind === "done") return outcome.result;
    if (outcome.kind === "failed") return errorOf(outcome.failure, true);
    return new ErrorReply("BUSY Others changed the keys too often meanwhile");
  };
}

/** Runs one command. Copies a reply of borrowed bytes, because it has to wait for other replies. */
function runOne(
  { spec, request }: Queued,
  handler: Handler,
  keyspace: Keyspace,
  context: Context,
): Promise<Reply> {
  return new Promise((resolve) => {
    const listener: CallListener = {
      callDone: ({ reply }) =>
        resolve(reply instanceof Uint8Array ? Uint8Array.prototype.slice.call(reply) : (reply ?? null)),
    };
    runHandler(handler, new Call(spec, request, keyspace, listener), context);
  });
}

interface TransactionParts {
  readonly queue: readonly Queued[];
  /** Versions of the watched keys. */
  readonly watched: ReadonlyMap<string, number>;
  /** The connection's keyspace. */
  readonly keyspace: Keyspace;
  readonly context: Context;
  readonly handlerOf: (spec: CommandSpec) => Handler;
}

class Transaction {
  readonly #queue: readonly Queued[];
  readonly #watched: ReadonlyMap<string, number>;
  readonly #keyspace: Keyspace;
  readonly #context: Context;
  readonly #handlerOf: (spec: CommandSpec) => Handler;

  constructor({ queue, watched, keyspace, context, handlerOf }: TransactionParts) {
    this.#queue = queue;
    this.#watched = watched;
    this.#keyspace = keyspace;
    this.#context = context;
    this.#handlerOf = handlerOf;
  }

  async run(): Promise<Reply> {
    if (this.#context.services.isCluster && this.#slotCount() > 1)
      return new ErrorReply("CROSSSLOT Keys in request don't hash to the same slot");
    const written = this.#writtenKeys();
    const used = new Set([...this.#keys(() => true), ...this.#watched.keys()]).size;
    const canCommit = written.length <= 1 || canWriteSeveral(this.#context.services, used);
    const isAtomic = canCommit && !this.#touchesAllKeys();
    if (isAtomic) return this.#runAtomic(written);
    if (this.#watched.size > 0)
      return new ErrorReply(
        "EXECABORT a transaction that watches keys cannot remove all, or use so many keys",
      );
    const replies = new Replies();
    await this.#runWhere(() => true, this.#keyspace, this.#context, replies);
    return replies.items;
  }

  /** Keys that the commands write. An invalid key is skipped: its command fails as it would outside MULTI. */
  #writtenKeys(): readonly string[] {
    // A script's writes are known only after it has run, so assume that it writes all its keys.
    return this.#keys((spec) => isWrite(spec) || (spec.keyCountAt !== 0 && !spec.isReadOnly));
  }

  /** The keys of the matching commands. */
  #keys(isMatch: (spec: CommandSpec) => boolean): readonly string[] {
    const keys = new Set<string>();
    for (const { spec, request } of this.#queue) {
      if (!isMatch(spec)) continue;
      for (const index of keyIndexes(spec, request)) {
        const key = keyIn(request.at(index));
        if (key !== undefined) keys.add(key);
      }
    }
    return [...keys];
  }

  /** How many slots its keys are in, those that are read or watched included. */
  #slotCount(): number {
    const slots = new Set<number>([...this.#watched.keys()].map(slotOfKey));
    for (const { spec, request } of this.#queue)
      for (const index of keyIndexes(spec, request)) slots.add(slotOfKey(request.at(index).toString("utf8")));
    return slots.size;
  }

  #touchesAllKeys(): boolean {
    return this.#queue.some(({ spec }) => ["flushall", "flushdb"].includes(spec.name));
  }

  /** Runs the key commands atomically, then the commands with side effects, once. */
  async #runAtomic(writes: readonly string[]): Promise<Reply> {
    const outcome = await runAtomically({
      ...{ keyspace: this.#keyspace, context: this.#context, watched: this.#watched, writes },
      run: async (view, context) => {
        const replies = new Replies();
        await this.#runWhere(isOnKeys, view, context, replies);
        return replies;
      },
    });
    switch (outcome.kind) {
      case "done":
        await this.#runWhere((queued) => !isOnKeys(queued), this.#keyspace, this.#context, outcome.result);
        return outcome.result.items;
      case "changed":
        return NULL_ARRAY;
      case "failed":
        return errorOf(outcome.failure, writes.length > 0);
      default:
        return new ErrorReply("BUSY Others changed the keys of the transaction too often meanwhile");
    }
  }

  /** Runs the matching commands in order. */
  async #runWhere(
    isMatch: (queued: Queued) => boolean,
    keyspace: Keyspace,
    context: Context,
    replies: Replies,
  ): Promise<void> {
    let sinceMs = readNow().monoMs;
    for (const [index, queued] of this.#queue.entries()) {
      if (!isMatch(queued)) continue;
      if (readNow().monoMs - sinceMs > BLOCKING_MS_MAX) {
        await new Promise((resolve) => setImmediate(resolve));
        sinceMs = readNow().monoMs;
      }
      replies.set(index, await runOne(queued, this.#handlerOf(queued.spec), keyspace, context));
    }
  }
}

function isOnKeys({ spec }: Queued): boolean {
  return !SIDE_EFFECT_COMMANDS.has(spec.container);
}

/**
 * A transaction's replies by command index, set in any order. Replies beyond the size limit become errors.
 */
class Replies {
  readonly items: Reply[] = [];
  #bytes = 0;

  set(index: number, reply: Reply): void {
    if (this.#bytes <= REPLY_BYTES_MAX) this.#bytes += bytesOf(reply);
    this.items[index] = this.#bytes > REPLY_BYTES_MAX ? TOO_LARGE : reply;
  }
}

/** Runs a handler, and ends the call with its result or error. */
export function runHandler(handler: Handler, call: Call, context: Context): void {
  const { onBug } = context.services;
  try {
    const result = handler(call, context);
    if (result === undefined) return;
    if (result instanceof Promise) {
      result.then(
        (reply) => call.done(reply),
        (error: unknown) => call.fail(error, onBug),
      );
    } else {
      call.done(result);
    }
  } catch (error) {
    call.fail(error, onBug);
  }
}
