// Batching of plain writes under one hash tag, in the unordered mode. They must keep their order, so a long
// run of them takes the default mode's path, which commits them together (`ordered-writes.ts`).

import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { Call } from "../calls/command-call.ts";
import type { Context } from "../calls/command-context.ts";
import { runHandler } from "../calls/run-handler.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { BATCH_MIN, isPlainWrite } from "./ordered-writes.ts";
import type { Runnable } from "./write-coalescing.ts";

/** A batch also replicates the old values. With larger requests, that costs more than it saves in rounds. */
const REQUEST_BYTES_MAX = 2 * 1024;

/**
 * Returns the small plain writes of distinct keys from `first` on, if there are enough for a batch.
 *
 * @param followers The commands that wait behind `first` in its lane, in order.
 */
export function findBatch(first: Runnable, followers: Iterable<Runnable>): readonly Runnable[] | undefined {
  if (first.isGrouped || !isSmallWrite(first.call)) return undefined;
  const byKey = new Map([[first.call.request.firstKeyText, first]]);
  for (const next of followers) {
    const { request } = next.call;
    if (!isSmallWrite(next.call) || byKey.has(request.firstKeyText)) break;
    if (byKey.set(request.firstKeyText, next).size === TRANSACTION_KEYS_MAX) break;
  }
  return byKey.size < BATCH_MIN ? undefined : [...byKey.values()];
}

function isSmallWrite({ spec, request }: Call): boolean {
  return isPlainWrite(spec, request) && request.bytes <= REQUEST_BYTES_MAX;
}

/** Starts the batch on `keyspace`. Its commands keep their places in the lane, where they only reply. */
export function startBatch(batch: readonly Runnable[], keyspace: Keyspace, context: Context): void {
  for (const step of batch) {
    const { call, handler } = step;
    const early = new Call(call.spec, call.request, keyspace, {
      callDone: ({ reply, valueBytes }) => {
        call.valueBytes = valueBytes;
        if (call.startMs !== undefined) call.done(reply!); // `early` has ended
      },
    });
    step.isGrouped = true;
    step.handler = () => early.reply;
    call.request.database = context.session.database;
    runHandler(handler, early, context);
  }
}
