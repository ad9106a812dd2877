// Encodes a value with its entry metadata, such as tags and the stale-while-revalidate period.

import type { Hashes } from "../../base/hashing/hash.ts";
import { type Metadata, withMetadata } from "../../core/shared/entry-metadata.ts";
import type { KeepPlan } from "../driver/client-settings.ts";
import { type EncodedValue, encodeValue } from "../values/value-codec.ts";
import { checkTagCount, NO_KEEP } from "./keep-options.ts";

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
  { ttlMs, staleMs, tags, isPinned }: KeepPlan,
  { hashes, bytesMax, useRecords }: Encoding,
  origin = NOT_LOADED,
): EncodedValue & { readonly ttlMs: number } {
  checkTagCount(tags);
  const encoded = encodeValue(origin.isNothing === true ? null : value, bytesMax, useRecords);
  const isPlain = origin === NOT_LOADED && !isPinned && tags.length === 0 && (ttlMs === 0 || staleMs === 0);
  if (isPlain) return { format: encoded.format, bytes: encoded.bytes, ttlMs };
  const metadata: Metadata = {
    staleMs: ttlMs === 0 ? 0 : staleMs,
    loadMs: Math.round(origin.loadMs),
    since: origin.since,
    isPinned,
    isNegative: origin.isNothing === true,
    tags: tags.map((tag) => ({ hash: hashes.hash32(tag), text: encoder.encode(tag) })),
  };
  const bytes = withMetadata(encoded.bytes, encoded.format, metadata);
  return { format: 0, bytes, ttlMs: ttlMs === 0 ? 0 : ttlMs + staleMs };
}

/** Encodes the tags and the pinned flag for a new collection; `undefined` if it has neither. */
export function collectionMetadata({ tags, isPinned }: KeepPlan, hashes: Hashes): Uint8Array | undefined {
  if (tags.length === 0 && !isPinned) return undefined;
  return encodeKept("", { ...NO_KEEP, tags, isPinned }, { hashes, bytesMax: 0 }).bytes;
}

/** Encodes the tags for a new counter as entry metadata; `undefined` if it has no tags. */
export function counterMetadata({ tags }: KeepPlan, hashes: Hashes): Uint8Array | undefined {
  if (tags.length === 0) return undefined;
  return encodeKept("", { ...NO_KEEP, tags }, { hashes, bytesMax: 0 }).bytes;
}
