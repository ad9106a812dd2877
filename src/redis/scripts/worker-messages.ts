// Messages to and from the script worker thread. A script can read only the cache entries that its job
// message contains, and returns its writes with its reply. If the script needs another entry, the run is
// discarded. The main thread then fetches that entry, and runs the script again.

import type { Lacking } from "../../core/collections/fetched-members.ts";
import type { Access } from "../../io/links/link.ts";
import type { Got } from "../keyspace/keyspace.ts";
import type { PendingWrite } from "../keyspace/transaction-view.ts";
import type { ErrorFacts, ErrorReply, Protocol } from "../protocol/reply.ts";

/** Indexes in the `Int32Array` that the thread writes and the main thread reads. */
export const PROGRESS = {
  /** How many keys or members the running script handles. */
  size: 0,
  jobId: 1,
} as const;

export interface ScriptJob {
  readonly id: number;
  /** SHA-1 of the source, in hexadecimal. */
  readonly sha: string;
  /** The script's source as a Latin-1 string, one character per byte. */
  readonly source: string;
  /** The inputs of the run; `undefined` to compile the script without running it. */
  readonly run: ScriptRun | undefined;
  /** Its place in a chain. Only the first job of one has entries. */
  readonly link?: { readonly id: number; readonly index: number };
}

/** Each result of a chain carries the written values, and all of them are held at once. */
export const CHAINED_BYTES_MAX = 32 * 1024;

export function mayChain(entries: ScriptRun["entries"]): boolean {
  let bytes = 0;
  for (const { value, part } of entries.values()) bytes += part?.fetched.header.byteLength ?? value.length;
  return bytes <= CHAINED_BYTES_MAX;
}

export interface ScriptRun {
  readonly keys: readonly string[];
  readonly args: readonly string[];
  /** The entries fetched for the script so far. */
  readonly entries: ReadonlyMap<string, Got>;
  /** Whether each key of a large group exists. That is all that deleting it needs. */
  readonly existing: ReadonlyMap<string, boolean>;
  /** The results of KEYS and SCAN, by {@link listingKey}. */
  readonly pages: ReadonlyMap<string, KeyPage>;
  /** This node's subscriber counts for the channels that the script has used, by {@link receiversKey}. */
  readonly receivers: ReadonlyMap<string, number>;
  readonly nowMs: number;
  /** What TIME returns: see `ScriptRunner.nextTimeUs`. */
  readonly timeUs: number;
  /** Random seed, so that a repeated run draws the same numbers. */
  readonly seed: number;
  readonly valueBytesMax: number;
  readonly isReadOnly: boolean;
  readonly access: Access | undefined;
  readonly protocol: Protocol;
  /** The database in which the script starts. */
  readonly database: number;
  readonly isCluster: boolean;
}

/** A KEYS or SCAN command: its lower-case name and its arguments, as Latin-1 text. */
export interface Listing {
  readonly database: number;
  readonly words: readonly string[];
}

/** The result of a {@link Listing}. The keys are Latin-1 text. */
export interface KeyPage {
  readonly cursor: string;
  readonly keys: readonly string[];
  readonly error?: Pick<ErrorReply, "text" | "facts">;
}

export function listingKey({ database, words }: Listing): string {
  return JSON.stringify([database, words]);
}

/** What a script used that its job did not include. */
export interface Missing {
  readonly keys: readonly string[];
  /** What it lacks of each large collection. */
  readonly parts: readonly (readonly [key: string, lacking: Lacking])[];
  /** Keys of which DEL needs to know whether they exist. */
  readonly deletes: readonly string[];
  readonly listings: readonly Listing[];
  readonly channels: readonly string[];
}

/** A message to publish after the script's writes are committed. */
export interface Published {
  readonly channel: Uint8Array;
  readonly payload: Uint8Array;
  readonly isSharded: boolean;
}

/** Builds the map key under which {@link ScriptRun.receivers} holds a channel's subscriber count. */
export function receiversKey(channel: string, isSharded: boolean): string {
  return `${isSharded ? "s" : "c"}${channel}`;
}

/** The inverse of {@link receiversKey}. */
export function parseReceiversKey(key: string): { readonly channel: string; readonly isSharded: boolean } {
  return { channel: key.slice(1), isSharded: key.startsWith("s") };
}

/** The `redis.log` messages of one script run, and how many more were dropped for exceeding the limit. */
export interface Logged {
  readonly messages: readonly { readonly severity: "notice" | "warning"; readonly text: string }[];
  readonly dropped: number;
}

export type ScriptResult = { readonly id: number; readonly logged?: Logged } & (
  | {
      readonly kind: "done";
      /** The serialized reply. */
      readonly reply: Uint8Array;
      readonly writeSet: ReadonlyMap<string, PendingWrite>;
      /** The keys that were deleted without being read. */
      readonly dropped: readonly string[];
      /** For a script with many entries: the deletes in `writeSet` whose values no command has read. */
      readonly blindDeletes: readonly string[];
      /** The fetched keys that were absent when the script deleted them. */
      readonly absentDeletes: readonly string[];
      readonly published: readonly Published[];
    }
  | ({ readonly kind: "missing" } & Missing)
  /** The script failed; `text` is the error reply as a Latin-1 string. */
  | ({ readonly kind: "failed"; readonly text: string } & Pick<ErrorFacts, "aborts">)
);
