// `Cache.transaction`: checks the arguments, and connects `run-transaction.ts` to the client.

import type { GetReply } from "../../../core/messages/replies.ts";
import { type CallOptions, checkOptions, invalidArgument, OPTION_NAMES } from "../../calls/arguments.ts";
import type { CallContext } from "../../calls/call-context.ts";
import { resolveKeep } from "../../calls/keep-options.ts";
import type { PerKeyWaitQueues } from "../../calls/per-key-wait-queues.ts";
import type { SingleWrites } from "../../calls/single-writes.ts";
import type { CallRequest } from "../../core/contract/state-machine-types.ts";
import { outcomeIn } from "../../driver/waiters.ts";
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
  const call = (request: CallRequest) =>
    driver.call(request, {
      ...context.limits(given),
      isSubCall: true,
      priority: request.kind === "write" ? "urgent" : "single",
    });
  const ports: RunPorts = {
    nameOf: (key) => context.fullKey(key),
    callOf: (key) => context.callOf("transaction", key, undefined),
    read: (key) => call({ kind: "get", key, ...read }) as Promise<GetReply>,
    decode: context.decode,
    setChange: (value, keep) => writes.unconditional(value, resolveKeep(keep, context.keep)),
    incrementChange: (by, keep) => writes.incrementChange(by, keep),
    wallMs: driver.wallMs,
    commit: async (record, items) =>
      outcomeIn(await call(writes.writeRequest(record, { type: "commit", items }, {}))) === true,
    bytesMax: () => driver.core.view.valueBytesMax,
    queues,
  };
  return driver.inFlight.track(runTransaction(ports, run, given.signal));
}
