// Imports a large collection in pieces. As one write it would stall its replicas, and could outlast the time
// that they give each other. The first piece is stored like any entry, and brings the TTL and the tags. The
// others are revisions (`core/collections/revision.ts`), which never create a key that is gone meanwhile.

import { CacheError } from "../../base/errors.ts";
import type { ClientDriver } from "../../client/driver/client-driver.ts";
import { CollectionValue, openCollection } from "../../client/values/collection-value.ts";
import { decodeValue, encodeValue } from "../../client/values/value-codec.ts";
import { type CollectionKind, headerOf, recordBytes } from "../../core/collections/collection-format.ts";
import { revisionWith } from "../../core/collections/revision.ts";
import { OUTLINE } from "../../core/collections/selection.ts";
import { type Change, VALUE_FORMAT } from "../../core/messages/values.ts";
import { freshUntil } from "../../core/shared/entry-metadata.ts";
import { VALUE_BYTES_MAX_DEFAULT } from "../../wire/limits.ts";
import { CALL_MS_MAX } from "./concurrent-map.ts";

/** Applying a piece takes a node some milliseconds. Each member counts as `MEMBER_BYTES_MIN` at least. */
const PIECE_BYTES = 256 * 1024;
const MEMBER_BYTES_MIN = 32;
/** A piece is sent again if another write has changed the collection's version. */
const TRIES_MAX = 20;

export interface PiecePorts {
  readonly driver: ClientDriver;
  /** The key in its stored form. */
  readonly key: string;
  /** Replaces the entry. */
  set(value: unknown): Promise<unknown>;
}

/** Stores any value. If a later piece fails, the key is deleted where possible. */
export async function storeInPieces(value: unknown, ports: PiecePorts): Promise<void> {
  const [first, ...rest] = value instanceof CollectionValue ? piecesOf(value) : [];
  await ports.set(first === undefined ? value : decodeValue(VALUE_FORMAT.msgpack, first));
  try {
    for (const piece of rest) await append(piece, (value as CollectionValue).type, ports);
  } catch (error) {
    await Promise.allSettled([write({ type: "delete" }, ports)]);
    throw error;
  }
}

/** Returns none if the collection is no larger than other values, or one of its members fills a message. */
function piecesOf(value: CollectionValue): readonly Uint8Array[] {
  const { bytes } = encodeValue(value, Number.POSITIVE_INFINITY);
  if (bytes.length <= VALUE_BYTES_MAX_DEFAULT) return [];
  const collection = openCollection(bytes);
  const pieces: Uint8Array[] = [];
  for (let rank = 0; rank < collection.size; ) {
    const ranks: number[] = [];
    for (let size = 0; size < PIECE_BYTES && rank < collection.size; ranks.push(rank++))
      size += Math.max(MEMBER_BYTES_MIN, recordBytes([collection.member(rank), collection.payload(rank)]));
    pieces.push(collection.encodeRanks(ranks));
  }
  return pieces.some(({ length }) => length > VALUE_BYTES_MAX_DEFAULT - PIECE_BYTES) ? [] : pieces;
}

async function append(piece: Uint8Array, kind: CollectionKind, ports: PiecePorts): Promise<void> {
  const { driver, key } = ports;
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const get = { kind: "get", key, want: "entry", select: OUTLINE, read: "quorum" } as const;
    const held = await driver.call(get, limitsOf(driver));
    // The entry has expired, or was evicted, deleted or replaced, as it could be after a whole write.
    if (held.kind !== "got" || !held.found || headerOf(held)?.kind !== kind) return;
    const base = { version: held.version, expiresAt: freshUntil(held) };
    if (await write(revisionWith(kind, [[kind === "list" ? "pushLast" : "put", piece]], base), ports)) return;
  }
  throw new CacheError("ERR_CONFLICT", "Other clients keep changing a collection that is being imported");
}

async function write(change: Change, { driver, key }: PiecePorts): Promise<boolean> {
  const reply = await driver.call({ kind: "write", key, change, write: "quorum" }, limitsOf(driver));
  return reply.kind === "written" && reply.outcome !== false;
}

export function limitsOf(driver: ClientDriver): Parameters<ClientDriver["call"]>[1] {
  return { deadlineMs: driver.nowMs() + CALL_MS_MAX, signal: undefined };
}
