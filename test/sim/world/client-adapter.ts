// The simulator's interface to a client: operations on text values in, settled results out. One class in
// `subjects.ts` maps it onto the real ClientCore, so the rest of the simulator is independent of the core's
// API.

import type { ErrorCode } from "../../../src/base/errors.ts";
import type { LockAnswer, LockRequest } from "../../../src/client/features/locks/lock-machine.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import type { Change, ReadMode, WriteMode } from "../../../src/core/messages/values.ts";
import type { Now } from "../../../src/core/state-machine.ts";

/** One cache call by an application. All values are strings. */
export type Operation =
  | {
      readonly f: "get";
      readonly key: string;
      readonly read: ReadMode;
      /** Whether the result includes the entry's version. */
      readonly wantsVersion?: true;
      /** The part of a collection to read. Only with `wantsVersion`. */
      readonly select?: Uint8Array;
      readonly readFrom?: "nearest" | "any" | undefined;
    }
  | {
      readonly f: "set";
      readonly key: string;
      readonly value: string;
      readonly write: WriteMode;
      /** 0 for no expiry. */
      readonly ttlMs: number;
      readonly condition: "none" | "absent" | "present" | "version";
      /** For the condition `version`: the expected version, and the value that was read with it. */
      readonly ifVersion?: number;
      readonly expected?: string;
    }
  | { readonly f: "delete"; readonly key: string; readonly write: WriteMode }
  | { readonly f: "touch"; readonly key: string; readonly ttlMs: number; readonly write: WriteMode }
  /** Lists or counts all keys. `key` is "", and there is no read mode. */
  | { readonly f: "scan" | "count"; readonly key: string }
  /** Removes everything; `key` is "". */
  | { readonly f: "clear"; readonly key: string; readonly write: WriteMode }
  | { readonly f: "increment"; readonly key: string; readonly by: number; readonly write: WriteMode };

/** The answer to a request for a load lease (the right to load a missing key), and the node that gave it. */
export interface Claim {
  readonly status: "fresh" | "taken" | "yours";
  readonly version: number;
  readonly address: string;
}

/** The steps of read-through loading (`loaders.ts`). Each key is tagged with its own name. */
export type LoadOperation =
  | { readonly f: "claim"; readonly key: string; readonly waitMs: number; readonly isEarly: boolean }
  | { readonly f: "release"; readonly key: string; readonly claim: Claim; readonly restMs: number }
  | {
      readonly f: "keep";
      readonly key: string;
      readonly value: string;
      readonly claim: Claim;
      readonly ttlMs: number;
    }
  /** `version` is as in `InvalidateUpToRequest`. Omit it to invalidate in one step. */
  | { readonly f: "invalidate"; readonly key: string; readonly version?: number };

/**
 * One key of a transaction. An `undefined` value leaves it unchanged, and version 0 expects it to be absent.
 */
export interface CommitItem {
  readonly key: string;
  readonly ifVersion: number;
  readonly value: string | undefined;
}

/** Commits a transaction: changes all of the keys or none (`transfers.ts`). */
export interface CommitOperation {
  readonly f: "commit";
  /** The key of the transaction's commit record. */
  readonly key: string;
  readonly isWriting: boolean;
  readonly items: readonly CommitItem[];
}

/** A request made by the state machine of a distributed lock (`lockers.ts`). */
export interface LockOperation {
  readonly f: "lock";
  readonly key: string;
  readonly request: LockRequest;
}

/** A write of any kind, given in its wire form (`collection-callers.ts`). */
export interface WriteOperation {
  readonly f: "write";
  readonly key: string;
  readonly change: Change;
  /** @default "quorum" */
  readonly write?: WriteMode;
}

/** Invalidates tags and prefixes, as `InvalidateTagsRequest` does (`invalidators.ts`). `key` is "". */
export interface InvalidateOperation {
  readonly f: "invalidateMany";
  readonly key: string;
  readonly tags: readonly { readonly hash: number; readonly text: Uint8Array }[];
  readonly prefixes: readonly string[];
  readonly version: number;
}

export type SpecialOperation =
  | InvalidateOperation
  | WriteOperation
  | LoadOperation
  | CommitOperation
  | LockOperation;

/**
 * How a call ended. `value` for a get (undefined: absent), `outcome` for a write and a count, `keys` for a
 * scan.
 */
export type Settled =
  | {
      readonly ok: true;
      readonly value: string | undefined;
      readonly outcome: boolean | number | undefined;
      readonly keys?: readonly string[];
      /** The entry's version, if the get asked for it; 0 for a miss. */
      readonly version?: number;
      readonly claim?: Claim;
      /** The bytes of a hash, set or sorted set that a get has found. */
      readonly collection?: Uint8Array;
      /** The answer to a lock request. */
      readonly lock?: LockAnswer;
    }
  | {
      readonly ok: false;
      readonly code: ErrorCode;
      readonly message: string;
      readonly applied: "no" | "maybe";
    };

export type ClientInput =
  | { readonly kind: "tick" }
  | {
      readonly kind: "call";
      readonly call: number;
      readonly operation: Operation | SpecialOperation;
      readonly timeoutMs: number;
    }
  /** A multi-key get. Each key is a call of its own, numbered consecutively from `call`. */
  | {
      readonly kind: "gets";
      readonly call: number;
      readonly keys: readonly string[];
      readonly read: ReadMode;
      readonly timeoutMs: number;
    }
  | {
      readonly kind: "link";
      readonly address: string;
      readonly isUp: boolean;
      readonly protocol?: number;
    }
  | { readonly kind: "progress"; readonly address: string }
  | {
      readonly kind: "message";
      readonly address: string;
      readonly message: ClientReply;
      readonly ownMs?: number;
    };

export type ClientEffect =
  | { readonly kind: "dial"; readonly address: string }
  | { readonly kind: "drop"; readonly address: string }
  | { readonly kind: "send"; readonly address: string; readonly message: ClientRequest }
  | { readonly kind: "settle"; readonly call: number; readonly settled: Settled };

/** A client as the simulator drives it. */
export interface ClientMachine {
  step(input: ClientInput, now: Now): readonly ClientEffect[];
  /** Monotonic time of the next tick; `Infinity` for none. */
  deadline(): number;
}
