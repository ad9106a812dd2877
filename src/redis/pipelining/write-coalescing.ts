// Write coalescing for a backlog on one key, in the unordered mode. Each write of a popular key waits for the
// one before it, so slow rounds would let the backlog grow without end.
//
// A SET makes the key's old value irrelevant. The plain writes and GETs that wait behind it can therefore be
// answered in memory. Usually one or two writes are stored, and the commands before each take effect with it:
// - the last write;
// - up to each stored write, the largest value, and the largest without a TTL, which may count towards a
//   quota. If the cluster accepts these, it would accept the others. Watchers thus also hear of a key that is
//   absent before and after.

import { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { runHandler, runOne } from "../calls/run-handler.ts";
import { KeyView, type PendingWrite } from "../keyspace/transaction-view.ts";
import { isOutageReply } from "../protocol/errors.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";
import { NOT_FOUND } from "../protocol/values.ts";
import { isPlainWrite } from "./ordered-writes.ts";

/** Fewer writes are stored one by one, so that each has its own keyspace notification. */
const WRITES_MIN = 8;

const NOT_READ = new ErrorReply("TIMEOUT A write of the key in this pipeline has an unknown outcome", {
  outage: "TIMEOUT",
});

export interface Runnable {
  readonly call: Call;
  handler: Handler;
  /** Whether the command belongs to a backlog or a batch already. */
  isGrouped?: boolean;
}

/** The result of a command on a private key. */
interface Trial {
  readonly step: Runnable;
  readonly reply: Reply;
  /** The key's content after a write; `undefined` for a GET. */
  readonly written: PendingWrite | undefined;
}

/**
 * If `first` is a SET with a backlog, replaces its handler by one that stores the backlog. Once that has
 * ended, the others get handlers that only return their replies.
 *
 * @param followers The commands that wait behind `first` in its lane, in order.
 */
export function maybeCoalesce(first: Runnable, followers: Iterable<Runnable>, context: Context): void {
  if (first.isGrouped || !isWrite(first) || first.call.spec.group !== "string") return;
  const backlog = [first];
  for (const next of followers) {
    const isPlain = isWrite(next) || next.call.spec.name === "get";
    if (!isPlain || next.call.request.firstKeyText !== first.call.request.firstKeyText) break;
    backlog.push(next);
  }
  if (backlog.filter(isWrite).length < WRITES_MIN) return;
  const trials = computeTrials(backlog, context);
  if (trials.length < 2) return;
  for (const { step } of trials) step.isGrouped = true;
  const { handler } = first;
  first.handler = async (call) => {
    first.handler = handler;
    await store(trials, context);
    return runOne(call, first.handler, call.keyspace, context);
  };
}

function isWrite({ call }: Runnable): boolean {
  return isPlainWrite(call.spec, call.request);
}

/** Runs the commands on a private key, up to the last write before the first error. */
function computeTrials(steps: readonly Runnable[], context: Context): readonly Trial[] {
  const { wallMs, valueBytesMax } = context.services;
  const view = new KeyView({
    ...{ nowMs: wallMs(), valueBytesMax, isSynchronous: true },
    fetch: (_key, waiter) => waiter.settle(NOT_FOUND),
  });
  const trials: Trial[] = [];
  for (const step of steps) {
    const { spec, request } = step.call;
    request.database = context.session.database;
    const call = new Call(spec, request, view, { callDone: () => {} });
    runHandler(step.handler, call, context);
    if (call.reply instanceof ErrorReply) break;
    const [written] = isWrite(step) ? view.writeSet.values() : [];
    trials.push({ step, reply: call.reply!, written }); // the view answers at once
  }
  return trials.slice(0, trials.findLastIndex(({ step }) => isWrite(step)) + 1);
}

/** Stores the backlog, and gives each command whose reply is then known a handler that returns it. */
async function store(trials: readonly Trial[], context: Context): Promise<void> {
  let from = 0;
  for (const index of indexesToStore(trials)) {
    const { call, handler } = trials[index]!.step;
    const stored = await runOne(call, handler, call.keyspace, context);
    if (stored instanceof ErrorReply) {
      shareFailure(trials.slice(from), stored);
      return;
    }
    for (const { step, reply } of trials.slice(from, index + 1)) step.handler = () => reply;
    from = index + 1;
  }
}

/** In ascending order, without repeats. */
function indexesToStore(trials: readonly Trial[]): readonly number[] {
  const sizes = trials.map(({ written }) => written?.value?.length ?? -1);
  const sizesWithoutTtl = trials.map(({ written }, index) => (written?.expiresAt === 0 ? sizes[index]! : -1));
  const indexes = new Set([trials.length - 1]);
  // The loop also visits the indexes that it adds.
  for (const index of indexes) {
    for (const each of [sizes, sizesWithoutTtl])
      indexes.add(each.lastIndexOf(Math.max(...each.slice(0, index + 1)), index));
  }
  return [...indexes].sort((left, right) => left - right);
}

function shareFailure(trials: readonly Trial[], error: ErrorReply): void {
  const { isUncertain } = error.facts;
  // A refusal such as OOM is true only of its own write, so the commands run one by one.
  if (!isUncertain && !isOutageReply(error)) return;
  for (const { step } of trials) {
    if (isWrite(step)) step.handler = () => error;
    // The read could see the value of a write that was sent after it.
    else if (isUncertain) step.handler = () => NOT_READ;
  }
}
