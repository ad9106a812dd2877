// Entries, changes and outcomes as messages carry them. Value bytes are opaque here: only the client decodes
// them.

/**
 * `1`: UTF-8 text. `2`: raw bytes. `3`: a finite number as decimal text. `0`: msgpack. Only clients look
 * inside.
 */
export type ValueFormat = 0 | 1 | 2 | 3;

export const VALUE_FORMAT = { msgpack: 0, text: 1, bytes: 2, number: 3 } as const;

/** When a write is acknowledged, from the fastest to the surest. */
export const WRITE_MODES = ["async", "quorum", "all"] as const;

export type WriteMode = (typeof WRITE_MODES)[number];

/** What answers a read. */
export const READ_MODES = ["one", "quorum"] as const;

export type ReadMode = (typeof READ_MODES)[number];

/** A request's read mode. `any` is `one`, answered from whichever replica the client picked. */
export type ReadScope = ReadMode | "any";

/**
 * One version of one key. Its order is (`version`, `origin`); equal pairs are the same write.
 * `value` is `undefined` for a tombstone (a remembered delete or expiry).
 */
export interface Entry {
  readonly key: string;
  /** Hybrid logical clock stamp, a safe integer above 0 (see `cluster/hybrid-clock.ts`). */
  readonly version: number;
  /** xxHash32 of the coordinator's member id: breaks ties between coordinators. */
  readonly origin: number;
  /**
   * Instant in cluster wall time (ms since 1970) from which the entry is gone; 0 for never. For a tombstone
   * 0.
   */
  readonly expiresAt: number;
  readonly format: ValueFormat;
  readonly value: Uint8Array | undefined;
  /** The operation that wrote it: `client` 0 when unknown. */
  readonly opClient: number;
  readonly opSeq: number;
  /**
   * The attempt of that operation which wrote this version: an earlier attempt's version is dead once a later
   * one completed.
   */
  readonly opAttempt: number;
}

/**
 * What a write asks for. `ttlMs` 0 means no expiry. `put` stores exactly this content with an absolute expiry
 * (0 for none), or deletes if it has no value. It is the compare-and-set for results computed outside the
 * core. `integersOnly`: refuses to add to a number that is not a safe integer.
 */
export type Change =
  | {
      readonly type: "set";
      readonly value: Uint8Array;
      readonly format: ValueFormat;
      readonly ttlMs: number;
      readonly condition: Condition;
      readonly ifVersion: number;
      /** The outcome is the version that it was stored as, where that is known, instead of `true`. */
      readonly wantsVersion?: true;
    }
  | { readonly type: "delete" }
  | { readonly type: "touch"; readonly ttlMs: number }
  | {
      readonly type: "increment";
      readonly by: number;
      readonly ttlMs: number;
      readonly integersOnly?: true;
      /** Pins the counter. Not together with `integersOnly`. */
      readonly isPinned?: true;
      /**
       * The tags for a counter that this change creates, as the metadata of an empty value (`metadata.ts`).
       */
      readonly terms?: Uint8Array;
    }
  | {
      readonly type: "put";
      readonly value: Uint8Array | undefined;
      readonly format: ValueFormat;
      readonly expiresAt: number;
      readonly condition: Condition;
      readonly ifVersion: number;
    }
  /** Changes many keys or none. It is written to the key of the transaction's record. */
  | { readonly type: "commit"; readonly items: readonly TransactionItem[] };

/** What a key holds, without its version. */
export type Content = Pick<Entry, "expiresAt" | "format" | "value">;

/** What one key is to hold after a transaction, if the condition holds. */
export interface TransactionItem extends Content {
  readonly key: string;
  readonly condition: Condition;
  readonly ifVersion: number;
  /** The transaction only read the key: its value stays unchanged. */
  readonly isRead: boolean;
}

/** `version` compares the held version with `ifVersion`. */
export type Condition = "none" | "absent" | "present" | "version";

/** `true`/`false` for set, put, delete and touch; the new number for increment. */
export type Outcome = boolean | number;

/** Whether the change creates a counter with tags, if it creates one. */
export function isTaggedIncrement(change: Change): boolean {
  return change.type === "increment" && change.terms !== undefined;
}
