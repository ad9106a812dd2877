// Tracing: publishes the start and the result or error of each call on Node's diagnostics channels, for
// instrumentation tools. Without subscribers, a call costs one extra check. The same wrappers complete a
// call's error (`failed-calls.ts`).

import { tracingChannel } from "node:diagnostics_channel";
import { LOADING_CALLS, LOOKUPS, reportingHit } from "../../base/traced-calls.ts";
import { described } from "./failed-calls.ts";

/** Describes one call to subscribers of the tracing channel. Node.js adds `result` or `error` to it. */
export interface CallEvent {
  /** The method, such as `get` or `hash.set`; `refresh` or `store` for a background failure. */
  readonly operation: string;
  /** The full key, channel or lock name, for calls that have one. */
  readonly key: string | undefined;
  /** For a lookup that has ended: whether the cache had a fresh value. */
  hit?: boolean;
}

/** Publishes on `tracing:ringhold:call:start`, `end`, `asyncStart`, `asyncEnd` and `error`. */
const channel = tracingChannel<unknown, CallEvent>("ringhold:call");

/** These frequent calls complete their errors themselves, which saves a promise when they succeed. */
const SELF_DESCRIBING: readonly string[] = [
  "get",
  "getEntry",
  "getOrSet",
  "has",
  "set",
  "increment",
  "rateLimit",
];

type Method = (this: object, ...args: unknown[]) => Promise<unknown>;

/** Wraps methods of a class to trace their calls. `keyOf` maps a call's first argument to its full key. */
export function traceCalls<Client extends object>(
  prototype: Client,
  {
    methods,
    prefix = "",
  }: { readonly methods: readonly (keyof Client & string)[]; readonly prefix?: string },
  keyOf: (client: Client, argument: unknown) => string | undefined,
): void {
  for (const method of methods) {
    const operation = prefix + method;
    const own = prototype[method] as Method;
    const describing = function (this: object, ...args: unknown[]): Promise<unknown> {
      return own.apply(this, args).catch((error: unknown) => {
        const key = operation === "invalidateTags" ? undefined : keyOf(this as Client, args[0]);
        throw described(error, { operation, key, options: args.findLast((one) => one !== undefined) });
      });
    };
    const plain = SELF_DESCRIBING.includes(operation) ? own : describing;
    const traced = function (this: Client, ...args: unknown[]): Promise<unknown> {
      if (!channel.hasSubscribers) return plain.apply(this, args);
      const event: CallEvent = { operation, key: keyOf(this, args[0]) };
      return channel.tracePromise(
        () => callNotingHit(event, (given) => plain.apply(this, given), args),
        event,
      );
    };
    Object.defineProperties(traced, { name: { value: method }, length: { value: own.length } });
    (prototype as Record<string, unknown>)[method] = traced;
  }
}

function callNotingHit(
  event: CallEvent,
  call: (args: unknown[]) => Promise<unknown>,
  args: unknown[],
): Promise<unknown> {
  if (LOOKUPS.includes(event.operation))
    return call(args).then((result) => {
      event.hit = result !== undefined;
      return result;
    });
  if (!LOADING_CALLS.includes(event.operation)) return call(args);
  const [keys, load, ...rest] = args;
  event.hit = false;
  const onHit = (): void => {
    event.hit = true;
  };
  return call([keys, reportingHit(load, onHit), ...rest]);
}

/** Publishes a failure that no caller sees, as a call that starts and fails at once. */
export function traceFailure(event: CallEvent, error: unknown): void {
  if (!channel.hasSubscribers) return;
  const traced: unknown = channel.tracePromise(() => Promise.reject(error), event);
  (traced as Promise<never>).catch(() => undefined);
}
