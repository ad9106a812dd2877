// Runs the commands of batches on their transaction's view. Most end at once. A script goes to its thread, and
// then only the commands with a common key wait for it.

import { Call } from "../calls/command-call.ts";
import type { Context, Services } from "../calls/command-context.ts";
import { runHandler } from "../calls/run-handler.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Step } from "./backlog.ts";
import { ScriptSeries } from "./script-series.ts";

/** The last command of a key that has not ended at once. */
interface Tail {
  /** Settles once it and all earlier commands of its keys have ended. */
  readonly ended: Promise<unknown>;
  /** For a script: its series, and when that can begin. */
  readonly series: ScriptSeries | undefined;
  readonly keyCount: number;
}

/** Returns the reply of each command that has keys or could have. */
export async function runOnView(
  batches: readonly { readonly steps: readonly Step[]; readonly context: Context }[],
  view: KeyView,
  services: Services,
): Promise<ReadonlyMap<Step, Reply>> {
  const replies = new Map<Step, Reply>();
  const tails = new Map<string, Tail>();
  const all: Promise<unknown>[] = [];
  const start = (step: Step, context: Context): Promise<void> | undefined => {
    let resolve: (() => void) | undefined;
    const call = new Call(step.call.spec, step.call.request, view, {
      callDone({ reply }) {
        replies.set(step, reply!);
        resolve?.();
      },
    });
    call.transaction = step.call.transaction;
    runHandler(step.handler, call, context);
    return call.isDone ? undefined : new Promise((done) => (resolve = done));
  };
  for (const { steps, context } of batches) {
    for (const step of steps) {
      if (step.call.isDone || step.claim.kind === "message") continue;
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
