// The handlers of the collection commands for client connections. Each runs its command as a
// plain read, as one write request, or as a transaction (see `collection-command-runner.ts`).

import type { Failure } from "../../core/messages/replies.ts";
import { isLongKey } from "../../io/long-redis-keys.ts";
import { replyTo, runAtomically } from "../atomic/group-commit.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { runOne } from "../calls/run-handler.ts";
import { ask, readEach } from "../keyspace/fan-out.ts";
import type { Waiter } from "../keyspace/keyspace.ts";
import { isWrite, keyIndexes } from "../protocol/command-table.ts";
import { errorOf } from "../protocol/errors.ts";
import type { Reply } from "../protocol/reply.ts";
import { COLLECTION_COMMANDS } from "./collection-command-registry.ts";
import { type CollectionCommand, keyHandlerOf, type ReadCommand } from "./collection-command-runner.ts";
import { checkSourceSizes, checksSourceSizes } from "./source-size-limit.ts";

/** A longer command runs as a transaction, so that applying it does not use up the time of a Paxos round. */
const NATIVE_ARGUMENTS_MAX = 32_768;
/** Commands that read more bytes of collections run one at a time, so their memory does not add up. */
const CONCURRENT_BYTES_MAX = 1024 * 1024;
/** The name under which they queue. No stored key is empty. */
const LARGE_READS = "";

export const COLLECTION_HANDLERS: Readonly<Record<string, Handler>> = Object.fromEntries(
  Object.entries(COLLECTION_COMMANDS).map(([name, command]) => [name, handlerOf(command)]),
);

function handlerOf(command: CollectionCommand | ReadCommand): Handler {
  const onKeyspace = keyHandlerOf(command);
  if ("query" in command) return onKeyspace;
  const write = async (call: Call, context: Context): Promise<Reply> => {
    // A key over 1,024 bytes needs a transaction. Such a key is stored shortened, with the full key in the
    // entry's metadata, and a `native` edit (a single write request) would not write that metadata.
    const isNative = call.count <= NATIVE_ARGUMENTS_MAX && !(call.spec.hasOneKey && isLongKey(call.key(1)));
    const native = isNative ? command.native?.(call, context.services.wallMs()) : undefined;
    if (native !== undefined) {
      const key = call.key(1);
      const answer = await ask((waiter) => call.keyspace.write(key, native.edit, waiter));
      if (answer.kind === "written") return native.reply(Number(answer.outcome));
      if (answer.kind === "failed" && !needsTransaction(answer)) return errorOf(answer, true);
    }
    return runAsTransaction(onKeyspace, call, context);
  };
  const run: Handler = (call, context) =>
    call.keyspace.isPrivateView ? onKeyspace(call, context) : write(call, context);
  const checkAndRun = async (call: Call, context: Context): Promise<Reply> => {
    const bytes = await checkSourceSizes(call, context.services);
    // A transaction must not wait here: it may hold a key that the running command waits for.
    const isLarge = bytes > CONCURRENT_BYTES_MAX && !call.keyspace.isPrivateView;
    if (!isLarge) return runOne(call, run, call.keyspace, context);
    const { edits } = context.services;
    await edits.enter(LARGE_READS);
    return runAsTransaction(readingInSteps(onKeyspace, bytes), call, context).finally(() => {
      // Until the client has read it, the reply takes as much memory as the sources.
      void context.session.drained().then(() => edits.leave(LARGE_READS));
    });
  };
  return (call, context) => (checksSourceSizes(call.spec) ? checkAndRun : run)(call, context);
}

/**
 * Loads a command's keys, of `bytes` in all, into its transaction a few at a time before `handler` runs.
 * Reading all at once would delay the replies beyond the replicas' timeout, and resends would pile up.
 */
function readingInSteps(handler: Handler, bytes: number): Handler {
  return async (call, context) => {
    const keys = keyIndexes(call.spec, call.request).map((index) => call.key(index));
    const step = Math.ceil((keys.length * CONCURRENT_BYTES_MAX) / bytes);
    const get = (key: string, waiter: Waiter): void => call.keyspace.get(key, "entry", waiter);
    while (keys.length > 0) {
      const failure = await readEach(keys.splice(0, step), get);
      if (failure !== undefined) return errorOf(failure, false);
    }
    return runOne(call, handler, call.keyspace, context);
  };
}

/**
 * Whether a `NativeEdit` that failed should be retried as a transaction. That helps if a number was too large
 * for such an edit, or if the edit was refused, as it is for a long key.
 */
function needsTransaction({ code, applied }: Failure): boolean {
  return code === "ERR_NOT_A_NUMBER" || (code === "ERR_UNSUPPORTED" && applied === "no");
}

async function runAsTransaction(handler: Handler, call: Call, context: Context): Promise<Reply> {
  const { keyspace, spec, request } = call;
  const keys = keyIndexes(spec, request).map((index) => call.key(index));
  // Commands named *STORE, such as SUNIONSTORE, write only their first key and read the others.
  const writes = !isWrite(spec) ? [] : spec.name.endsWith("store") ? keys.slice(0, 1) : keys;
  const outcome = await runAtomically({
    ...{ keyspace, context, watched: new Map(), writes },
    run: (view, frozen) => runOne({ spec, request }, handler, view, frozen),
  });
  return replyTo(outcome, isWrite(spec));
}
