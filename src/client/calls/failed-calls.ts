// Completes the error of a failed call: `details` gets the operation and the key, and the stack reaches the
// function that awaits the call.
//
// Most errors are created where a reply or a timer arrives, and several calls can share one. So each caller
// gets a copy, made in a promise reaction that leads to it. V8 then adds the awaiting functions to the stack.

import { CacheError } from "../../base/errors.ts";
import { KEY_BYTES_MAX } from "../../wire/limits.ts";
import { amended } from "../driver/call-errors.ts";

/** A node's ERR_FORBIDDEN ends in the key, which may be a secret such as a session ID. */
const QUOTED_KEY = /".*"$/s;

/** A key or a lock's name may be a secret too. */
const SECRET_DETAILS = ["key", "name"] as const;

/** Errors that the application's own functions threw. They reach its callers unchanged. */
const thrownByApplication = new WeakSet<CacheError>();

export interface FailedCall {
  /** The name on the tracing channel, such as `get` or `hash.set`. */
  readonly operation: string;
  /** The full key, for a call on one key. */
  readonly key?: string | undefined;
  /** The call's options, whose `signal` may have aborted it. */
  readonly options?: unknown;
}

/** Returns the error for the call to reject with. Call it in a `catch` that leads to the call's promise. */
export function described(error: unknown, { operation, key, options }: FailedCall): unknown {
  if (!(error instanceof CacheError) || error.details.operation !== undefined) return error;
  if (thrownByApplication.has(error) || isAbortReason(error, options)) return error;
  const details = key === undefined ? { operation } : { operation, key: key.slice(0, KEY_BYTES_MAX) };
  const message =
    error.code === "ERR_FORBIDDEN" ? error.message.replace(QUOTED_KEY, "this key") : error.message;
  const copy = withHiddenNames(amended(error, { message, details }));
  // A bad argument is found during the call itself, so its own stack shows a caller that does not await.
  if (error.code === "ERR_INVALID_ARGUMENT") copy.stack = `${error.stack}${framesOf(copy)}`;
  return copy;
}

/** Makes `details.key` and `details.name` non-enumerable, and returns the error: loggers then omit them. */
export function withHiddenNames(error: CacheError): CacheError {
  for (const name of SECRET_DETAILS)
    if (name in error.details) Object.defineProperty(error.details, name, { enumerable: false });
  return error;
}

/**
 * Returns a replacement for the `reject` of a call's promise. Unlike `catch`, it adds no promise. A refusal
 * gets no stack, so it needs no reaction either.
 */
export function rejecter(
  resolve: (rejection: Promise<never>) => void,
  reject: (error: unknown) => void,
  call: FailedCall,
): (error: unknown) => void {
  return (error) => {
    if (error instanceof CacheError && error.code === "ERR_OVERLOADED") reject(described(error, call));
    else resolve(rejectionOf(error, call));
  };
}

async function rejectionOf(error: unknown, call: FailedCall): Promise<never> {
  // After the second microtask, the call's promise is subscribed to this one.
  await undefined;
  await undefined;
  throw described(error, call);
}

/** Notes that a loader or a transaction's function threw the error, and returns it. */
export function fromApplication(error: unknown): unknown {
  if (error instanceof CacheError) thrownByApplication.add(error);
  return error;
}

function framesOf({ stack }: Error): string {
  return /\n\s+at .*/s.exec(String(stack))?.[0] ?? "";
}

function isAbortReason(error: CacheError, options: unknown): boolean {
  try {
    return (options as { readonly signal?: AbortSignal } | undefined)?.signal?.reason === error;
  } catch {
    // The call has failed because of this argument.
    return false;
  }
}
