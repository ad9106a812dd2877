// Encodes a value with its entry metadata, such as tags and the stale-while-revalidate period.

import type { Hashes } from "../../base/hashing/hash.ts";
import { type Metadata, withMetadata } from "../../core/shared/entry-metadata.ts";
import type { KeepPlan } from "../driver/client-settings.ts";
import { type EncodedValue, encodeValue } from "../values/value-codec.ts";
import { checkTagCount, NO_KEEP, resolveKeep } from "./keep-options.ts";
import { storedTags } from "./namespaces.ts";

const encoder = new TextEncoder();

export interface Origin {
  /** How long the load took; 0 if unknown. */
  readonly loadMs: number;
  /** The key's version when the load began, or 0. Invalidations after that version also remove this value. */
  readonly since: number;
  /** Negative caching: the entry records that the `load` function returned `undefined`. */
  readonly isNothing?: boolean;
}

interface Encoding {
  readonly hashes: Hashes;
  readonly bytesMax: number;
  /** Whether objects are encoded as msgpack records (the client's option `records`). @default false */
  readonly useRecords?: boolean;
}

const NOT_LOADED: Origin = Object.freeze({ loadMs: 0, since: 0 });

/**
 * Returns the value's bytes, prefixed with its metadata if any, and its TTL including the stale period.
 *
 * @throws {CacheError} as `encodeValue` does
 */
export function encodeKept(
  value: unknown,
  keep: KeepPlan,
  { hashes, bytesMax, useRecords }: Encoding,
  origin = NOT_LOADED,
): EncodedValue & { readonly ttlMs: number } {
  const { ttlMs, staleMs, isPinned, isEvictedLast = false, isSheltered = false } = keep;
  const tags = storedTags(keep);
  checkTagCount(tags);
  const encoded = encodeValue(origin.isNothing === true ? null : value, bytesMax, useRecords);
  const hasAttributes = isPinned || isEvictedLast || isSheltered || tags.length > 0;
  const isPlain = origin === NOT_LOADED && !hasAttributes && (ttlMs === 0 || staleMs === 0);
  if (isPlain) return { format: encoded.format, bytes: encoded.bytes, ttlMs };
  const metadata: Metadata = {
    staleMs: ttlMs === 0 ? 0 : staleMs,
    loadMs: Math.round(origin.loadMs),
    since: origin.since,
    isPinned,
    isEvictedLast,
    isSheltered,
    isNegative: origin.isNothing === true,
    tags: tags.map((tag) => ({ hash: hashes.hash32(tag), text: encoder.encode(tag) })),
  };
  const bytes = withMetadata(encoded.bytes, encoded.format, metadata);
  return { format: 0, bytes, ttlMs: ttlMs === 0 ? 0 : ttlMs + staleMs };
}

/**
 * Encodes the metadata for a new collection or counter; `undefined` if it needs none.
 *
 * @param added The tags that an existing collection gains. Default tags are not among them, because the views
 *   of many users may share a key.
 */
export function creationMetadata(
  keep: KeepPlan,
  hashes: Hashes,
  added?: readonly string[],
): Uint8Array | undefined {
  if (storedTags(keep).length === 0 && !keep.isPinned && !keep.isEvictedLast && !keep.isSheltered)
    return undefined;
  const second =
    added &&
    creationMetadata(resolveKeep({ tags: added }, { ...NO_KEEP, namespace: keep.namespace }), hashes);
  return encodeKept(second ?? "", { ...keep, ttlMs: 0 }, { hashes, bytesMax: second?.length ?? 0 }).bytes;
}
