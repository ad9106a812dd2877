// Builds and completes the errors with which a client's calls reject.

import {
  type Applied,
  CacheError,
  type CacheErrorOptions,
  cacheErrorWithoutStack,
} from "../../base/errors.ts";
import { RETRY_AFTER_MS } from "../../core/shared/failover-timing.ts";

/**
 * Adds a default `retryAfterMs` to an ERR_OVERLOADED that has none, because callers rely on that field. It is
 * missing if a node rejected a forwarded request.
 */
export function withRetryAfter(error: CacheError): CacheError {
  if (error.code !== "ERR_OVERLOADED" || error.details.retryAfterMs !== undefined) return error;
  return amended(error, { details: { retryAfterMs: RETRY_AFTER_MS } });
}

/**
 * Returns a copy of the error with another `message` or `applied`, or with additional `details`.
 * ERR_OVERLOADED gets no stack: a stack costs more than a successful call, so shedding would add load.
 */
export function amended(
  error: CacheError,
  changes: Pick<CacheErrorOptions, "details" | "applied"> & { message?: string },
): CacheError {
  const { message = error.message, applied = error.applied } = changes;
  const { code, cause } = error;
  const options = { details: { ...error.details, ...changes.details }, cause, applied };
  return code === "ERR_OVERLOADED"
    ? cacheErrorWithoutStack(code, message, options)
    : new CacheError(code, message, options);
}

/** Returns the error as that of a write with this `applied`, or with `undefined` as that of a read. */
export function withApplied(error: CacheError, applied: Applied | undefined): CacheError {
  if (error.applied === applied) return error;
  const { code, message, details, cause } = error;
  return cacheErrorWithoutStack(code, message, { details, cause, applied });
}

/** Rethrows the error of a request that precedes a write: nothing was written. */
export function nothingWritten(error: unknown): never {
  throw error instanceof CacheError ? withApplied(error, "no") : error;
}

/** @param applied The error's `applied` field for a write; omitted for a read. */
export function closedError(applied?: Applied): CacheError {
  const message =
    "The cache is closed. If it came from createCache(), another module may have closed it, because calls " +
    "with the same options share one object: a module that closes its cache should pass { shared: false }";
  return new CacheError("ERR_CLOSED", message, { applied });
}
