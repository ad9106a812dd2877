// The simulator's interface to a client: operations on text values in, settled results out. One class in
// `subjects.ts` maps it onto the real ClientCore, so the rest of the simulator is independent of the core's
// API.

import type { ErrorCode } from "../../src/base/errors.ts";
import type { LockAnswer, LockRequest } from "../../src/client/locks/lock-machine.ts";
import type { ClientReply } from "../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../src/core/messages/requests.ts";
import type { Change, ReadMode, WriteMode } from "../../src/core/messages/values.ts";
import type { Now } from "../../src/core/state-machine.ts";

/** One call of an application. Values are texts. */
export type Operation =
  | {
      readonly f: "get";
      readonly key: string;
      readonly read: ReadMode;
      /** Whether the version is told as well. */
      readonly wantsVersion?: true;
      readonly readFrom?: "nearest" | undefined;
    }
  | {
      readonly f: "set";
      readonly key: string;
      readonly value: string;
      readonly write: WriteMode;
      /** 0 for no expiry. */
      readonly ttlMs: number;
      readonly condition: "none" | "absent" | "present" | "version";
      /** With the condition `version`: that, and the value that was read with it. */
      readonly ifVersion?: number;
      readonly expected?: string;
    }
  | { readonly f: "delete"; readonly key: string; readonly write: WriteMode }
  | { readonly f: "touch"; readonly key: string; readonly ttlMs: number; readonly write: WriteMode }
  /** All keys, and how many there are; `key` is "". Reads of no mode. */
  | { readonly f: "scan" | "count"; readonly key: string }
  /** Removes everything; `key` is "". */
  | { readonly f: "clear"; readonly key: string; readonly write: WriteMode }
  | { readonly f: "increment"; readonly key: string; readonly by: number; readonly write: WriteMode };

/** The right to load a value, and where it was given. */
export interface Claim {
  readonly status: "fresh" | "taken" | "yours";
  readonly version: number;
  readonly address: string;
}

/** What loading through the cache consists of (`loaders.ts`). The tag of a key is the key. */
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
  /** `version`: as in `InvalidateUpToRequest`; left out for the one step of released clients. */
  | { readonly f: "invalidate"; readonly key: string; readonly version?: number };

/** What an account is to hold: `undefined` for what is there. Version 0: nothing was there. */
export interface CommitItem {
  readonly key: string;
  readonly ifVersion: number;
  readonly value: string | undefined;
}

/** Changes all of the keys or none (`transfers.ts`). */
export interface CommitOperation {
  readonly f: "commit";
  /** That of its record. */
  readonly key: string;
  readonly isWriting: boolean;
  readonly items: readonly CommitItem[];
}

/** What a machine that wants a lock has to know or to change (`lockers.ts`). */
export interface LockOperation {
  readonly f: "lock";
  readonly key: string;
  readonly request: LockRequest;
}

/** Any write, as it is sent (`collection-callers.ts`). */
export interface WriteOperation {
  readonly f: "write";
  readonly key: string;
  readonly change: Change;
}

export type SpecialOperation = WriteOperation | LoadOperation | CommitOperation | LockOperation;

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
      /** Of a get that wants it; 0 when nothing is there. */
      readonly version?: number;
      readonly claim?: Claim;
      /** The bytes of a hash, set or sorted set that a get has found. */
      readonly collection?: Uint8Array;
      /** Of what a machine that wants a lock has asked. */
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
  /** Gets of one moment: as many calls, of which `call` is the first and the others follow. */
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
      /** Of a node of an earlier release. */
      readonly capabilities?: readonly string[];
    }
  | { readonly kind: "message"; readonly address: string; readonly message: ClientReply };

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
