// Tells Node's diagnostics channels of each call: when it starts, and its result or its error. For tools that
// trace a program without a change of it. Where nobody listens, a call pays for a look whether anybody does.

import { tracingChannel } from "node:diagnostics_channel";

/** What listeners get: the same object with each event of a call. Node adds `result` or `error` to it. */
export interface CallEvent {
  /** The method: `get`. */
  readonly operation: string;
  /** The whole key, where the call is about one. */
  readonly key: string | undefined;
}

/** Its channels are `tracing:ringhold:call:start`, `end`, `asyncStart`, `asyncEnd` and `error`. */
const news = tracingChannel<unknown, CallEvent>("ringhold:call");

type Method = (this: object, ...args: unknown[]) => Promise<unknown>;

/**
 * Has the methods of a class tell.
 *
 * @param keyOf The whole key of a call's first argument.
 */
export function tellOfCalls<Client extends object>(
  prototype: Client,
  names: readonly (keyof Client & string)[],
  keyOf: (client: Client, argument: unknown) => string | undefined,
): void {
  for (const operation of names) {
    const plain = prototype[operation] as Method;
    const telling = function (this: Client, ...args: unknown[]): Promise<unknown> {
      if (!news.hasSubscribers) return plain.apply(this, args);
      return news.tracePromise(plain, { operation, key: keyOf(this, args[0]) }, this, ...args);
    };
    Object.defineProperties(telling, { name: { value: operation }, length: { value: plain.length } });
    (prototype as Record<string, unknown>)[operation] = telling;
  }
}
