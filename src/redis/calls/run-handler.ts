// Runs a command's handler, for a connection or within another command.

import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Queued } from "../session/session.ts";
import { Call, type CallListener } from "./command-call.ts";
import type { Context, Handler } from "./command-context.ts";

/** Runs a handler, and ends the call with its result or error. */
export function runHandler(handler: Handler, call: Call, context: Context): void {
  const { onBug } = context.services;
  try {
    const result = handler(call, context);
    if (result === undefined) return;
    if (result instanceof Promise) {
      result.then(
        (reply) => call.done(reply),
        (error: unknown) => call.fail(error, onBug),
      );
    } else {
      call.done(result);
    }
  } catch (error) {
    call.fail(error, onBug);
  }
}

/** Runs one queued command. Copies the reply's bytes, whose buffer may be reused before EXEC replies. */
export function runOne(
  { spec, request }: Queued,
  handler: Handler,
  keyspace: Keyspace,
  context: Context,
): Promise<Reply> {
  return new Promise((resolve) => {
    const listener: CallListener = {
      callDone: ({ reply }) =>
        resolve(reply instanceof Uint8Array ? Uint8Array.prototype.slice.call(reply) : (reply ?? null)),
    };
    runHandler(handler, new Call(spec, request.clone(), keyspace, listener), context);
  });
}
