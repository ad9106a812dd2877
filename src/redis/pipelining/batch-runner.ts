// Runs the commands of batches on their transaction's view. Most end at once. A script goes to its thread,
// and then only the commands with a common key wait for it, or all if it may touch undeclared keys.

import { monotonicMs } from "../../io/time/clock.ts";
import { Call } from "../calls/command-call.ts";
import type { Context, Services } from "../calls/command-context.ts";
import { runHandler } from "../calls/run-handler.ts";
import { keysOf } from "../commands/transactions.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { ANY_KEYS } from "../order/command-claims.ts";
import { localFailure } from "../protocol/errors.ts";
import { bytesOf, type Reply } from "../protocol/reply.ts";
import { commandsOf, type Step } from "./backlog.ts";
import { ScriptSeries } from "./script-series.ts";

/** Scripts that run in turn end their commit after this long, so that their replies do not wait. */
const RUN_MS_MAX = 50;
/** The replies are all in memory at once, whether or not their client reads. */
const HELD_REPLY_BYTES_MAX = 4 * 1024 * 1024;
const TOO_LARGE = localFailure("ERR_TOO_LARGE", "The replies are too large for a batch");

/** The last command of a key that has not ended at once. */
interface Tail {
  /** Settles once it and all earlier commands of its keys have ended. */
  readonly ended: Promise<unknown>;
  readonly series: ScriptSeries | undefined;
  readonly keyCount: number;
}

/** Returns the replies of the commands from the first on, which may not be all. */
export async function runOnView(
  batches: readonly { readonly steps: readonly Step[]; readonly context: Context }[],
  view: KeyView,
  services: Services,
): Promise<ReadonlyMap<Step, Reply>> {
  const replies = new Map<Step, Reply>();
  const tails = new Map<string, Tail>();
  const all: Promise<unknown>[] = [];
  const untilMs = monotonicMs() + RUN_MS_MAX;
  let replyBytes = 0;
  const start = (step: Step, context: Context): Promise<void> | undefined => {
    if (view.failure !== undefined) return undefined;
    let resolve: (() => void) | undefined;
    const call = new Call(step.call.spec, step.call.request, view, {
      callDone({ reply }) {
        replies.set(step, reply!);
        replyBytes += bytesOf(reply!);
        if (replyBytes > HELD_REPLY_BYTES_MAX) view.fail(TOO_LARGE);
        resolve?.();
      },
    });
    call.transaction = step.call.transaction;
    countReads(step, view, services);
    runHandler(step.handler, call, context);
    return call.isDone ? undefined : new Promise((done) => (resolve = done));
  };
  for (const { steps, context } of batches) {
    for (const step of steps) {
      replies.set(step, null);
      if (step.call.isDone || step.claim.kind === "message") continue;
      if (step.claim === ANY_KEYS) {
        await Promise.all(all.splice(0));
        await start(step, { session: context.session, services, series: new ScriptSeries() });
        if (monotonicMs() > untilMs) return replies;
        continue;
      }
      const keys = step.keys!; // it is part of a batch
      const earlier = [...new Set(keys.map((key) => tails.get(key)))];
      const waits = earlier.flatMap((tail) => (tail === undefined ? [] : [tail.ended]));
      const ready = waits.length === 0 ? undefined : Promise.all(waits);
      const isScript = step.call.spec.group === "scripting";
      const joined =
        earlier.length === 1 && earlier[0]?.keyCount === keys.length ? earlier[0].series : undefined;
      const series = isScript ? (joined ?? new ScriptSeries(ready)) : undefined;
      const own = { session: context.session, services, series };
      const running = ready === undefined || isScript ? start(step, own) : ready.then(() => start(step, own));
      if (running === undefined) continue;
      const tail = { ended: Promise.all([ready, running]), series, keyCount: keys.length };
      for (const key of keys) tails.set(key, tail);
      all.push(tail.ended);
    }
  }
  await Promise.all(all);
  return replies;
}

/** Counts the keys of reads and scripts in the hit ratio, as they are now, once the batch has committed. */
function countReads({ call, keys = [] }: Step, view: KeyView, { keyspace }: Services): void {
  const reads = commandsOf(call).filter(({ spec }) => spec.isReadOnly || spec.group === "scripting");
  for (const key of reads[0] === call ? keys : keysOf(reads)) {
    const isFound = view.exists(key);
    view.whenDone(() => keyspace.countRead(key, isFound));
  }
}
