// Commands that change several keys, such as MSET, DEL and RENAME, run as a transaction of their own.

import { replyTo, runAtomically } from "../atomic/group-commit.ts";
import { ATOMIC_KEYS_MAX, type Outcome } from "../atomic/optimistic-commit.ts";
import { prefetch } from "../atomic/prefetch.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { runOne } from "../calls/run-handler.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { keyIndexes } from "../protocol/command-table.ts";
import { errorOf } from "../protocol/errors.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";

/** A DEL of more keys is not atomic. Its commit would hold up their writers, and often conflict. */
const ATOMIC_DELETES_MAX = 1_000;
/** Nor is one of more bytes, because a commit reads and replicates the old values. */
const ATOMIC_DELETE_BYTES_MAX = 1024 * 1024;

const TOO_MANY_KEYS = new ErrorReply(
  `ERR a command may write at most ${ATOMIC_KEYS_MAX} keys, because it is atomic: split it`,
);

/** For each such command, what wraps its handler. */
export const ATOMIC_COMMANDS: Readonly<Record<string, (handler: Handler) => Handler>> = {
  ...{ copy: inTransaction, move: inTransaction, msetnx: inTransaction },
  ...{ rename: inTransaction, renamenx: inTransaction },
  mset: (handler) => unlessPlain(handler, inTransaction(handler), 2),
  del: (handler) => unlessPlain(handler, deletingTogether(handler), 1),
  unlink: (handler) => unlessPlain(handler, deletingTogether(handler), 1),
};

/** Runs `plain` for one key, which takes `argumentsPerKey`, and in the unordered mode. */
function unlessPlain(plain: Handler, atomic: Handler, argumentsPerKey: number): Handler {
  return (call, context) => {
    const isPlain = call.count <= 1 + argumentsPerKey || context.services.isUnordered;
    return (isPlain || call.keyspace.isPrivateView ? plain : atomic)(call, context);
  };
}

function inTransaction(handler: Handler): Handler {
  return async (call, context) => {
    if (call.keyspace.isPrivateView) return runOne(call, handler, call.keyspace, context);
    const keys = keysOf(call);
    if (keys.length > ATOMIC_KEYS_MAX) return TOO_MANY_KEYS;
    const outcome = await commit(call, context, keys, (view, frozen) => runOne(call, handler, view, frozen));
    return replyTo(outcome, true);
  };
}

/**
 * A refused delete would leave old values, and keep memory from being freed. So one that is too large or too
 * contended to commit runs key by key. Readers then see what an eviction could show them too.
 */
function deletingTogether(handler: Handler): Handler {
  return async (call, context) => {
    const keys = keysOf(call);
    const keyByKey = (): Promise<Reply> => runOne(call, handler, call.keyspace, context);
    if (keys.length > ATOMIC_DELETES_MAX) return keyByKey();
    const knownBytes = keys.reduce((sum, key) => sum + (context.services.localSize(key) ?? 0), 0);
    if (knownBytes > ATOMIC_DELETE_BYTES_MAX) return keyByKey();
    const outcome = await commit(call, context, keys, async (view, frozen) =>
      (await prefetch(view, keys, ATOMIC_DELETE_BYTES_MAX)) ? runOne(call, handler, view, frozen) : undefined,
    );
    if (outcome.kind === "done") return outcome.result ?? keyByKey();
    if (outcome.kind !== "failed") return keyByKey();
    const { code, applied } = outcome.failure;
    return code === "ERR_FULL" && applied === "no" ? keyByKey() : errorOf(outcome.failure, true);
  };
}

function commit<T>(
  { keyspace }: Call,
  context: Context,
  writes: readonly string[],
  run: (view: KeyView, context: Context) => Promise<T>,
): Promise<Outcome<T>> {
  return runAtomically({ keyspace, context, watched: new Map(), writes, run, confirmsReads: true });
}

function keysOf({ spec, request }: Call): readonly string[] {
  return [...new Set(keyIndexes(spec, request).map((index) => request.key(index)))];
}
