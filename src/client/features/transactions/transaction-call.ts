// `Cache.transaction`: checks the arguments, and connects `run-transaction.ts` to the client.

import type { GetReply } from "../../../core/messages/replies.ts";
import { type CallOptions, checkOptions, invalidArgument, OPTION_NAMES } from "../../calls/arguments.ts";
import type { CallContext } from "../../calls/call-context.ts";
import { resolveKeep } from "../../calls/keep-options.ts";
import type { PerKeyWaitQueues } from "../../calls/per-key-wait-queues.ts";
import type { SingleWrites } from "../../calls/single-writes.ts";
import type { CallReply } from "../../core/contract/state-machine-types.ts";
import type { WriteStep } from "../../core/order/step.ts";
import type { CallLimits } from "../../driver/client-driver.ts";
import { outcomeIn } from "../../driver/waiters.ts";
import type { OrderedCalls, OrderLimits } from "../../order/ordered-calls.ts";
import { type RunPorts, runTransaction } from "./run-transaction.ts";
import type { Transaction } from "./transaction.ts";

interface TransactionParts {
  readonly context: CallContext;
  readonly writes: SingleWrites;
  readonly queues: PerKeyWaitQueues;
}

export async function transaction<T>(
  { context, writes, queues }: TransactionParts,
  run: (tx: Transaction) => T | Promise<T>,
  options?: CallOptions,
): Promise<T> {
  const { driver } = context;
  if (typeof run !== "function") throw invalidArgument("run", "a function that takes a transaction", run);
  const given = checkOptions<CallOptions>(options, OPTION_NAMES.call);
  if (driver.isClosed) await context.rejectClosed("no");
  const read = { want: "entry", read: "quorum", readFrom: "first" } as const;
  const limits = { ...context.orderLimits(given), isSubCall: true };
  const ports: RunPorts = {
    nameOf: (key) => context.fullKey(key),
    callOf: (key) => context.callOf("transaction", key, undefined),
    read: (key) => context.order.call({ kind: "get", key, get: read }, limits) as Promise<GetReply>,
    decode: context.decode,
    setChange: (value, keep) => writes.unconditional(value, resolveKeep(keep, context.keep)),
    incrementChange: (by, keep) => writes.incrementChange(by, keep),
    wallMs: driver.wallMs,
    commit: async (record, items) => {
      const request = writes.writeRequest(record, { type: "commit", items }, {});
      const steps = items.map(
        ({ key, ...put }): WriteStep => ({ kind: "write", key, change: { type: "put", ...put } }),
      );
      // A burst must not hold back some of the steps, because the others wait for them.
      const turns = { order: context.order, limits: { ...limits, priority: "urgent" } } as const;
      const commit = (own: CallLimits) => driver.call(request, { ...own, priority: "urgent" });
      return outcomeIn(await inAllTurns(steps, turns, commit)) === true;
    },
    bytesMax: () => driver.core.view.valueBytesMax,
    queues,
  };
  return driver.inFlight.track(runTransaction(ports, run, given.signal));
}

/** Runs the task once each of the steps has its turn. They keep it until the task ends. */
function inAllTurns(
  steps: readonly WriteStep[],
  { order, limits }: { readonly order: OrderedCalls; readonly limits: OrderLimits },
  task: (limits: CallLimits) => Promise<CallReply>,
): Promise<CallReply> {
  let waitingCount = steps.length;
  let running: Promise<void> | undefined;
  const ended: Promise<CallReply> = new Promise((resolve, reject) => {
    const onTurn = async (own: CallLimits): Promise<CallReply> => {
      if (--waitingCount === 0) running = task(own).then(resolve, reject);
      // The first turn can come before `ended` is assigned.
      await undefined;
      return ended.finally(() => running);
    };
    for (const step of steps) order.call(step, limits, onTurn).catch(reject);
  });
  return ended;
}
