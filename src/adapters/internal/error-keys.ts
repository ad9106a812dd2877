// Keeps keys out of the errors that adapters pass on. Libraries log such an error whole, and the application
// has no chance to redact it.

import { cacheErrorWithoutStack } from "../../base/errors.ts";
import { CacheError } from "../../index.ts";

/** Throws the error without `details.key`. For keys that are credentials, such as session IDs. */
export function throwWithoutKey(error: unknown): never {
  throw hasKey(error) ? copyWithoutKey(error) : error;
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
