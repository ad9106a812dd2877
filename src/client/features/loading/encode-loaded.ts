// Encodes the result of a load: the bytes to store, and the copies for its callers.

import { CacheError } from "../../../base/errors.ts";
import { traceFailure } from "../../calls/diagnostics.ts";
import { encodeKept } from "../../calls/encode-with-metadata.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import type { Copy, Encoded, LoadedValue, LoadOrigin } from "./loader-types.ts";

export const NOTHING: Copy = () => undefined;

/** @throws {CacheError} ERR_INVALID_ARGUMENT for a value that cannot be encoded */
export function encodeLoaded(
  { hashes, core, options }: ClientDriver,
  loaded: LoadedValue,
  origin: LoadOrigin,
): Encoded {
  const isNothing = loaded.value === undefined;
  if (isNothing && loaded.emptyMs === 0) return { copy: NOTHING, storable: undefined };
  const plan = isNothing ? { ...loaded, ttlMs: loaded.emptyMs, staleMs: 0 } : loaded;
  try {
    const unlimited = { hashes, bytesMax: Number.POSITIVE_INFINITY, useRecords: options.useRecords };
    const { format, bytes, ttlMs } = encodeKept(loaded.value, plan, unlimited, { isNothing, ...origin });
    const copy = isNothing ? NOTHING : () => options.decode(format, bytes);
    if (!loaded.isStorable) return { copy, storable: undefined };
    if (bytes.length <= core.view.valueBytesMax) return { copy, storable: { value: bytes, format, ttlMs } };
    return notStored(copy, origin, tooLarge(bytes.length, core.view.valueBytesMax));
  } catch (error) {
    if (!(error instanceof CacheError) || error.code !== "ERR_TOO_LARGE") {
      origin.plan.stats.count("loadErrors");
      throw error;
    }
    // The value is too large to encode, so callers get a `structuredClone` of it and it is not cached.
    const copy: Copy = () => structuredClone(loaded.value);
    return loaded.isStorable ? notStored(copy, origin, error) : { copy, storable: undefined };
  }
}

function notStored(copy: Copy, { plan: { key, stats } }: LoadOrigin, error: CacheError): Encoded {
  stats.count("notKept");
  traceFailure({ operation: "store", key }, error);
  return { copy, storable: undefined, refusal: error };
}

function tooLarge(size: number, sizeMax: number): CacheError {
  const message = `The loaded value was not stored: it has ${size} bytes, and the limit is ${sizeMax}`;
  return new CacheError("ERR_TOO_LARGE", message, { applied: "no" });
}
