// Write coalescing for a backlog on one key, in the unordered mode. Each write of a popular key waits for the
// one before it, so slow rounds would let the backlog grow without end.
//
// A SET makes the key's old value irrelevant. The plain writes and GETs that wait behind it can therefore be
// answered in memory, and only the last write is stored. All of them take effect at that write's instant.

import { KeyView } from "../atomic/transaction-view.ts";
import { Call } from "../command-call.ts";
import type { Context, Handler } from "../command-context.ts";
import { runHandler, runOne } from "../commands/transactions.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";
import { NOT_FOUND } from "../protocol/values.ts";
import { isPlainWrite } from "./ordered-writes.ts";

/** Fewer writes are stored one by one, so that each has its own keyspace notification. */
const WRITES_MIN = 8;

export interface Runnable {
  readonly call: Call;
  handler: Handler;
  /** Whether an earlier command answers for this one. */
  isCoalesced?: boolean;
}

/**
 * If `first` is a SET with a backlog, replaces its handler by one that stores the backlog's last write. Once
 * that has ended, the others get handlers that only return their replies.
 *
 * @param followers The commands that wait behind `first` in its lane, in order.
 */
export function maybeCoalesce(first: Runnable, followers: Iterable<Runnable>, context: Context): void {
  if (first.isCoalesced || !isWrite(first) || first.call.spec.group !== "string") return;
  const backlog = [first];
  for (const next of followers) {
    const isPlain = isWrite(next) || next.call.spec.name === "get";
    if (!isPlain || next.call.request.firstKeyText !== first.call.request.firstKeyText) break;
    backlog.push(next);
  }
  if (backlog.filter(isWrite).length < WRITES_MIN) return;
  const replies = computeReplies(backlog, context);
  const steps = backlog.slice(0, backlog.slice(0, replies.length).findLastIndex(isWrite) + 1);
  if (steps.length < 2) return;
  const { call, handler } = steps.at(-1)!;
  first.handler = async () => {
    const stored = await runOne(call, handler, call.keyspace, context);
    const hasFailed = stored instanceof ErrorReply;
    // After a failure the writes share its error, and the reads run as usual.
    for (const [index, step] of steps.entries())
      if (!hasFailed || isWrite(step)) step.handler = () => (hasFailed ? stored : replies[index]!);
    return hasFailed ? stored : replies[0]!;
  };
  for (const step of steps) step.isCoalesced = true;
}

function isWrite({ call }: Runnable): boolean {
  return isPlainWrite(call.spec, call.request);
}

/** The replies of the commands on a private key, up to the first error. */
function computeReplies(steps: readonly Runnable[], context: Context): readonly Reply[] {
  const { wallMs, valueBytesMax } = context.services;
  const view = new KeyView({
    ...{ nowMs: wallMs(), valueBytesMax, isSynchronous: true },
    fetch: (_key, waiter) => waiter.settle(NOT_FOUND),
  });
  const replies: Reply[] = [];
  for (const { call, handler } of steps) {
    call.request.database = context.session.database;
    const trial = new Call(call.spec, call.request, view, { callDone: () => {} });
    runHandler(handler, trial, context);
    if (trial.reply instanceof ErrorReply) break;
    replies.push(trial.reply!); // the view answers at once
  }
  return replies;
}
