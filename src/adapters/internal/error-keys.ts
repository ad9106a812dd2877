// Keeps keys out of the errors that adapters pass on. Libraries log such an error whole, and the application
// has no chance to redact it.

import { cacheErrorWithoutStack } from "../../base/errors.ts";
import { CacheError } from "../../index.ts";

/** Throws the error without `details.key`. For keys that are credentials, such as session IDs. */
export function throwWithoutKey(error: unknown): never {
  throw hasKey(error) ? copyWithoutKey(error) : error;
}

/**
 * Throws the error with a `details.key` that programs can read, but loggers do not list. For keys that the
 * application chooses, which may be credentials: a rate limiter often counts by API key.
 */
export function throwWithHiddenKey(error: unknown): never {
  if (!hasKey(error)) throw error;
  const copy = copyWithoutKey(error);
  Object.defineProperty(copy.details, "key", {
    value: error.details.key,
    configurable: true,
    writable: true,
  });
  throw copy;
}

function hasKey(error: unknown): error is CacheError {
  return error instanceof CacheError && "key" in error.details;
}

/** The original stays whole for subscribers of the tracing channel. */
function copyWithoutKey(error: CacheError): CacheError {
  const { code, message, cause, stack, applied } = error;
  const { key: _, ...details } = error.details;
  return Object.assign(cacheErrorWithoutStack(code, message, { details, cause }), { stack, applied });
}
