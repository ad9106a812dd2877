// Batching of plain writes under one hash tag, in the unordered mode. They must keep their order, so a long
// run of them takes the default mode's path, which commits them together (`ordered-writes.ts`).

import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { Call } from "../command-call.ts";
import type { Context } from "../command-context.ts";
import { runHandler } from "../commands/transactions.ts";
import { BATCH_MIN, isPlainWrite, type OrderedWrites } from "./ordered-writes.ts";
import type { Runnable } from "./write-coalescing.ts";

/**
 * Returns the plain writes of distinct keys from `first` on, if there are enough for a batch.
 *
 * @param followers The commands that wait behind `first` in its lane, in order.
 */
export function findBatch(first: Runnable, followers: Iterable<Runnable>): readonly Runnable[] | undefined {
  if (first.isGrouped || !isPlainWrite(first.call.spec, first.call.request)) return undefined;
  const byKey = new Map([[first.call.request.firstKeyText, first]]);
  for (const next of followers) {
    const { spec, request } = next.call;
    if (!isPlainWrite(spec, request) || byKey.has(request.firstKeyText)) break;
    if (byKey.set(request.firstKeyText, next).size === TRANSACTION_KEYS_MAX) break;
  }
  return byKey.size < BATCH_MIN ? undefined : [...byKey.values()];
}

/** Queues the batch in `writes`. Its commands keep their places in the lane, where they only reply. */
export function startBatch(batch: readonly Runnable[], writes: OrderedWrites, context: Context): void {
  for (const step of batch) {
    const { call, handler } = step;
    const early = new Call(call.spec, call.request, writes, {
      callDone: ({ reply }) => {
        if (call.startMs !== undefined) call.done(reply!); // `early` has ended
      },
    });
    step.isGrouped = true;
    step.handler = () => early.reply;
    call.request.database = context.session.database;
    runHandler(handler, early, context);
  }
}
