// The one error class of the public API. Callers match on `code`, never on the message.

import { isMemberId, type MemberId } from "./ids.ts";
import { shareAcrossCopies } from "./shared-class.ts";
import { redact } from "./text/redact.ts";

/** Every code a {@link CacheError} can carry. `docs/sdk.md` says when each occurs and what to do. */
export const ERROR_CODES = [
  "ERR_INVALID_OPTION",
  "ERR_INVALID_ARGUMENT",
  "ERR_TOO_LARGE",
  "ERR_NO_QUORUM",
  "ERR_TIMEOUT",
  "ERR_OVERLOADED",
  "ERR_UNREACHABLE",
  "ERR_UNAUTHORIZED",
  "ERR_CLOSED",
  "ERR_PROTOCOL",
  "ERR_NOT_A_NUMBER",
  "ERR_FORBIDDEN",
  "ERR_UNSUPPORTED",
  "ERR_LOCKED",
  "ERR_CONFLICT",
  "ERR_FULL",
  "ERR_WRONG_TYPE",
] as const;

export type ErrorCode = (typeof ERROR_CODES)[number];

/** Whether a failed write took effect: `"no"` if it certainly did not, `"maybe"` if that is unknown. */
export type Applied = "no" | "maybe";

/**
 * Structured context of an error, for logs and programs. Never contains a cached value or a credential.
 * The error of a call has `operation`, such as `"get"` or `"hash.set"`, and `key` if the call has one key.
 */
export type ErrorDetails = Readonly<Record<string, unknown>>;

export interface CacheErrorOptions {
  readonly details?: ErrorDetails;
  readonly cause?: unknown;
  readonly applied?: Applied | undefined;
}

/**
 * The only error that Ringhold's public calls throw or reject with (an aborted call rejects with
 * `signal.reason` instead).
 */
export class CacheError extends Error {
  override readonly name = "CacheError";
  /** The error code, which is stable across releases and safe to match on. */
  readonly code: ErrorCode;
  readonly details: ErrorDetails;
  /** Whether a failed write may have been applied. `undefined` if the error is not from a write. */
  readonly applied: Applied | undefined;

  constructor(code: ErrorCode, message: string, options: CacheErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.details = options.details ?? {};
    this.applied = options.applied;
  }
}
shareAcrossCopies(CacheError, "CacheError");

/**
 * Creates a {@link CacheError} without a stack trace, for cases where thousands of calls fail at once.
 * Capturing the stack takes 20 of the 22 microseconds that an error costs, and it would show only the
 * client's internals. Unless its call was shed, the caller gets a copy with a stack of its own.
 */
export function cacheErrorWithoutStack(
  code: ErrorCode,
  message: string,
  options: CacheErrorOptions = {},
): CacheError {
  const { stackTraceLimit } = Error;
  // Unlike an assignment, this does not throw if the application has frozen `Error`.
  Reflect.set(Error, "stackTraceLimit", 0);
  const error = new CacheError(code, message, options);
  Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  return error;
}

/** Creates the error for an invalid option. Not for secrets: the message shows the received value. */
export function invalidOption(option: string, expected: string, received: unknown): CacheError {
  return optionError(option, `Option ${option} must be ${expected}, received ${show(received)}`);
}

/** Creates ERR_INVALID_OPTION with a message of its own. Its details name the option. */
export function optionError(option: string, message: string, details?: ErrorDetails): CacheError {
  return new CacheError("ERR_INVALID_OPTION", message, { details: { option, ...details } });
}

/** Creates ERR_INVALID_ARGUMENT, for a call that has changed nothing. Its details name the argument. */
export function argumentError(argument: string, message: string, details?: ErrorDetails): CacheError {
  return new CacheError("ERR_INVALID_ARGUMENT", message, {
    details: { argument, ...details },
    applied: "no",
  });
}

/** Returns the value. @throws {CacheError} ERR_INVALID_OPTION unless it is an integer in the range */
export function checkInteger(name: string, value: number, min: number, max: number): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw invalidOption(name, `an integer from ${min} to ${max}`, value);
}

export function checkBoolean(name: string, value: unknown): boolean {
  if (typeof value === "boolean") return value;
  throw invalidOption(name, "true or false", value);
}

export function checkOneOf<T extends string>(name: string, value: unknown, allowed: readonly T[]): T {
  if (allowed.includes(value as T)) return value as T;
  throw invalidOption(name, `one of ${allowed.join(", ")}`, value);
}

/** Checks the name of a node, cluster, user or zone. */
export function checkName(option: string, value: unknown): MemberId {
  if (typeof value === "string" && isMemberId(value)) return value;
  throw invalidOption(option, "1 to 64 characters of A-Z a-z 0-9 . _ -", value);
}

/** Returns the message of anything that was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Formats a value for a message: short and on one line. Never throws. */
function show(value: unknown): string {
  if (typeof value === "string") {
    const text = redact(value);
    return JSON.stringify(text.length > 100 ? `${text.slice(0, 100)}...` : text);
  }
  if (typeof value === "object" && value !== null) return describeObject(value);
  return typeof value === "function" ? "a function" : String(value);
}

/** Names the kind of an object for a message, without its contents. */
export function describeObject(value: object): string {
  if (Array.isArray(value)) return "an array";
  const type = Object.prototype.toString.call(value).slice(8, -1);
  return type === "Object" ? "an object" : `an object of type ${type.slice(0, 40)}`;
}
